"""The record of each test's last result, and of the failures that are still open.

The changes since the last run, the seeds that run again, those that a search skips, the progress by stage, `--watch`
and plain `lab debug` all follow from this record. There is one for each submission, course and settings. A run with
`--out` begins with an empty record and saves none, because its result must not depend on earlier runs. (A hidden
run of `--watch` reads the record.)

The invariant: **a test counts as fixed only if each simulated run in which it failed has passed since, and if it has
never failed with the current code.** Both halves are needed:

* Seed 184 fails. Then a typo makes seed 1 fail, too. When the typo is gone, seed 1 passes, but the bug is still there.
* A test fails in real processes, and passes the next time without any edit. It is flaky, and not fixed.

A run that has passed is closed, but the newest of these are still repeated. A bug comes back with an undo or a
`git stash pop`, and a rare one would not be found again.
"""

import hashlib
import os
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, Literal, NamedTuple

import msgspec

from labs.catalogue.graded_item import GradedItem, World
from labs.runner.code_versions import CodeVersions
from labs.runner.options import TestOptions
from labs.runner.passed_seeds import PassedSeeds
from labs.scoring.failure_headlines import headline
from labs.scoring.results import Attempt, Failure
from labs.support.paths import runs_folder
from labs.support.run_pruning import RECORDS_FOLDER, RecordedFolders
from labs.support.text import shown_part
from labs.traces.findings import NOT_RUN_CAUSES

MAX_RECORDS: Final = 100
"""Each archive that is tested leaves a record. Beyond this number, the oldest without an open failure go first."""
MAX_FAILED_VERSIONS: Final = 20
"""A verdict remembers this many versions of the code that have failed."""
WORLDS: Final[tuple[World, ...]] = ("sim", "process")
MAX_CLOSED_RUNS: Final = 3
"""A test repeats this many runs that have passed since they failed."""
_UNWRITTEN: Final = "unwritten"

Change = Literal["fixed", "newly failing", "failing differently", "failing with a new seed", "failing as before"]


class SimRun(NamedTuple):
    """A simulated run of a test."""

    seed: int
    episode: str = ""
    """The episode of a sweep, or the program of a generated scenario."""


class FailedRun(msgspec.Struct, omit_defaults=True):
    """A simulated run that has failed at some time."""

    run: SimRun
    has_passed: bool = False
    """Whether it has passed since it last failed."""


class Verdict(msgspec.Struct, omit_defaults=True):
    """What is known about one test in one world. `code` always means a version from `CodeVersions`."""

    code: str = ""
    """The code of the last result. Empty if the test has never run."""
    failure: str = ""
    """A text that is equal for runs that fail in the same way. Empty once the test counts as fixed."""
    failed_code: list[str] = []
    failed_runs: list[FailedRun] = []
    """The newest one first. Real processes have none, because there a seed repeats nothing."""
    passed: PassedSeeds = PassedSeeds()
    """The seeds of the latest code that has passed with any."""
    folder: str = ""
    """The folder of the last failure, relative to `runs`."""
    passed_seeds: tuple[int, int] | None = None
    """Release 0.8 has this range in place of `passed`, without its code."""

    def __post_init__(self) -> None:
        if self.passed_seeds:
            self.passed, self.passed_seeds = PassedSeeds("", (self.passed_seeds,)), None

    @property
    def is_unwritten(self) -> bool:
        """Whether the test has reached a part of the skeleton that is still to be written."""
        return self.failure == _UNWRITTEN

    @property
    def open_runs(self) -> list[SimRun]:
        """The runs that have not passed since they failed, the newest first."""
        return [failed.run for failed in self.failed_runs if not failed.has_passed]

    def is_open(self, code: str) -> bool:
        """Whether the test has a failure that does not count as fixed in this code."""
        return bool(self.failure) or code in self.failed_code

    def passes(self, code: str) -> bool:
        """Whether the test has passed with this code, and has no open failure."""
        return self.code == code and not self.is_open(code)

    def add_failure(self, code: str, failure: Failure, run: SimRun | None) -> None:
        """Note a failure. `run` is None in real processes."""
        self.code, self.failure = code, _signature(failure)
        self.folder = _in_runs(failure.folder) or self.folder
        self.failed_code = [code, *(other for other in self.failed_code if other != code)][:MAX_FAILED_VERSIONS]
        if run is not None:
            self.add_failed_run(run)

    def add_failed_run(self, run: SimRun) -> None:
        """Note that this run must pass before the test counts as fixed."""
        self.failed_runs = [FailedRun(run), *(other for other in self.failed_runs if other.run != run)]

    def close_runs(self, passed: Collection[SimRun]) -> None:
        """Note that these runs have passed."""
        for failed in self.failed_runs:
            if failed.run in passed:
                failed.has_passed = True
        closed = [failed for failed in self.failed_runs if failed.has_passed]
        closed.sort(key=lambda failed: failed.run.seed == 1)  # seed 1 runs anyway, so it is forgotten first
        self.failed_runs = [failed for failed in self.failed_runs if failed not in closed[MAX_CLOSED_RUNS:]]

    def add_passed_seeds(self, code: str, seeds: Collection[int]) -> None:
        """Note that the simulation has passed with these seeds, whatever it has done with others."""
        if seeds:
            self.passed = self.passed.with_code(code).plus(seeds)

    def add_pass(self, code: str, repeated: Collection[SimRun]) -> None:
        """Note that the test has passed, also in the runs `repeated`. It may now count as fixed."""
        self.code = code
        self.close_runs(repeated)
        if not self.open_runs and code not in self.failed_code:
            self.failure = ""


