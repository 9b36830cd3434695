"""Say what was graded, and with what. A student's page and the autograders show the same lines."""

from collections import Counter
from typing import Final

from labs.grade.ledger.grades import Grade, RunSetup
from labs.grade.ledger.journal import Journal
from labs.support.text import pluralize

NO_SANDBOX_ON_A_MAC: Final = (
    "A Mac has no sandbox. To try your own code there, leave out --sandbox and any --limits. "
    "If the test then passes, read in docs/students/hand-in.md what the sandbox forbids."
)
SEED_SEARCH_HINT: Final = (
    "To look for a failing seed in the simulation (it has no sandbox, so it is only for your own code)"
)


def lab_of(journal: Journal) -> str:
    """Return the names and titles of the graded labs, followed by the graded checkpoints."""
    course, header = journal.course, journal.header
    assert header, "a folder gets its scale before anything is graded"
    names = dict.fromkeys(test.lab for test in header.catalogue)
    parts = [f"{name} ({course.known[name].title})" if name in course.known else name for name in names]
    parts += [f"checkpoint {name}" for name in header.selection.targets if name in course.settings.checkpoints]
    return ", ".join(parts)


def facts(grade: Grade, lab: str) -> list[tuple[str, str]]:
    """Return the lines, each as a label and a text. `lab` comes from `lab_of`."""
    lines = [("Lab", lab)] if lab else []
    if not grade.digest:
        return lines
    files = grade.fingerprint or grade.digest[:12]
    lines.append(("Your work", f"files {files}. If you handed in an archive, compare this with what lab pack printed."))
    setups = [test.setup for test in grade.tests if test.setup]
    if edits := _edits(grade, setups):
        lines.append(("Edited", edits))
    if grade.version:
        lines.append(("Harness and tests", f"version {' and '.join(grade.version.split())}"))
    for machine, count in Counter(map(_machine, setups)).items():
        share = "" if count == len(grade.tests) else f" ({pluralize(count, 'test')})"
        lines.append(("Graded with", machine + share))
    return lines


def _machine(setup: RunSetup) -> str:
    return f"{setup.versions}, {'in' if setup.sandbox else 'without'} the sandbox"


def _edits(grade: Grade, setups: list[RunSetup]) -> str:
    """Say which tests ran on other files than those that were handed in, or return ""."""
    if not setups:
        return "" if grade.tested_digest in ("", grade.digest) else "The files were changed after you handed them in."
    edited = [setup for setup in setups if not grade.digest.startswith(setup.digest)]
    if not edited:
        return ""
    # Without the sandbox, a server can write into its own submission, for example a log.
    who = "Staff" if all(setup.sandbox for setup in setups) else "Staff, or your servers in an earlier run,"
    files = " and ".join(dict.fromkeys(setup.fingerprint for setup in edited))
    return f"{who} have edited the files that you handed in. {pluralize(len(edited), 'test')} ran on files {files}."
