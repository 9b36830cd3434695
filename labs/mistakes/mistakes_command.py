"""`lab mistakes`: measure each mistake, on all cores, and show which tests notice it."""

import sys
import time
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

from labs.catalogue.selection import select
from labs.course import Course
from labs.course.mistakes import Mistake, MistakeKind, load_all, load_kinds
from labs.machine.available_resources import cores
from labs.mistakes import confidence_bounds, detection_rates
from labs.mistakes.detection_matrix import FORMAT_VERSION, DetectionMatrix, matrix
from labs.mistakes.detection_rates import DetectionCount, MeasuredCase, MeasuringJob, World, expected_tests
from labs.mistakes.heatmap import page
from labs.mistakes.markdown_report import document
from labs.mistakes.matrix_table import tables
from labs.processes import leftovers
from labs.processes.shutdown_signals import defer_interrupt
from labs.sandbox.limits import Limits
from labs.sandbox.policy import Sandbox
from labs.screen.animation import animated
from labs.screen.display import Terminal
from labs.support import shell_words
from labs.support.exit_status import EXIT_FAILED, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, interruptible
from labs.support.paths import display_path

FALLBACK_WIDTH: Final = 120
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
    """The folder with the tables of mistakes. If it is None, each lab's own tables are used."""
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
        real_world: World = "sandbox" if self.sandbox else "process"
        if self.world == "both":
            return "sim", real_world
        if self.world == "process" or self.sandbox:
            return (real_world,)
        return ("sim",)


def run(options: MistakesOptions) -> int:
    """Measure the selected mistakes, show the results, and write the files. Return the exit status.

    Raises `BadUsage`.
    """
    _check_options(options)
    _check_outputs(options)
    course = options.course
    earlier = [_read(file) for file in options.add]
    all_mistakes = _tables(course, options.folder)
    kinds = load_kinds(course, options.folder)
    chosen = choose(options.course, all_mistakes, options.targets)
    console = Terminal(width=None if sys.stdout.isatty() else FALLBACK_WIDTH)
    cases: list[MeasuredCase] = []
    interrupted = False
    with interruptible():
        try:
            for world in options.worlds:
                cases_of_world = []
                for lab, mistakes in chosen.items():
                    cases_of_world += detection_rates.make_cases(
                        course, lab, mistakes, world, _runs(options, world), options.all_tests
                    )
                cases += cases_of_world
                Measurement(course, console, world, cases_of_world, options.workers).run()
        except KeyboardInterrupt:
            interrupted = True
    results = matrix(cases, kinds, interrupted, earlier)
    for table in tables(results):
        console.print(table)
    _write(options, results, kinds, all_mistakes)
    if interrupted:
        console.print(Text("interrupted: these are the results so far", "red"))
        return EXIT_INTERRUPTED
    return EXIT_PASSED if results.is_good else EXIT_FAILED


def _tables(course: Course, folder: Path | None) -> dict[str, list[Mistake]]:
    """Return the mistakes of each lab. Raises `BadUsage` if there are none."""
    if all_mistakes := load_all(course, folder):
        return all_mistakes
    lab = course.labs[0]
    where = f"{folder}/{lab.name}.py" if folder else f"a file in {display_path(lab.mistakes)}"
    raise BadUsage(f"found no tables of mistakes. Write MISTAKES = [Mistake(…), …] into {where}")


def choose(
    course: Course, all_mistakes: dict[str, list[Mistake]], targets: tuple[str, ...]
) -> dict[str, list[Mistake]]:
    """Select the mistakes that match the targets, by lab. Raises `BadUsage` if there is no mistake for a target."""
    unknown = [target for target in targets if not _meant(course, all_mistakes, target)]
    if unknown and unknown[0] in course.known:
        raise BadUsage(f"{unknown[0]} has no table of mistakes in {display_path(course.known[unknown[0]].mistakes)}")
    if unknown and "::" in unknown[0]:
        raise BadUsage(f"no table has a mistake that {unknown[0]} must notice")
    if unknown:
        raise BadUsage(f"expected a lab, a suite, a kind such as VS1, or words of a mistake's name, got {unknown[0]!r}")
    meant_ids = {id(mistake) for target in targets for mistake in _meant(course, all_mistakes, target)}
    chosen: dict[str, list[Mistake]] = {}
    for lab, mistakes in all_mistakes.items():
        for mistake in mistakes:
            if not targets or id(mistake) in meant_ids:
                chosen.setdefault(lab, []).append(mistake)
    return chosen