def _change(before: Verdict, after: Verdict, attempts: list[Attempt]) -> Change | None:
    """Say how a test's verdict has changed with these attempts. The first real result of a test is no change."""
    failed = next((attempt for attempt in attempts if attempt.failure), None)
    if failed is None or failed.failure is None:
        return "fixed" if before.failure and not after.failure else None
    if not before.code or before.is_unwritten:
        return None
    if before.failure:
        return "failing as before" if after.failure == before.failure else "failing differently"
    is_known_seed = failed.world == "process" or failed.failure.seed in before.passed
    return "newly failing" if is_known_seed else "failing with a new seed"


def _in_runs(folder: str) -> str:
    """Return a failure's folder relative to `runs`, or "" if it is elsewhere."""
    runs = runs_folder()
    return str(Path(folder).relative_to(runs)) if runs in Path(folder).parents else ""


def _signature(failure: Failure) -> str:
    if failure.finding.unwritten:
        return _UNWRITTEN
    return failure.finding.signature_across_edits(failure.where, shown_part(headline(failure.message)))


class ShownFailure(msgspec.Struct):
    """The failure that a last screen has shown."""

    test: str
    """The id of the test."""
    world: str
    folder: str
    is_race: bool = False


class SavedRecord(RecordedFolders):
    """The file of a record. The paths are absolute, or empty for the default."""

    course: str
    submission: str
    patience: float
    verdicts: dict[str, dict[str, Verdict]] = msgspec.field(default_factory=dict)
    """The verdicts by the id of the test, and then by world."""
    shown: ShownFailure | None = None

    def verdict(self, test: str, world: str) -> Verdict:
        """Return the verdict of the test with this id. It is empty if the test has never run in this world."""
        return self.verdicts.setdefault(test, {}).setdefault(world, Verdict())

    def open_verdicts(self) -> list[Verdict]:
        """Return the verdicts with an open failure."""
        return [verdict for by_world in self.verdicts.values() for verdict in by_world.values() if verdict.failure]

    def note_open_folders(self) -> None:
        """List the folders that pruning must spare: that of the shown failure, and then those of the newest runs."""
        verdicts = [verdict for verdict in self.open_verdicts() if not verdict.is_unwritten]
        folders = [verdict.folder for verdict in verdicts]
        folders.sort(key=lambda folder: folder.partition("/")[0], reverse=True)
        if self.shown and self.verdict(self.shown.test, self.shown.world).failure:
            folders.insert(0, _in_runs(self.shown.folder))
        self.open_folders = [folder for folder in dict.fromkeys(folders) if folder]


