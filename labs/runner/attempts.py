"""The result of a test in one world."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from labs.catalogue.graded_item import GradedItem, World
from labs.cluster.sweep_episode_loop import EpisodeCounts
from labs.runner import repeat_commands
from labs.runner.options import TestOptions
from labs.scoring.pass_rate import Decision
from labs.scoring.results import Failure, RepeatStatus, Status, worst

NOT_TRIGGERED_NOTE: Final = (
    "this episode was not triggered: the solution did not send its message, the sweep's own action had to wait for that"
    " message, or the sweep has no such episode. If you have changed your messages, leave --episode out."
)


@dataclass(slots=True)
class WorldReport:
    """The result of a test in one world."""

    status: Status
    runs: int
    failed_seeds: list[int] = field(default_factory=list)
    failure: Failure | None = None
    undecided: int = 0
    """How many runs were inconclusive."""
    starved: int = 0
    """How many runs failed on a busy machine and were repeated."""
    decision: Decision = ""
    """With `--until-confident`: whether the test is reliable."""
    earlier_seconds: float = 0.0
    """The real time of the first seed, if that seed ran earlier, in `SimRunner.run_first_seeds`."""
    tally: EpisodeCounts = field(default_factory=EpisodeCounts)
    """If the test is a sweep, the episodes that it has run."""
    repeat: RepeatStatus = ""
    """If the test is essential and has failed: the result of its second run."""

    @classmethod
    def not_triggered(
        cls, item: GradedItem, options: TestOptions, world: World, seed: int, folder: Path
    ) -> "WorldReport":
        """Return the result of a run in which the episode that the user asked for was not triggered."""
        failure = Failure(
            item.with_episode(NOT_TRIGGERED_NOTE), seed, repeat_commands.replay(item, options, world, seed), str(folder)
        )
        return cls("inconclusive", 1, [], failure, undecided=1)

    def add(self, run: "WorldReport") -> None:
        """Add the result of another run."""
        if worst([self.status, run.status]) != self.status:
            self.status = run.status
            self.failure = run.failure
        self.runs += run.runs
        self.failed_seeds += run.failed_seeds
        self.undecided += run.undecided
        self.starved += run.starved
        self.tally.add(run.tally)
