"""`lab mistakes`: measure each mistake, on all cores, and show which tests notice it."""

import shlex
import sys
import time
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, BrokenExecutor, Future, ProcessPoolExecutor, wait
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from labs.course import Course
from labs.course.mistakes import Mistake, MistakeKind, load_all, load_kinds
from labs.mistakes import measuring, odds
from labs.mistakes.document import document
from labs.mistakes.heatmap import page
from labs.mistakes.matrix import VERSION, Matrix, matrix
from labs.mistakes.matrix_table import tables
from labs.mistakes.measuring import MeasuredCase, MeasuringJob, NoticeCount, World, expected_tests
from labs.processes import leftovers
from labs.processes.interruption import held_back
from labs.processes.quota import cores
from labs.runner.display import Terminal
from labs.runner.selection import select
from labs.sandbox.limits import Limits
from labs.sandbox.plan import Sandbox
from labs.support.paths import short
from labs.support.usage import FAILED, INTERRUPTED, PASSED, BadUsage, interruptible

WIDTH: Final = 120
"""If the output does not go to a terminal, it is this many characters wide."""


@dataclass(frozen=True, slots=True)
class MistakesOptions:
    """The options of `lab mistakes`."""

    course: Course
    targets: tuple[str, ...] = ()
    """The mistakes to measure: labs, suites, kinds such as VS1, or parts of names. If this is empty, measure all."""
    world: str | None = None
    """One of "sim", "process" or "both". None means real processes with `sandbox`, and the simulation without it."""
    seeds: int | None = None
    """The number of seeds for each test. None means the number that students are asked to run."""
    repeat: int | None = None
    """How often each test runs in real processes. None means once."""
    all_tests: bool = False
    workers: int | None = None
    folder: Path | None = None
    """The folder with the tables. None means those in the folder of each lab."""
    json: Path | None = None
    html: Path | None = None
    markdown: Path | None = None
    add: tuple[Path, ...] = ()
    """JSON files of earlier runs. Their results are added, except for mistakes that this run measures again."""
    sandbox: bool = False
    """Whether real processes run in the sandbox, as in `lab grade`."""

    @property
    def worlds(self) -> tuple[World, ...]:
        """The worlds in which the mistakes are measured."""
        real: World = "sandbox" if self.sandbox else "process"
        if self.world == "both":
            return "sim", real
        return (real,) if self.world == "process" or self.sandbox else ("sim",)


def run(options: MistakesOptions) -> int:
    """Measure the selected mistakes, show the results, and write the files. Return the exit status.

    Raises `BadUsage`.
    """
    _check_options(options)
    _check_outputs(options)
    course = options.course
    earlier = [*map(_read, options.add)]
    there, kinds = _tables(course, options.folder), load_kinds(course, options.folder)
    chosen = choose(options.course, there, options.targets)
    console = Terminal(width=None if sys.stdout.isatty() else WIDTH)
    found: list[MeasuredCase] = []
    interrupted = False
    with interruptible():
        try:
            for world in options.worlds:
                these = [
                    subject
                    for lab, mistakes in chosen.items()
                    for subject in measuring.subjects(
                        options.course, lab, mistakes, world, _runs(options, world), options.all_tests
                    )
                ]
                found += these
                Measurement(course, console, world, these, options.workers).run()
        except KeyboardInterrupt:
            interrupted = True
    came = matrix(found, kinds, interrupted, earlier)
    for table in tables(came):
        console.print(table)
    _write(options, came, kinds, there)
    if interrupted:
        console.print(Text("interrupted: what was measured before is what you see", "red"))
        return INTERRUPTED
    return PASSED if came.is_good else FAILED


def _tables(course: Course, folder: Path | None) -> dict[str, list[Mistake]]:
    """Return the mistakes of each lab. Raises `BadUsage` if there are none."""
    if there := load_all(course, folder):
        return there
    lab = course.labs[0]
    where = f"{folder}/{lab.name}.py" if folder else f"a file in {short(lab.mistakes)}"
    raise BadUsage(f"found no tables of mistakes. Write MISTAKES = [Mistake(…), …] into {where}")