class Record:
    """The record that belongs to the options of a run."""

    def __init__(self, options: TestOptions, tests: Iterable[GradedItem] = ()) -> None:
        """`tests` are about to run. Their code is read now, because the user may edit it while they run."""
        self._options = options
        self._file = None if options.out and not options.watched else _file_of(options)
        self.is_saved = not options.out
        """Whether the file has this run's results, so that plain `lab debug` finds its failure."""
        self._versions = CodeVersions(options.course, options.submission)
        submission = os.path.abspath(options.submission) if options.submission else ""
        self._saved = _read(self._file) or SavedRecord(str(options.course.file or ""), submission, options.patience)
        for test in tests:
            self.code(test)

    def code(self, test: GradedItem) -> str:
        """Return the version of the code that decides the test's result."""
        return self._versions.of(test) if self._file else "the only version"

    def verdict(self, test: GradedItem, world: str) -> Verdict:
        """Return what is known about a test in one world."""
        return self._saved.verdict(test.id, world)

    def passed_seeds(self, test: GradedItem) -> PassedSeeds:
        """Return the seeds with which the current code has passed a test in the simulation."""
        return self.verdict(test, "sim").passed.with_code(self.code(test))

    def failing_world(self, test: GradedItem) -> World | None:
        """Return the world in which the test has failed with the current code, if any. The simulation comes first."""
        for world in WORLDS:
            failed_code = self.verdict(test, world).failed_code
            if failed_code and self.code(test) in failed_code:  # an empty record need not read the code
                return world
        return None

    def open_runs(self, test: GradedItem, world: str) -> list[SimRun]:
        """Return the simulated runs that are still open, although the test has just passed in this world.

        A failure with the first seed is an ordinary one. So after an edit, a pass in real processes settles it, too.
        """
        runs = self.verdict(test, "sim").open_runs
        return runs if "sim" in (world, self.failing_world(test)) else [run for run in runs if run.seed != 1]

    def runs_to_repeat(self, test: GradedItem) -> list[SimRun]:
        """Return the runs in which a test has failed, except those that the user's `--seed` or `--episode` excludes."""
        options = self._options
        runs = [failed.run for failed in self.verdict(test, "sim").failed_runs]
        if not options.seeds_by_time:
            runs = [run for run in runs if run.seed in options.seeds_from()]
        if options.episode:
            runs = [run for run in runs if run.episode == options.episode]
        return runs

    def save_copy(self, file: Path) -> None:
        """Write a copy of this record, for `TestOptions.since`."""
        file.write_bytes(msgspec.json.encode(self._saved))

    def add_results(self, results: Iterable[tuple[GradedItem, list[Attempt]]]) -> dict[Change, list[str]]:
        """Save the attempts at each test in one world. Return the titles of the tests with each kind of change."""
        # Ask first what this run has repeated. A run in another terminal may have added a failure since.
        with_verdict = []
        for test, attempts in results:
            if decided := [attempt for attempt in attempts if _has_verdict(attempt)]:
                with_verdict.append((test, decided, self.runs_to_repeat(test)))
        with self._updating():
            before = _read(self._options.since) or _copy(self._saved)
            for test, attempts, repeated in with_verdict:
                self._add_result(test, attempts, repeated)
        titles: dict[Change, list[str]] = {}
        for test, attempts, _ in with_verdict:
            world = attempts[0].world
            change = _change(before.verdict(test.id, world), self.verdict(test, world), attempts)
            fails_in_other_world = change == "fixed" and (self.failing_world(test) or self.open_runs(test, "process"))
            if change and not fails_in_other_world:
                titles.setdefault(change, []).append(test.grade.title)
        return titles

    def _add_result(self, test: GradedItem, attempts: list[Attempt], repeated: list[SimRun]) -> None:
        world = attempts[0].world
        verdict = self.verdict(test, world)
        failure = next((attempt.failure for attempt in attempts if attempt.failure), None)
        passed = self._options.seeds_from()[: attempts[0].runs - 1 if failure else attempts[0].runs]
        if world == "sim" and not self._options.episode and not attempts[0].undecided:
            verdict.add_passed_seeds(self.code(test), passed)
        if failure:
            verdict.close_runs([SimRun(seed, self._options.episode or "") for seed in passed])
            run = SimRun(failure.seed, failure.episode) if world == "sim" else None
            verdict.add_failure(self.code(test), failure, run)
        elif not self._options.episode or (world == "sim" and repeated):
            verdict.add_pass(self.code(test), repeated)

    def add_passed_seeds(self, results: Iterable[tuple[GradedItem, Collection[int]]]) -> None:
        """Save the seeds with which each test has passed in a search."""
        with self._updating():
            for test, seeds in results:
                self.verdict(test, "sim").add_passed_seeds(self.code(test), seeds)

    def add_shown(self, test: GradedItem, attempt: Attempt) -> None:
        """Save which failure the last screen shows. Its program may be shorter than the one that has failed first."""
        if not attempt.failure or not _has_verdict(attempt):
            return
        with self._updating():
            is_race = attempt.failure.finding.server_error == "data race"
            self._saved.shown = ShownFailure(test.id, attempt.world, attempt.failure.folder, is_race)
            if attempt.world == "sim":
                self.verdict(test, "sim").add_failed_run(SimRun(attempt.failure.seed, attempt.failure.episode))

    @contextmanager
    def _updating(self) -> Iterator[None]:
        """Read the record again before a change, so that the failures of other runs stay. Save it afterwards."""
        self._saved = _read(self._file) or self._saved
        yield
        if self._file and not self._options.out:
            try:
                _write(self._file, self._saved)
            except OSError:  # for example, the disk is full. The results are still shown
                self.is_saved = False


