"""The command `lab handout`."""

from pathlib import Path
from typing import Any

import msgspec

from labs.course import Course
from labs.course.manifest import MANIFEST_FILE
from labs.handout import autograders, given_solutions, saved_options
from labs.handout.publishing import check_folder, work_in
from labs.handout.saved_options import HandoutOptions
from labs.handout.stray_solutions import StraySolutions, unlisted_files
from labs.handout.student_repository import given_code, handout
from labs.starter import Language, default_language
from labs.support import shell_words
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_PASSED, BadUsage
from labs.update import git
from labs.update.install import print_names
from labs.update.release import version_of
from labs.update.update_command import warn_of_outdated_assignments


def for_gradescope(course: Course, folder: Path, hidden: Path | None, typed: dict[str, Any]) -> int:
    """Make an autograder with the `typed` options. Raises `BadUsage`."""
    options = HandoutOptions().changed_by(typed)
    if options.github:
        raise BadUsage("choose either --gradescope, which is for staff, or --github, which is for students")
    if options.compiled:
        raise BadUsage("--compiled is for a --reference in a repository for students")
    language = _language(course, folder, options)
    file = autograders.gradescope(course, folder, options.lab, options.seconds, options.reference, language, hidden)
    print(f"Solutions in this autograder: {', '.join(_named_solutions(course, options))}")
    print(f"{file} is ready for Gradescope")
    return EXIT_PASSED


def for_students(course: Course, folder: Path, typed: dict[str, Any], names_course: bool) -> int:
    """Make or update a repository, with its saved options and the `typed` ones. Raises `BadUsage`."""
    check_folder(folder)
    course, saved = saved_options.choose_course(course, saved_options.read(folder), folder, names_course)
    options = saved.changed_by(typed)
    language = _language(course, folder, options)
    if options.compiled and not options.reference:
        raise BadUsage("--compiled is for a --reference in a repository for students")
    workflow = ""
    if options.github:
        workflow = autograders.github(course, options.lab, options.seconds, options.reference, language)
    elif options.lab or options.seconds:
        raise BadUsage("--lab and --seconds need --gradescope or --github")
    record = msgspec.to_builtins(options)
    labs_before = _labs_in(folder)
    changes = handout(course, folder, options.reference, options.compiled, workflow, language, record)
    changes.show()
    if changes.committed:
        print("Committed code in mine/ stays, so that git pull cannot harm work. See docs/staff/hand-out.md.")
    if dropped := sorted(labs_before - _labs_in(folder)):
        print(f"Students can no longer test {', '.join(dropped)}. To keep a lab, name it under `labs` in course.toml.")
    warn_of_outdated_assignments(folder)
    for line in given_code(course):
        print(line if language == "python" else f"{line} (for students who choose Python)")
    if record:
        print(f"This handout keeps these options: {options.as_typed(folder)}")
    return _report_readiness(course, folder, options)


def _labs_in(folder: Path) -> set[str]:
    return {file.parent.name for file in folder.glob(f"tests/graded/*/{MANIFEST_FILE}")}


def _language(course: Course, folder: Path, options: HandoutOptions) -> Language:
    language = options.language or default_language(course, folder / "mine")
    if options.reference and language == "go":
        raise BadUsage("the reference solutions are in Python, so a lab in Go cannot build on them")
    return language


def _report_readiness(course: Course, folder: Path, options: HandoutOptions) -> int:
    """Name all solutions that students would get. The folder is ready only if staff have asked for each of them."""
    strays = StraySolutions(course, folder, options.reference, options.compiled)
    work, in_folder, in_history = work_in(folder), strays.in_folder(), strays.in_history()
    print_names("not from lab handout", unlisted_files(folder))
    for part in given_solutions.missing_for(course, course.labs, options.reference):
        print(f"The solution of {part.name} is left out. If students need it, add --reference {part.name}")
    solutions = [*_named_solutions(course, options), *in_folder]
    solutions += [f"parts of {name} (in your skeleton)" for name in strays.in_release()]
    solutions += [f"{name} (in git's history)" for name in in_history if name not in in_folder]
    print(f"Solutions in this handout: {', '.join(solutions)}")
    if work or in_folder:
        print_names("differs from the skeleton", work)
        print_names("belongs to a solution", list(in_folder.values()))
        print(f"Students would get this work. Unless they should, move it out of {folder}, and run this command again.")
    if in_history:
        _explain_history(course, folder, in_history)
    if is_shallow := git.is_shallow(folder):
        fetch = shell_words.join(["git", "-C", str(folder), "fetch", "--unshallow"])
        print(f"This clone lacks older commits, which may have solutions. Run this, and then lab handout: {fetch}")
    if work or in_folder or in_history or is_shallow:
        return EXIT_INCONCLUSIVE
    print(f"{folder} is ready for students, with version {version_of(folder)}. Start with {folder / 'README.md'}")
    return EXIT_PASSED


def _named_solutions(course: Course, options: HandoutOptions) -> list[str]:
    tutorials = [f"{lab.name} (a tutorial)" for lab in course.labs if lab.tutorial]
    return [*tutorials, *given_solutions.in_handout(course, options.reference)]


def _explain_history(course: Course, folder: Path, solutions: dict[str, str]) -> None:
    print_names("in git's history", list(solutions.values()))
    print(
        "Every clone has the whole history, so students can read these files. If they have not got it yet, start a new "
        f"repository: move {folder / '.git'} away, run {shell_words.join(['git', 'init', str(folder)])}, and push to a "
        "new address."
    )
    if any(name in course.known for name in solutions):
        print("If you meant to give out a solution, name it with --reference.")
