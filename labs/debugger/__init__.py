"""Tools for a failing run of the simulation: `lab debug`, `lab shrink` and `lab replay`.

After a failed test, `lab test` also looks for the simplest run that fails (`fault_search`), describes the faults
that remain in it (`fault_descriptions`), and saves it (`auto_shrink`). In a generated scenario, it first deletes steps
of the program (`program_shrinking`). These searches and `lab shrink` share their state (`shrinking_state`).
Without a test's name, `lab debug` and `lab shrink` open a run of the last failure that still fails (`shown_run`).
`lab show` and `lab trace` record the traces that `lab test` has left out (`deferred_traces`). `repetitions` checks
that such a run may be repeated, and that its code is unchanged.

`lab debug` steps forward and backward through a run:

* `debug_command`: The command `lab debug`.
* `shell`: The commands that the user can type, and their output.
* `session`: Goes to any moment of the run, and changes what happens next.
* `timeline`: Holds the recorded events of the run, and searches them.
* `divergence`: Finds where the run first differs from one that passes.
* `worker_client`: Runs the test in a worker process, and asks that process for the state of the servers.
* `debug_worker`: The worker process. `worker_protocol` defines the messages between `worker_client` and this process.
* `inspection`: Reads the state of the servers in the worker process, and `state_lines` turns it into text.
* `variable_search`: Finds the moments at which a variable changes.
* `event_lines`: Describes an event in one line.

`lab shrink` (`shrink_command`) makes a run smaller by leaving out its choices (`shrinking`), and `lab replay` runs the
result again (`replay_command`). Both commands use files that contain a run (`schedule_files`).

* The run is recorded once, so it takes no time to go to another moment. To show the state of the servers at some
  moment, the run is replayed up to that moment. It is the same run every time, because everything in it comes from
  the seed.
* Servers are inspected without calling any of their code, so looking at them does not change the run.
* The user changes a run by choosing how long a message takes: it arrives next, later, or never. So every changed run
  can be saved and replayed like any other.
"""
