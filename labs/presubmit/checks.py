"""Run all checks of an unpacked archive, and say what they have covered."""

from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from labs.course import Course
from labs.course.manifest import Suite
from labs.course.submission import SubmissionCommand, code_folder, commands
from labs.go import installation
from labs.presubmit import (
    Discrepancy,
    go_sandbox_lint,
    grader_libraries,
    local_vs_grader,
    mentioned_files,
    python_sandbox_lint,
)
from labs.starter import official_files
from labs.support import paths


def check(course: Course, suites: Sequence[Suite], original: Path, unpacked: Path) -> list[Discrepancy]:
    """Return the differences between a student's `original` folder and its `unpacked` archive in grading."""
    package = suites[0].package
    command = commands(course, original).get(package)
    seconds = local_vs_grader.PROGRAM_TEST_TIMEOUT if command else local_vs_grader.PYTHON_TEST_TIMEOUT
    print("Rehearsing the grading", flush=True)
    with TemporaryDirectory() as scratch, ThreadPoolExecutor(1) as thread:
        harness = official_files.pristine_folder(paths.packages_folder(), Path(scratch))
        modules = grader_libraries.grader_modules(course, package, harness)
        reading = thread.submit(_in_source, course, package, command, unpacked, modules)
        try:
            rehearsal = local_vs_grader.rehearse(
                course, suites, original, unpacked, harness, modules, seconds, _own_go(command)
            )
        except local_vs_grader.RehearsalFailed as error:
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
    found = reading.result()
    places = {difference.place for difference in found} - {""}
    return found + [difference for difference in rehearsal.differences if difference.place not in places]


def _own_go(command: SubmissionCommand | None) -> dict[str, str]:
    """Return the variables that make the student's Go the default. The sandbox would not find it by itself."""
    if command is None or command.build[:1] != ("go",):
        return {}
    return installation.find(command.go_chosen_in(is_trusted=True)).environment()


def _in_source(
    course: Course, package: str, command: SubmissionCommand | None, unpacked: Path, modules: Collection[str]
) -> list[Discrepancy]:
    """Return the differences that the source shows. Skip the files that students may not change."""
    code = code_folder(course, unpacked, package) or unpacked
    found = list(mentioned_files.case_mismatches(code))
    if command is None:
        found += python_sandbox_lint.differences(code, package, modules)
    elif command.kit:
        found += go_sandbox_lint.differences(code, installation.find(command.go_chosen_in(is_trusted=True)))
    if given := course.given.get(package):
        found = [each for each in found if given.is_editable(Path(each.place.rpartition(":")[0]))]
    return list(dict.fromkeys(found))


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