def choose(course: Course, there: dict[str, list[Mistake]], targets: tuple[str, ...]) -> dict[str, list[Mistake]]:
    """Select the mistakes that match the targets, by lab. Raises `BadUsage` if there is no mistake for a target."""
    unknown = [target for target in targets if not _meant(course, there, target)]
    if unknown and unknown[0] in course.known:
        raise BadUsage(f"{unknown[0]} has no table of mistakes in {short(course.known[unknown[0]].mistakes)}")
    if unknown and "::" in unknown[0]:
        raise BadUsage(f"no table has a mistake that {unknown[0]} must notice")
    if unknown:
        raise BadUsage(f"expected a lab, a suite, a kind such as VS1, or words of a mistake's name, got {unknown[0]!r}")
    meant = {id(mistake) for target in targets for mistake in _meant(course, there, target)}
    chosen = {lab: [m for m in mistakes if not targets or id(m) in meant] for lab, mistakes in there.items()}
    return {lab: mistakes for lab, mistakes in chosen.items() if mistakes}


def _meant(course: Course, there: dict[str, list[Mistake]], target: str) -> list[Mistake]:
    """Return the mistakes that a target names. The name of a lab includes its optional parts.

    A name of tests means the mistakes that they must notice.
    """
    found = []
    tests = select(course, [target]) if "::" in target or target.startswith("test_") else []
    for name, mistakes in there.items():
        lab = course.known[name]
        is_whole = target in (name, lab.package, (course.lab_of(lab.package) or lab).name)
        for mistake in mistakes:
            names = (mistake.suite, measuring.suite_of(course, name, mistake), mistake.student_bug)
            with suppress(ValueError):  # measuring reports a name that means no test
                if tests and any(each in tests for each in expected_tests(course, name, mistake)):
                    found.append(mistake)
            found += [mistake] if is_whole or target in names or target in mistake.name else []
    return found


def _runs(options: MistakesOptions, world: World) -> int:
    return (options.seeds or odds.SEEDS) if world == "sim" else (options.repeat or 1)


def _check_options(options: MistakesOptions) -> None:
    if options.sandbox and options.world == "sim":
        raise BadUsage("--sandbox is for real processes: leave --world sim out, or say --world both")
    if options.repeat is not None and options.worlds == ("sim",):
        raise BadUsage("expected --repeat with real processes: add --world process or --world both")
    if options.seeds is not None and "sim" not in options.worlds:
        raise BadUsage("expected --seeds with the simulation: say --world sim or --world both")


def _check_outputs(options: MistakesOptions) -> None:
    for file in filter(None, (options.json, options.html, options.markdown)):
        if not file.absolute().parent.is_dir():
            raise BadUsage(f"expected a folder to write {file} into, but there is no {file.absolute().parent}")


def _read(file: Path) -> Matrix:
    try:
        earlier = msgspec.json.decode(file.read_bytes(), type=Matrix)
    except (OSError, msgspec.DecodeError) as error:
        raise BadUsage(f"expected what `lab mistakes --json` writes in {file}: {error}") from None
    if earlier.version != VERSION:
        raise BadUsage(
            f"expected version {VERSION} of what `lab mistakes --json` writes in {file}, got {earlier.version}"
        )
    return earlier


def _write(
    options: MistakesOptions, came: Matrix, kinds: dict[str, MistakeKind], there: dict[str, list[Mistake]]
) -> None:
    if options.json:
        options.json.write_bytes(msgspec.json.format(msgspec.json.encode(came), indent=2) + b"\n")
    if options.html:
        options.html.write_text(page(came))
    if options.markdown:
        words = [*map(shlex.quote, options.targets)]
        words += [f"--world {options.world}"] * (options.world not in (None, "sim")) + ["--sandbox"] * options.sandbox
        words += [f"--seeds {options.seeds}"] * bool(options.seeds) + [f"--repeat {options.repeat}"] * bool(
            options.repeat
        )
        words += ["--all-tests"] * options.all_tests + [f"--add {file.name}" for file in options.add]
        measured = {(each.lab, each.name) for each in came.mistakes}
        all_mistakes = {(lab, each.name) for lab, mistakes in there.items() for each in mistakes}
        all_kinds = kinds if all_mistakes <= measured else {}  # kinds that were not measured would seem to be missing
        options.markdown.write_text(document(options.course, came, all_kinds, " ".join(["lab mistakes", *words])))