def _meant(course: Course, all_mistakes: dict[str, list[Mistake]], target: str) -> list[Mistake]:
    """Return the mistakes that a target names. The name of a lab includes its optional parts.

    If the target names tests, it means the mistakes that these tests must notice.
    """
    meant = []
    tests = select(course, [target]) if "::" in target or target.startswith("test_") else []
    for name, mistakes in all_mistakes.items():
        lab = course.known[name]
        main_lab = course.lab_of(lab.package) or lab
        is_whole_lab = target in (name, lab.package, main_lab.name)
        for mistake in mistakes:
            names = (mistake.suite, detection_rates.suite_of(course, name, mistake), mistake.student_bug)
            with suppress(ValueError):  # a mistake that names an unknown test is reported later, when it is measured
                if tests and any(each in tests for each in expected_tests(course, name, mistake)):
                    meant.append(mistake)
            if is_whole_lab or target in names or target in mistake.name:
                meant.append(mistake)
    return meant


def _runs(options: MistakesOptions, world: World) -> int:
    if world == "sim":
        return options.seeds or confidence_bounds.RECOMMENDED_SEEDS
    return options.repeat or 1


def _check_options(options: MistakesOptions) -> None:
    if options.sandbox and options.world == "sim":
        raise BadUsage("--sandbox is for real processes: leave --world sim out, or say --world both")
    if options.repeat is not None and options.worlds == ("sim",):
        raise BadUsage("expected --repeat with real processes: add --world process or --world both")
    if options.seeds is not None and "sim" not in options.worlds:
        raise BadUsage("expected --seeds with the simulation: say --world sim or --world both")


def _check_outputs(options: MistakesOptions) -> None:
    for file in (options.json, options.html, options.markdown):
        if file and not file.absolute().parent.is_dir():
            raise BadUsage(f"expected a folder to write {file} into, but there is no {file.absolute().parent}")


def _read(file: Path) -> DetectionMatrix:
    try:
        earlier = msgspec.json.decode(file.read_bytes(), type=DetectionMatrix)
    except (OSError, msgspec.DecodeError) as error:
        raise BadUsage(f"expected what `lab mistakes --json` writes in {file}: {error}") from None
    if earlier.version != FORMAT_VERSION:
        raise BadUsage(
            f"expected version {FORMAT_VERSION} of what `lab mistakes --json` writes in {file}, got {earlier.version}"
        )
    return earlier


def _write(
    options: MistakesOptions,
    results: DetectionMatrix,
    kinds: dict[str, MistakeKind],
    all_mistakes: dict[str, list[Mistake]],
) -> None:
    if options.json:
        options.json.write_bytes(msgspec.json.format(msgspec.json.encode(results), indent=2) + b"\n")
    if options.html:
        options.html.write_text(page(results))
    if options.markdown:
        measured = {(mistake.lab, mistake.name) for mistake in results.mistakes}
        known = {(lab, mistake.name) for lab, mistakes in all_mistakes.items() for mistake in mistakes}
        # The page lists the kinds that have no mistake. That list is only right if all mistakes were measured.
        all_kinds = kinds if known <= measured else {}
        options.markdown.write_text(document(options.course, results, all_kinds, _command(options)))


def _command(options: MistakesOptions) -> str:
    """Return the command that the Markdown page names as its source."""
    words = ["lab mistakes"] + [shell_words.quote(target) for target in options.targets]
    if options.world not in (None, "sim"):
        words.append(f"--world {options.world}")
    if options.sandbox:
        words.append("--sandbox")
    if options.seeds:
        words.append(f"--seeds {options.seeds}")
    if options.repeat:
        words.append(f"--repeat {options.repeat}")
    if options.all_tests:
        words.append("--all-tests")
    words += [f"--add {shell_words.quote(file.name)}" for file in options.add]
    return " ".join(words)


# --- measuring -------------------------------------------------------------------------------------------------------


