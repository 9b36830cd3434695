"""The harness: starts servers in a real or a simulated world, breaks them, and checks what they answer.

Labs import only `testing` and `layout`. These are the packages. Each one imports only those listed before it.

Foundations:

* `support`: Helpers for all other packages: paths, files, exit statuses, text, HTML.
* `machine`: The limits and the load of this machine, how many tests fit on it, and whether it is to blame.
* `update`: `lab update` brings a release of the handout into a student's repository, and repairs conflicts.
* `go`: Solutions in Go: the kit that they build on, the files of a build, and the stacks of goroutines.
* `course`: The course and its labs, as `course.toml` and the manifests describe them, and the labs of a submission.
* `building`: Builds a submission in a compiled language, and explains a build that fails.

Evidence:

* `traces`: What happened in a run: events, the clients' history, and exports for other tools.
* `linearizability`: Checks whether a history is linearizable. If not, it finds the answers that prove this.

The two worlds:

* `cluster`: What a graded test uses: servers, links, faults and clerks, the same in both worlds.
* `processes`: The real world: one operating-system process per server, links, lost messages.
* `sandbox`: Confines the servers of a submission for grading. A student's `lab test` does not import it.
* `simulation`: The simulated world: servers as coroutines, virtual time, one seed.

Students' commands:

* `scoring`: The points of a test, and how certain its result is. `grade` adds up the points for a class.
* `story`: Explains a failed run: the events about its subject, and the state table at the failure.
* `report`: The page that shows a run, with a diagram of each failure.
* `catalogue`: Which graded tests exist: their names, their order and their points.
* `runner`: Runs graded tests in either world, and reports their progress and results as events.
* `screen`: The command `lab test`, and all that it prints.
* `watch`: `lab test --watch` runs the tests again after each change.
* `repl`: The prompt of `lab debug` and `lab up`: its commands, completion and help.
* `debugger`: The commands `lab debug`, `lab shrink` and `lab replay` for simulated runs.
* `inside`: `lab show` repeats a simulated failure, and records the lines, variables and prints of its servers.
* `live`: `lab up` starts a live cluster to play with.
* `starter`: A student's first files, from `lab new`, and notices about them.
* `presubmit`: The checks of `lab pack`: what works on a student's machine, but would not in grading.
* `archives`: `lab pack` makes the archive to hand in, and the grader unpacks it.

Staff's commands:

* `grade`: `lab grade` and `lab regrade` grade a class.
* `handout`: `lab handout` makes a repository for students, and `lab new-lab` a first lab for staff.
* `mistakes`: `lab mistakes` and `lab freedoms` test the tests, with wrong and with correct solutions. Also `lab demo`.
* `benchmark`: The measurements of `lab bench`.

The command line:

* `dev_commands`: `lab check` and `lab manual`, for work on this project.
* `cli`: The arguments and the help of `lab` and of each subcommand.

Each server starts in `common/main.py`, which imports the code of a submission.
"""

from labs import legacy_imports

legacy_imports.install()
