"""The facts about one student: the hand-ins, their results, and what staff decided. No clock and no IO."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from labs.grade.ledger import counted_hand_in
from labs.grade.ledger.export_history import ExportedGrade
from labs.grade.ledger.facts import Adjustment, Extension, ListedExtension, TimeHints, Work, WorkResults
from labs.grade.ledger.grades import Grade, TestGrade, points
from labs.scoring.results import Points


@dataclass(slots=True)
class Student:
    """The facts about one student."""

    work: Work
    results: WorkResults | None = None
    adjustments: Mapping[str, Adjustment] = field(default_factory=dict)
    """The manual corrections, by reason. One of 0 points records that staff want none."""
    corrected_grades: Mapping[str, Grade] = field(default_factory=dict)
    """The grade that staff saw when they made or confirmed each correction, by reason."""
    best_shares: Mapping[str, float] = field(default_factory=dict)
    """The highest share of the maximum that earlier results have given, by the digest of the work."""
    before: Points | None = None
    """The points before the last regrade or correction."""
    stated: ExportedGrade | None = None
    """`TakenOver.stated`, until the results or the corrections change."""
    history: tuple[Work, ...] = ()
    """All hand-ins, in the order in which they were found. They are numbered from 1."""
    last_work_by_source: Mapping[str, Work] = field(default_factory=dict)
    """The last hand-in from each source, by the path of that folder or archive."""
    found_at: Mapping[int, float] = field(default_factory=dict)
    """When each hand-in was first found, in seconds since 1970, by the number of the hand-in."""
    times: Mapping[int, str] = field(default_factory=dict)
    """The times that staff have named with `--handed-in`, by the number of the hand-in."""
    used_times: frozenset[str] = frozenset()
    """All times that staff have ever named for this student."""
    confirmed: frozenset[int] = frozenset()
    """The numbers of the hand-ins whose time staff have named in a later command than the one that found them."""
    hints: Mapping[int, TimeHints] = field(default_factory=dict)
    """What else is known about the time of each hand-in."""
    inactive_results: Mapping[str, WorkResults] = field(default_factory=dict)
    """The results of hand-ins that no longer count, by digest. A regrade discards them."""
    last_grade: Grade | None = None
    """The grade before the work changed."""
    is_chosen: bool = False
    """Whether staff have chosen the hand-in that counts."""
    question: str = ""
    """Why another hand-in should perhaps count, or ""."""
    extension: Extension | None = None
    listed_extension: ListedExtension = field(default_factory=ListedExtension)
    has_decided_extension: bool = False
    """Whether staff have set an extension, perhaps of 0 days, since `listed_extension` was read from the roster."""
    reasons_given_while_late: frozenset[str] = frozenset()
    """The reasons of the corrections that staff made while the work had a penalty for days late."""
    accepted: frozenset[tuple[tuple[str, str], str]] = frozenset()
    """The questions that staff have settled by accepting the grade, each as `Work.content` and `Question.key`."""
    declared_final: tuple[tuple[str, str], Points] | None = None
    """The `Work.content` and the points of a grade that is `DeclaredFinal`."""
    graded_by_hand: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """The `Work.content` of the hand-in for which staff have given points with a correction, by its reason."""
    dropped: bool = False
    wanted: Collection[str] | None = None
    """In a regrade, the ids of the chosen tests. None means all tests."""
    needs_repeated_passes: bool = False
    """In a regrade: whether all chosen tests had no verdict before, and so must now pass several times."""

    @property
    def number(self) -> int:
        """The number of the hand-in that counts, or 0 if there is none."""
        return counted_hand_in.number_of(self.work, self.history)

    @property
    def tests(self) -> list[TestGrade]:
        """The results of the tests so far."""
        return self.results.tests if self.results else []

    @property
    def uploads_without_files(self) -> list[str]:
        """The times of the uploads that a platform lists, but whose files were not in its download."""
        known = {work.time for work in self.history if work.time}
        return sorted(time for time in self.hints_of(self.work).other_uploads if time not in known)

    def accept(self, keys: Collection[str]) -> None:
        """Settle the questions with these keys for the work that counts."""
        self.accepted |= {(self.work.content, key) for key in keys}

    def hints_of(self, work: Work) -> TimeHints:
        """Return the hints about one of the hand-ins."""
        return self.hints.get(counted_hand_in.number_of(work, self.history), TimeHints())

    def remember(self, work: Work, time: float) -> None:
        """Add a hand-in to the history, or bring its entry up to date."""
        if work.is_missing or work.unmatched:
            return
        number = counted_hand_in.number_of(work, self.history) or len(self.history) + 1
        self.history = (*self.history[: number - 1], work, *self.history[number:])
        self.found_at = {number: time, **self.found_at}  # an earlier entry stays
        if work.dated:
            self.times = {number: work.dated, **self.times}
            self.used_times |= {work.dated}

    def remember_share(self, old: Grade | None) -> None:
        """Update `best_shares` with a grade whose results may be replaced."""
        if old and old.max_points:
            best = max(self.best_shares.get(old.digest, 0.0), points(old.tests) / old.max_points)
            self.best_shares = {**self.best_shares, old.digest: best}

    def note_grading_by_hand(self, adjustment: Adjustment, is_general: bool) -> None:
        """Update `graded_by_hand`. A deduction, or a general bonus, does not say what the current work is worth."""
        self.graded_by_hand = {key: each for key, each in self.graded_by_hand.items() if key != adjustment.reason}
        if adjustment.points > 0 and not is_general:
            self.graded_by_hand = {**self.graded_by_hand, adjustment.reason: self.work.content}

    def take(self, work: Work, time: float, is_chosen: bool = False) -> None:
        """Let this work count."""
        is_other = not counted_hand_in.are_same(work, self.work)
        if is_other or is_chosen:
            self.question = ""
            self.is_chosen = is_chosen
        if work.content != self.work.content:
            self._switch_results(work, is_chosen)
            self.before = self.stated = None
        if work.source and not is_chosen and (is_other or work.source not in self.last_work_by_source):
            self.last_work_by_source = {**self.last_work_by_source, work.source: work}
        self.work = work
        self.remember(work, time)

    def _switch_results(self, work: Work, is_chosen: bool) -> None:
        """Put the current results into `inactive_results`, because `work` is about to count instead.

        If staff have chosen `work`, it gets its saved results back, unless they are from another version of the
        tests.
        """
        if self.results:
            self.inactive_results = {**self.inactive_results, self.work.digest: self.results}
        kept = self.inactive_results.get(work.digest) if is_chosen else None
        is_outdated = kept and self.results and kept.suite_versions != self.results.suite_versions
        self.results = None if is_outdated else kept
