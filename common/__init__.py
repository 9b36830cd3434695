"""The foundation of every server: calls to other servers, a clock, and the messages of the labs.

* `protocol`: The messages and constants that all solutions share. The graded tests use nothing else of `common`.
* `host`: Everything that a server gets from outside (`Host`), such as time, random numbers and calls.
* `calls`: Calls that also work if a server is always slower than their timeout.
* `disk`: The files of a server that survive its death (`Disk`), and what is durable when.
* `tcp`: The `Host` of a real process, on TCP. The one for the simulation is in `labs/simulation/network.py`.
* `storage`: The disks of real processes.
* `wire`: Encodes and decodes messages (MessagePack-RPC).
* `links`: Socket files: one file for each link between two servers.
* `main`: Starts one server as a process.
* `clerk`: Lets the harness use the clerk of a submission.
* `workload`: Many clerks in one process, for measurements. `load` is its old name.
* `checks`: Checks the messages of a service, and the replies of its handlers.
* `mistakes`: Stops a server at mistakes that Python lets pass, such as a forgotten `await`.
* `exception_text`: The traceback of an exception, which stays short whatever the exception says.
* `task_bugs`: Logs a bug that has ended a task, because `asyncio.gather` can hide it.
* `platforms`: The differences between Linux and macOS.
* `snapshot`: Shows what a server is waiting for when something is stuck.

How it works, and why:

* A server reaches the outside only through its `Host`. So the same code runs as a real process and in the simulation,
  without noticing the difference.
* `CallFailed` means that no reply came. If the other server does not understand a request, one of the two programs has
  a bug, so `CallRefused` is raised instead. A server that does not catch it stops with a traceback.
* The clerk is part of the submission, and the tests only ask it for Get, Put and Append. So students choose the
  messages between clerks and servers themselves.
* A restarted server has lost its memory. `Host.lives` is the number of servers with the same name that ran before it.
* A client that floods a server only slows itself down. There are limits for connections, requests and unsent bytes
  (`tcp.py`), and for the size of a message (`wire.py`).
"""