class Measurement:
    """Runs all jobs of one world in a pool of processes."""

    def __init__(
        self, course: Course, console: Terminal, world: World, cases: list[MeasuredCase], workers: int | None
    ) -> None:
        self._course = course
        self._console = console
        self._world = world
        self._cases = cases
        workers_per_core = 1 if world == "sim" else 2  # tests in real processes mostly wait
        self._workers = workers or max(1, int(cores() * workers_per_core))
        self._runs = 0
        self._began = time.monotonic()

    def run(self) -> None:
        """Run all jobs. Each result is stored in its `MeasuredCase` at once, in case the run is interrupted."""
        live = (
            animated(Live(get_renderable=self._live_view, console=self._console, transient=True, refresh_per_second=4))
            if self._console.is_terminal
            else nullcontext()
        )
        with TemporaryDirectory(prefix="lab-mistakes-") as folder, live:
            try:
                self._do_all(Path(folder))
            finally:
                left = leftovers.kill_leftovers(Path(folder).name, Path(folder))
        if self._world != "sim":
            print(left.sentence())

    def _do_all(self, folder: Path) -> None:
        sandbox = None
        if self._world == "sandbox":
            sandbox = Sandbox.prepare(self._course, Limits(), folder, lends=tuple(self._course.known))
        with detection_rates.worker_pool(self._workers, folder, sandbox) as pool:
            self._work(pool)

    def _work(self, pool: ProcessPoolExecutor) -> None:
        pending: dict[Future[list[DetectionCount] | str], tuple[MeasuredCase, MeasuringJob]] = {}

        def submit(case: MeasuredCase, jobs: list[MeasuringJob]) -> None:
            with defer_interrupt():  # hold back Ctrl-C, because `pool.submit` starts the workers
                pending.update({pool.submit(detection_rates.run_job, job): (case, job) for job in jobs})

        for case in self._cases:
            submit(case, case.begin())
        while pending:
            done, _ = wait(pending, timeout=0.5, return_when=FIRST_COMPLETED)
            for future in done:
                case, job = pending.pop(future)
                try:
                    result = future.result()
                except BrokenExecutor:
                    raise RuntimeError("a worker process has died: out of memory?") from None
                if not isinstance(result, str):  # a string is an error
                    self._runs += sum(tally.runs for tally in result)
                submit(case, case.take(job, result))
                if not case.waiting and not self._console.is_terminal:
                    self._print_line(case)

    def _print_line(self, case: MeasuredCase) -> None:
        tallies = case.tallies.values()
        if case.mistake is None:
            (tally,) = tallies
            if tally.caught:
                self._console.print(f"the reference failed {tally.test} with seed {tally.first}: {tally.message}")
            return
        caught = ", ".join(f"{tally.test} {tally.caught} of {tally.runs}" for tally in tallies if tally.caught)
        if case.error:
            outcome = case.error
        elif caught:
            outcome = caught
        elif any(tally.runs for tally in tallies):
            outcome = "not noticed"
        else:
            outcome = "every run was inconclusive"
        self._console.print(f"{case.lab} {case.mistake.name}: {outcome}", soft_wrap=True, markup=False, highlight=False)

    def _live_view(self) -> RenderableType:
        elapsed = time.monotonic() - self._began
        mistakes = [case for case in self._cases if case.mistake]
        reference = [case for case in self._cases if not case.mistake]
        finished_mistakes = [case for case in mistakes if not case.waiting]
        finished_tests = [case for case in reference if not case.waiting]
        uncaught = sum(not _was_noticed(case) for case in finished_mistakes)
        head = Text.assemble(
            (f"mistakes, {self._world} world", "bold"),
            f"  {len(finished_mistakes)} of {len(mistakes)}, reference {len(finished_tests)} of {len(reference)} tests",
            f"  {self._runs} runs, {self._runs / max(elapsed, 0.1):.0f} a second  {elapsed:.0f} s",
            (f"  {uncaught} not noticed", "red") if uncaught else "",
        )
        bar = Table.grid()  # without the table, no line break would follow the progress bar
        finished = len(finished_mistakes) + len(finished_tests)
        bar.add_row(ProgressBar(total=max(len(self._cases), 1), completed=finished, width=60))
        return Group(head, bar)


def _was_noticed(case: MeasuredCase) -> bool:
    return any(tally.caught for tally in case.tallies.values())
