"""The simulated world: all servers of a run share one process and one virtual clock, and a seed decides everything.

* `event_loop`: An asyncio event loop whose clock jumps to the next timer.
* `network`: The simulated processes, and the messages between them.
* `sim_cluster`: The cluster of a graded test, in the simulation.
* `go_cluster`, `go_process`, `go_child`: The cluster for servers in Go. Each of these servers is a real process, and
  takes turns with the event loop.
* `python_variables`: Copies the variables of a server in Python, without calling its code. `python_roots` finds them,
  `python_objects` looks into objects, and `python_scalars` formats the values that have no parts.
* `go_lines`: Reads which lines such a server has run.
* `job`: A test with its seeds and settings.
* `one_run`: Runs a job with one seed.
* `worker_pool`, `worker`: Run many seeds in child processes. `worker_pool` is the harness's part, and `worker` the
  child's.
* `breakpoints`, `line_coverage`: Pdb and coverage.py for simulated servers.
* `task_errors`: Describes an exception in a task that no code has caught. Real processes use it, too.
* `determinism_guard`: Stops code that no seed can repeat, such as real time, threads and sockets.
* `busy_loops`: Describes an endless loop.
* `memory_report`: The largest collections of a server, for a failure of memory.
* `lock_holders`: Remembers where each lock was taken.
* `changed_globals`: Finds variables of modules and classes that several servers would share.
* `deterministic_asyncio`: Gives `asyncio.as_completed` a fixed order.
* `server_stdout`: Catches what simulated servers print.
* `digest`: A checksum of a run, to see whether two runs were the same.
* `errors`: The reasons why a simulated run had to stop.

How it works, and why:

* The same seed gives the same run on every machine and every supported Python version. So a failure can be repeated,
  made smaller (`lab shrink`) and stepped through (`lab debug`). Servers in Go need the same version of Go for that.
* Messages are encoded and decoded as on a real connection. So servers cannot share objects by accident, and a message
  with a wrong type is refused here, too.
* A killed server stops as after SIGKILL: none of its code runs again, not even a `finally` block.
* A submission's code is imported in a child process, never in the harness. But the submission shares that process
  with the test, so it could forge the result. That is why `lab grade` uses real processes.
* Most of a run's time is spent in `event_loop` and `network`, so some of their code is written for speed.
"""
