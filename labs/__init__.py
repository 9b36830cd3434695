"""The harness: starts servers in a real or a simulated world, breaks them, and checks what they answer.

Its packages. Each one imports only those above it:

* `support`: Helpers for all other packages: paths, suites, submissions, exit statuses, text, HTML.
* `traces`: What happened in a run: events, the clients' history, and exports for other tools.
* `cluster`: What a graded test uses: servers, links, faults and clerks, the same in both worlds.
* `services`: What the graded tests of each service share, such as its starting state.
* `processes`: The real world: one operating-system process per server, links, lost messages.
* `sandbox`: Confines the servers of a submission for grading. A student's `lab test` does not import it.
* `simulation`: The simulated world: servers as coroutines, virtual time, one seed.
* `linearizability`: Checks whether a history is linearizable. If not, it finds the answers that prove this.
* `scoring`: The points of a test, and how certain its result is. `course/grade` adds up the points for a class.
* `report`: The page that shows a run, with a picture of each failure.
* `runner`: `lab test` finds graded tests, runs them and shows the results.
* `prompt`: The prompt of `lab debug` and `lab up`: its commands, completion and help.
* `debugger`: The commands `lab debug`, `lab shrink` and `lab replay` for simulated runs.
* `live`: `lab up` starts a live cluster to play with.
* `live_labs`: The clusters, commands and experiments of labs 1 to 3 in `lab up`.
* `starter`: A student's files, from `lab new` and `lab update` to `lab pack` and the unpacking for grading.
* `course`: Handouts, grading a class, and planted mistakes that test the tests.
* `benchmark`: The measurements of `lab bench`.

The `lab` command itself is `cli.py`. Each server starts in `common/main.py`, which imports the code of a submission.
"""

from labs import old_names

old_names.install()
