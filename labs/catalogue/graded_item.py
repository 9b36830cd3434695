"""A graded test: its names, its hints and its rules."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, Literal

from common.host import CallRefused
from labs.cluster import programs
from labs.cluster.episodes import Episode
from labs.cluster.grading import GradedTest, GradingInfo
from labs.course.manifest import Suite
from labs.course.stages import StagePosition
from labs.scoring.failure_headlines import with_program
from labs.support.exit_status import BadUsage
from labs.support.moved_names import FORMER_TITLES
from labs.support.paths import display_path
from labs.traces.findings import NOT_RUN_CAUSES, Finding, Hint

World = Literal["process", "sim"]

BEFORE_EPISODE_NOTE: Final = "The test failed before it had injected the fault that it had planned."


@dataclass(frozen=True, slots=True)
class GradedItem:
    """A graded test, with all that is needed to run it in either world."""

    name: str
    """The function's name."""
    file: Path
    function: GradedTest
    grade: GradingInfo
    suite: Suite
    id: str
    """`FILE::NAME`, where FILE comes from `Course.id_of_file`. Results are stored under this id."""
    marks: frozenset[str] = frozenset()
    """The names of the pytest marks on the function and on its module."""
    episode: str = ""
    """The name of the only episode to run: one of a sweep, or a program of a generated scenario."""
    dropped_rules: frozenset[str] = frozenset()
    """The rules of its lab that the course does not have."""
    position: StagePosition = field(default_factory=StagePosition)
    statements: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """The rules of its lab in one line each, by number."""
    has_hints: bool = True
    """False if the course leaves hints out. Every screen and page takes its hint from `hint` or `hint_for`."""

    @property
    def hint(self) -> str:
        """The text that says which mistakes the test catches. It cites only rules that this course has."""
        return str(Hint(self.grade.catches, self._kept(self.grade.rules))) if self.has_hints else ""

    @property
    def is_generated(self) -> bool:
        """Whether the test is a generated scenario, which gives no points."""
        return self.grade.player is not None

    @property
    def has_episodes(self) -> bool:
        """Whether `--episode` can name one of its runs."""
        return self.grade.episodes > 0 or self.is_generated

    @property
    def combines_faults(self) -> bool:
        """Whether the test is a storm or an attack. Authors declare that in its name, which `-k` selects by, too."""
        return "storm" in self.name or "attack" in self.name

    def hint_for(self, finding: Finding) -> str:
        """Return the hint that was written for the failed check and its symptom, or "" if there is none."""
        if not self.has_hints or not _is_check(finding) or finding.cause == "no start":
            return ""
        planned = self._planned(finding)
        return finding.hint or (planned.catches if finding.shows(planned.symptom) else "")

    def rules_for(self, finding: Finding) -> list[str]:
        """Return a line for each rule that the failed check is about. Only a check's one and only rule is quoted."""
        if not _is_check(finding):
            return []
        named = self._kept(finding.subject.rules)
        if len(named) == 1 and (statement := self.statements.get(named[0])):
            return [f"Rule {named[0]}: {statement}"]
        rules = named or self._kept(self._rules_of_test_and_suite(finding))
        return [f"Rule {rule}" for rule in sorted(rules, key=lambda rule: (rule[0], len(rule), rule))]

    def _planned(self, finding: Finding) -> Hint:
        """Return what the test or its episode is about. It is empty if the run has failed before that could begin."""
        if finding.cause == "no start":
            return Hint()
        if self.has_episodes:
            return finding.episode or Hint()
        return Hint(self.grade.catches, self.grade.rules, self.grade.symptom)

    def _rules_of_test_and_suite(self, finding: Finding) -> tuple[str, ...]:
        """Return the rules for a check that names none itself."""
        planned = self._planned(finding)
        has_symptom = finding.shows(planned.symptom)
        own = self._kept(planned.rules) if has_symptom or finding.hint or self.has_episodes else ()
        # All tests share the checks of time limits, of values and of the history.
        is_shared = finding.symptom == "hang" or finding.subject.values or finding.proof
        if own and not is_shared:
            return own
        general = self.suite.liveness if finding.symptom == "hang" else self.suite.safety
        repeated = self.suite.at_most_once if finding.anomaly == "twice" else ()
        return (*repeated, *general, *own)

    def _kept(self, rules: Iterable[str]) -> tuple[str, ...]:
        """Return each of these rules once, unless the course has dropped it."""
        if not self.grade.rules:  # a test that is reused from another lab would cite that lab's rules
            return ()
        return tuple(rule for rule in dict.fromkeys(rules) if rule not in self.dropped_rules)

    @property
    def key(self) -> str:
        """The name that means only this test, as in `kvpaxos::test_basic`."""
        scope = display_path(self.file) if self.is_own() else self.suite.name
        return f"{scope}::{self.name}"

    @property
    def target(self) -> str:
        """The name that selects this test in any folder, in `lab` and in pytest."""
        return f"{self.file}::{self.name}"

    @property
    def own_names(self) -> tuple[str, ...]:
        """The name of the test's function, its title, and the title that a release had for it."""
        former = FORMER_TITLES.get(self.grade.title)
        return (self.name, self.grade.title, former) if former else (self.name, self.grade.title)

    @property
    def names_in_stages(self) -> tuple[str, ...]:
        """The names by which a stage of the manifest can list this test, the narrowest first."""
        suite = self.suite.name
        return *(f"{suite}::{name}" for name in (*self.own_names, self.grade.part)), suite

    @property
    def stage_name(self) -> str:
        """The word after `::` that names the test's stage, or "" if its lab has no stages."""
        return f"stage{self.position.stage}" if self.position.stage else ""

    def is_called(self, word: str) -> bool:
        """Whether `word` is the name of the test's function or its title, in upper or lower case."""
        return word.lower() in map(str.lower, self.own_names)

    def for_episode(self, episode: str | None) -> GradedItem:
        """Return a copy of this test that runs only `episode`. Without an episode, return the test unchanged.

        Raises `BadUsage` if the test cannot have this episode.
        """
        if not episode:
            return self
        if not self.has_episodes:
            raise BadUsage(f"{self.name} does not take --episode. Name a test that does, or leave it out")
        try:
            if self.is_generated:
                programs.parse(episode, self.grade.player)
            else:
                Episode.named(episode)
        except ValueError as error:
            raise BadUsage(f"--episode does not fit {self.key}: {error}") from None
        return replace(self, episode=episode)

    def with_episode(self, message: str, triggered: bool = True, played: Sequence[str] = ()) -> str:
        """Add the steps that a program has `played`, or the plan of a sweep's episode, to the message of a failure."""
        if played:
            return with_program(message, played)
        if not self.episode or self.is_generated:
            return message
        if not triggered:
            return f"{message}\n{BEFORE_EPISODE_NOTE}"
        return f"{message}\nThe test's plan: {Episode.named(self.episode).in_words()}."

    def is_own(self) -> bool:
        """Whether the test is in a file that the user has written, and not part of a suite."""
        return self.file not in self.suite.files


def _is_check(finding: Finding) -> bool:
    """Whether a check has failed. If a server has stopped or has refused a call, a rule or a hint would mislead."""
    is_verdict = finding.symptom in ("wrong", "hang") and finding.error != CallRefused.__name__
    return is_verdict and finding.cause not in (*NOT_RUN_CAUSES, "crash")
