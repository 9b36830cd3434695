"""The result of one run of a test, in either world.

A run returns an `Outcome`, and nothing changes it afterwards. Failures, points and screens are computed from outcomes.
So a new fact about a run is a field here. `outcome_of` reads it from the cluster; see also `summed_up`.
"""

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from labs.cluster.choices import Choice
from labs.cluster.cluster import Cluster, Situation
from labs.cluster.episodes import EpisodeCounts
from labs.cluster.verdicts import describe, message_of, status_of
from labs.support.text import harmless
from labs.traces.events import LastAnswer
from labs.traces.findings import Finding
from labs.traces.history import Operation

TEST_LOG: Final = "test"
"""The name under which `Outcome.logs` has the output of a simulated test itself."""


class BusySince(NamedTuple):
    """The moment from which a server in Go was never idle again."""

    time: float
    server: str


class SimDetails(msgspec.Struct, frozen=True, omit_defaults=True):
    """The facts that only a simulated run has."""

    virtual_seconds: float = 0.0
    """The virtual time when the test ended."""
    messages: int = 0
    """The number of requests and replies that were sent."""
    steps: int = 0
    """The number of callbacks that the event loop has run."""
    size: int = 0
    """The total size of the requests and replies, in bytes."""
    digest: str = ""
    """A checksum of the run. The same run has the same digest with every Python version and on every machine."""
    marks: dict[str, Situation] = {}
    """The situations that the test reported with `Cluster.sometimes`, and whether they happened."""
    choices: list[Choice] = []
    """All random choices, except those that had their simplest outcome. Only recorded on request."""
    operations: list[Operation] = []
    """The history, for the harness to save. A run that has passed has it only on request."""
    calls: str = ""
    """The test's requests, as text from `saved_test_requests`. Empty unless the lab has its own check of histories."""
    runaway: bool = False
    """Whether the run was stopped because some code kept running and never waited."""
    busy: BusySince | None = None
    """The beginning of the busy loop in which a server in Go was when the test hung."""
    go: str = ""
    """The version of Go, if the servers are written in it."""
    seeds_needed: int = 0
    """If the failure shows only in a command with several seeds, their number."""


class ProcessDetails(msgspec.Struct, frozen=True, omit_defaults=True):
    """The facts that only a run in real processes has."""

    has_hung: bool = False
    """Whether the test failed after a long wait. A second run would then keep the user waiting, too."""
    advice: str = "Try again when the machine is less busy."
    """What the user can do if the test stays inconclusive."""
    was_killed: bool = False
    """Whether a process of the solution was killed, and not by the harness."""
    is_reproduced: bool = False
    """Whether the test has failed like this in each run, and in more than one."""
    rerun_note: str = ""
    """See `Failure.rerun_note`."""


class Outcome(msgspec.Struct, frozen=True, omit_defaults=True):
    """The result of a test with one seed.

    That is usually one run. The episodes of a sweep are `summed_up` in one outcome. If a seed needs several
    tries, as on a busy machine, the last one counts.
    """

    seed: int
    status: Literal["passed", "failed", "error", "inconclusive"]
    """With `failed`, the servers did something wrong. With `error`, the test crashed or could not run them."""
    message: str = ""
    """The failure in words."""
    finding: Finding = Finding()
    """The failure as a value."""
    world: Literal["process", "sim"] = "sim"
    language: str = "python"
    """As in `Cluster.language`."""
    folder: str = ""
    """The folder with the files of the run, if it has any."""
    real_seconds: float = 0.0
    starved: int = 0
    """How many other tries failed on a busy machine."""
    remark: str = ""
    """As in `Cluster.remark`."""
    stuck: str = ""
    """Notes about the servers after a failure. After a hang, what they were doing (labs/cluster/hang_report.py)."""
    answers: list[LastAnswer] = []
    """The servers' answers about their state after the test, for the trace."""
    logs: dict[str, str] = {}
    """If the run failed, the end of each server's log. See also `TEST_LOG`."""
    output: list[tuple[float, str, str]] = []
    """The time, server and text of each line that the servers wrote. Only recorded on request."""
    episode: str = ""
    """The episode of a sweep that this run has tried, or the program of a generated scenario."""
    played: list[str] = []
    """The steps of a program that have begun, in words."""
    triggered: bool = False
    """Whether that episode was triggered: its message was stopped, and its meanwhile ran."""
    episodes: list[str] = []
    """The episodes that the first run of a sweep has learned, in their order."""
    tally: EpisodeCounts = EpisodeCounts()
    """If this outcome sums up a sweep, the episodes of its runs."""
    sim: SimDetails = SimDetails()
    process: ProcessDetails = ProcessDetails()

    @property
    def is_wrong(self) -> bool:
        """Whether this seed proves a mistake, so that more seeds cannot make the test pass."""
        return self.status in ("failed", "error")

    def with_sim(self, **changes: object) -> Outcome:
        """Return a copy with these changes in `sim`."""
        return replace(self, sim=replace(self.sim, **changes))

    def with_process(self, **changes: object) -> Outcome:
        """Return a copy with these changes in `process`."""
        return replace(self, process=replace(self.process, **changes))


def outcome_of(cluster: Cluster, error: Exception | None) -> Outcome:
    """Describe the run that has ended in this cluster. `error` is the exception from `run_check_judge`, if any."""
    passed = Outcome(
        seed=cluster.seed,
        status="passed",
        world=cluster.world,
        language=cluster.language,
        remark=cluster.remark,
        episode=cluster.episode,
        played=list(cluster.played),
        triggered=cluster.episode_triggered,
        episodes=cluster.episodes,
    )
    if error is None:
        return passed
    message = harmless(message_of(error, cluster))
    return replace(passed, status=status_of(error), message=message, finding=describe(error, cluster))


def summed_up(runs: Sequence[Outcome], shown: Outcome) -> Outcome:
    """Return the run `shown` with the totals of all `runs` of its seed, which include it."""
    return replace(
        shown,
        real_seconds=sum(run.real_seconds for run in runs),
        starved=sum(run.starved for run in runs),
        remark=next((run.remark for run in runs if run.remark), ""),
    )
