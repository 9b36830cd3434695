"""The cluster: what a graded test uses to start servers, disturb them, and send them requests.

A graded test is a coroutine, `async def test_x(cluster)`. It runs unchanged with real processes (`labs/processes`)
and in the simulation (`labs/simulation`). Tests import all this from `labs.testing`.

* `cluster`: The interface that both worlds implement: servers, clerks and calls. Its base classes are in `waiting`,
  `recording` and `links`, and its exceptions in `errors`.
* `faults`: The probabilities that a message is lost, delayed, duplicated or reordered.
* `traps`: Catch a single request or reply, and release, drop or repeat it later.
* `sweep`: Runs a test many times, and stops another kind of message (a *step*) each time. Each such run is an
  *episode*. `episodes` names and orders the episodes, `episode_trap` stops the step of one episode, and
  `sweep_episode_loop` chooses the episodes to run.
* `player`: Plays the program of a generated scenario. `programs` names and draws programs, and `lasting_faults` has
  their faults of links.
* `grading`: The `@graded` decorator, with a test's part, points and time limit, and common assertions.
* `final_state`: Asks the servers for their state after a test, for the lab's table.
* `failure_subjects`: Lets a test say what a failure is about. `request_log` finds the answers that a check has compared
  in the trace, and `wrong_reads` finds the writes that a wrong Get contradicts.
* `verdicts`: Runs a test, checks its servers and judges its history. Describes the exception that has ended it.
* `outcome`: The result of one run, in either world.
* `choices`: The random choices of a simulated run, as a list that can be saved and replayed.
* `disks`: The disks of servers, and their faults.
* `simulated_files`: Decides which changes to a disk's files survive when the server dies.
* `operations`: Gets, puts and appends by clerks that must be answered in time.
* `background_tasks`: Background tasks of a test.
* `attack`: Random faults at any moment, even several at once. A test can then only check that no answer is wrong.
* `storm`: Random faults, one after the other, while a majority of the servers stays alive.
* `hang_report`: Reports what every server was waiting for when a test ran out of time.
* `waiting_tasks`: Chooses the tasks and lines of code for that report.
* `log_warnings`: Finds warnings in the servers' logs, to show them with a failure.

How it works, and why:

* Faults happen in the world around a server: in its links and its process. No server contains code that makes it
  fail.
* Every test starts its own servers, so one failure does not hide the next.
* Tests wait for conditions, not for a fixed time. If messages must arrive in a certain order, the test stops the later
  message with `hold` or a trap, and releases it. So the assertions are true for every correct solution.
* The harness has its own connection to each server, which no fault affects. So a test can also send requests to a
  server whose links are cut.
* A test can name a situation that it is meant to cause: `cluster.sometimes("a reply was lost", …)`. If the situation
  never occurs in many simulated runs, the test fails, because it no longer tests what it was written for.
"""

from common.host import CallFailed
from labs.cluster.cluster import Clerk, Cluster, Situation
from labs.cluster.errors import ForbiddenReply, NotInTime, ServerStopped
from labs.cluster.links import Held, Link
from labs.cluster.recording import MessageCounts
from labs.cluster.waiting import POLL

__all__ = [
    "POLL",
    "CallFailed",
    "Clerk",
    "Cluster",
    "ForbiddenReply",
    "Held",
    "Link",
    "MessageCounts",
    "NotInTime",
    "ServerStopped",
    "Situation",
]