# --- measuring -------------------------------------------------------------------------------------------------------


class Measurement:
    """Runs all jobs of one world in a pool of processes."""

    def __init__(
        self, course: Course, console: Terminal, world: World, subjects: list[MeasuredCase], workers: int | None
    ) -> None:
        self._course = course
        self._console = console
        self._world = world
        self._subjects = subjects
        self._workers = workers or max(1, int(cores() * (1 if world == "sim" else 2)))
        self._runs = 0
        self._began = time.monotonic()

    def run(self) -> None:
        """Run all jobs. Each result is stored in its `MeasuredCase` at once, in case the run is interrupted."""
        live = (
            Live(get_renderable=self._now, console=self._console, transient=True, refresh_per_second=4)
            if self._console.is_terminal
            else nullcontext()
        )
        with TemporaryDirectory(prefix="lab-mistakes-") as folder, live:
            try:
                self._do_all(Path(folder))
            finally:
                left = leftovers.sweep(Path(folder).name, Path(folder))
        if self._world != "sim":
            print(left.sentence())

    def _do_all(self, folder: Path) -> None:
        sandbox = (
            Sandbox.prepare(self._course, Limits(), folder, lends=tuple(self._course.known))
            if self._world == "sandbox"
            else None
        )
        with measuring.worker_pool(self._workers, folder, sandbox) as pool:
            self._work(pool)

    def _work(self, pool: ProcessPoolExecutor) -> None:
        pending: dict[Future[list[NoticeCount] | str], tuple[MeasuredCase, MeasuringJob]] = {}

        def submit(subject: MeasuredCase, jobs: list[MeasuringJob]) -> None:
            with held_back():  # `submit` starts the workers
                pending.update({pool.submit(measuring.do, job): (subject, job) for job in jobs})

        for subject in self._subjects:
            submit(subject, subject.begin())
        while pending:
            done, _ = wait(pending, timeout=0.5, return_when=FIRST_COMPLETED)
            for future in done:
                subject, job = pending.pop(future)
                try:
                    came = future.result()
                except BrokenExecutor:
                    raise RuntimeError("a process that measured has died: out of memory?") from None
                self._runs += sum(tally.runs for tally in came) if not isinstance(came, str) else 0
                submit(subject, subject.take(job, came))
                if not subject.waiting and not self._console.is_terminal:
                    self._line(subject)

    def _line(self, subject: MeasuredCase) -> None:
        tallies = subject.tallies.values()
        if subject.mistake is None:
            (tally,) = tallies
            if tally.caught:
                self._console.print(f"the reference failed {tally.test} with seed {tally.first}: {tally.said}")
            return
        caught = ", ".join(f"{tally.test} {tally.caught} of {tally.runs}" for tally in tallies if tally.caught)
        none = "not noticed" if any(tally.runs for tally in tallies) else "every run was inconclusive"
        self._console.print(
            f"{subject.lab} {subject.mistake.name}: {subject.error or caught or none}",
            soft_wrap=True,
            markup=False,
            highlight=False,
        )

    def _now(self) -> RenderableType:
        elapsed = time.monotonic() - self._began
        mistakes = [subject for subject in self._subjects if subject.mistake]
        reference = [subject for subject in self._subjects if not subject.mistake]
        over: Callable[[list[MeasuredCase]], int] = lambda these: sum(not subject.waiting for subject in these)  # noqa: E731
        uncaught = sum(
            not subject.waiting and not any(tally.caught for tally in subject.tallies.values()) for subject in mistakes
        )
        head = Text.assemble(
            (f"mistakes, {self._world} world", "bold"),
            f"  {over(mistakes)} of {len(mistakes)}, reference {over(reference)} of {len(reference)} tests",
            f"  {self._runs} runs, {self._runs / max(elapsed, 0.1):.0f} a second  {elapsed:.0f} s",
            (f"  {uncaught} not noticed", "red") if uncaught else "",
        )
        bar = Table.grid()  # without the table, no line break would follow the progress bar
        bar.add_row(ProgressBar(total=max(len(self._subjects), 1), completed=over(self._subjects), width=60))
        return Group(head, bar)
