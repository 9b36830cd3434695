"""Run all checks of an unpacked archive, and say what they have covered."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.course import Course
from labs.course.given_files import GivenFiles
from labs.course.manifest import Suite
from labs.course.submission import SubmissionCommand, code_folder, commands
from labs.go import installation
from labs.presubmit import (
    CheckFailed,
    Discrepancy,
    go_sandbox_lint,
    grader_libraries,
    local_vs_grader,
    mentioned_files,
    python_sandbox_lint,
    ruff_check,
    trial_import,
)
from labs.presubmit.import_graph import used_modules
from labs.presubmit.worker_protocol import ImportReport
from labs.starter import official_files
from labs.support import paths


def check(course: Course, suites: Sequence[Suite], original: Path, unpacked: Path) -> list[Discrepancy]:
    """Return the problems that the `unpacked` archive of a student's `original` folder would have in grading."""
    package = suites[0].package
    command = commands(course, original).get(package)
    seconds = local_vs_grader.PROGRAM_TEST_TIMEOUT if command else local_vs_grader.PYTHON_TEST_TIMEOUT
    print("Rehearsing the grading", flush=True)
    with TemporaryDirectory() as scratch, ThreadPoolExecutor(1) as thread:
        official = official_files.pristine_folder(paths.packages_folder(), Path(scratch))
        modules = grader_libraries.grader_modules(course, package, official)
        reading = thread.submit(check_code, course, package, command, unpacked, official, modules)
        try:
            rehearsal = local_vs_grader.rehearse(
                course, suites, original, unpacked, official, modules, seconds, _own_go(command)
            )
        except CheckFailed as error:
            print(f"Not checked: whether your servers start in grading. This machine could not try it: {error}")
            return reading.result()
    for line in _coverage(rehearsal, is_python=command is None):
        print(line)
    if not command and not paths.is_handout():  # a handout has only the solutions that its course provides
        for borrowed in course.borrows(package):
            if not (unpacked / borrowed).is_dir():
                print(
                    f"Not checked: whether the grader provides {borrowed}. Your archive lacks it, and relies on ours."
                )
    # A failed import is usually known by now, unless the code uses `importlib`, or is started by a command.
    return _merged(reading.result(), rehearsal.differences) or rehearsal.failed_imports[:1]


def _merged(first: list[Discrepancy], others: Iterable[Discrepancy]) -> list[Discrepancy]:
    """Add those of the `others` whose line has no warning yet."""
    found = list(dict.fromkeys(first))
    for each in others:
        if not each.place or all(each.place != known.place for known in found):
            found.append(each)
    return found


def _own_go(command: SubmissionCommand | None) -> dict[str, str]:
    """Return the variables that make the student's Go the default. The sandbox would not find it by itself."""
    if command is None or command.build[:1] != ("go",):
        return {}
    return installation.find(command.go_chosen_in(is_trusted=True)).environment()


def check_code(
    course: Course,
    package: str,
    command: SubmissionCommand | None,
    unpacked: Path,
    official: Path,
    modules: Collection[str],
) -> list[Discrepancy]:
    """Return the problems that show without a test: in the source, or when it is imported."""
    code = code_folder(course, unpacked, package) or unpacked
    found = list(mentioned_files.case_mismatches(code))
    imports = ImportReport()
    if command is None:
        found += python_sandbox_lint.differences(code, package, modules)
        with _if_possible("whether the grader can import your code"):
            imports = trial_import.run(course, package, code, official, modules)
        with _if_possible("whether all names are defined"):
            found = _merged(found, ruff_check.problems(code, _imported_files(code, package, imports), imports.names))
    elif command.kit:
        found += go_sandbox_lint.differences(code, installation.find(command.go_chosen_in(is_trusted=True)))
    if givens := [course.given[name] for name in (package, *course.borrows(package)) if name in course.given]:
        found = [each for each in found if not _is_fixed(Path(each.place.rpartition(":")[0]), givens)]
    # An import can fail in a given file, too: for example, if the student has renamed a class that this file needs.
    failing = {error.place for error in imports.errors}
    return sorted(_merged(found, imports.errors), key=lambda each: each.place not in failing)  # the cause comes first


def _is_fixed(file: Path, givens: Sequence[GivenFiles]) -> bool:
    """Whether a file comes from the staff's skeletons, and students may not change it."""
    return any(file in given.files for given in givens) and not any(given.is_editable(file) for given in givens)


@contextmanager
def _if_possible(subject: str) -> Iterator[None]:
    try:
        yield
    except CheckFailed as error:
        print(f"Not checked: {subject}. This machine could not try it: {error}")


def _imported_files(code: Path, package: str, imports: ImportReport) -> set[str]:
    """Return the files that servers import. If the trial has not reached them all, follow the source's imports."""
    if imports.names and not imports.errors:
        return set(imports.names)
    return {str(module.file.relative_to(code)) for module in used_modules(code, package)}


def _coverage(rehearsal: local_vs_grader.RehearsalResult, is_python: bool) -> Iterator[str]:
    if rehearsal.roles:
        where = "in the sandbox" if rehearsal.has_sandbox else "from the archive"
        yield f"Started {where}: {', '.join(sorted(rehearsal.roles))}"
    if rehearsal.hanging:
        yield f"Not checked, because they did not begin to serve in time: {', '.join(sorted(rehearsal.hanging))}"
    if rehearsal.failing and not rehearsal.differences:
        suites = ", ".join(dict.fromkeys(test.partition("::")[0] for test in rehearsal.failing))
        yield f"Checked only up to a failure that {paths.command()} test can show you: {suites}"
    if not rehearsal.has_sandbox:
        rules = "system calls" if is_python else "files, processes and system calls"
        yield f"Not checked, because the sandbox does not work here: its limits, and its rules for {rules}."