def _has_verdict(attempt: Attempt) -> bool:
    could_not_run = attempt.failure and attempt.failure.cause in NOT_RUN_CAUSES
    return attempt.status not in ("skipped", "inconclusive") and not could_not_run


def failing_tests(options: TestOptions) -> set[str]:
    """Return the ids of the tests with an open failure that a run with these options repeats."""
    saved = _read(_file_of(options))
    failing = set()
    for test, by_world in saved.verdicts.items() if saved else ():
        for world, verdict in by_world.items():
            seeds = {run.seed for run in verdict.open_runs}
            is_repeated = world == "process" or options.seeds_by_time or not seeds.isdisjoint(options.seeds_from())
            if verdict.failure and world in options.worlds and is_repeated:
                failing.add(test)
    return failing


def tests_with_failed_runs(options: TestOptions) -> set[str]:
    """Return the ids of the tests that have ever failed in the simulation."""
    saved = _read(_file_of(options))
    return {test for test in saved.verdicts if saved.verdict(test, "sim").failed_runs} if saved else set()


def latest() -> SavedRecord | None:
    """Return the record of the latest run, if there is one."""
    with suppress(OSError, IndexError):
        return _read(_newest_first(runs_folder() / RECORDS_FOLDER)[0])
    return None


# --- the files -------------------------------------------------------------------------------------------------------


def _file_of(options: TestOptions) -> Path:
    submission = options.submission.resolve() if options.submission else None
    settings = options.words("patience", "sandbox", "limits", "race", "reference")
    digest = hashlib.sha256(ascii([submission, options.course.file, settings]).encode()).hexdigest()
    return runs_folder() / RECORDS_FOLDER / f"{digest[:16]}.json"


def _read(file: Path | None) -> SavedRecord | None:
    try:
        return msgspec.json.decode(file.read_bytes(), type=SavedRecord) if file else None
    except OSError, msgspec.MsgspecError:
        return None


def _copy(saved: SavedRecord) -> SavedRecord:
    return msgspec.json.decode(msgspec.json.encode(saved), type=SavedRecord)


def _write(file: Path, saved: SavedRecord) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_suffix(f".{os.getpid()}")
    saved.note_open_folders()
    try:
        draft.write_bytes(msgspec.json.encode(saved))
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)
    others = [other for other in _newest_first(file.parent) if other != file]
    if len(others) >= MAX_RECORDS:
        recent = MAX_RECORDS // 5  # another terminal may be using one of these, even without an open failure
        others[recent:] = sorted(others[recent:], key=_has_open_failure, reverse=True)
        for old in others[MAX_RECORDS - 1 :]:
            old.unlink(missing_ok=True)


def _has_open_failure(file: Path) -> bool:
    saved = _read(file)
    return bool(saved and saved.open_verdicts())


def _newest_first(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.json"), key=lambda file: file.stat().st_mtime_ns, reverse=True)
