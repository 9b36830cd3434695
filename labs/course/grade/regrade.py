"""`lab regrade`: grade submissions again, and show the difference to the old grades."""

import math
import re
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import msgspec
from rich.console import Console
from rich.table import Table
from rich.text import Text

from labs.course.grade import roster, scale
from labs.course.grade.grader import WIDTH, Grader, GradingResources
from labs.course.grade.grades import Correction, Grade, TestGrade, corrected, reweighted
from labs.course.grade.intake import StudentEntry
from labs.course.grade.journal import FILE, Graded, Journal, JournalHeader, Rescaled, locked, now, resume_course
from labs.course.grade.result_files import ROSTER, SUBMISSIONS
from labs.course.grade.submissions import Submission, files_of
from labs.runner.suites_run import catalogue
from labs.starter import unpacking
from labs.support.suites import locate
from labs.support.text import printable
from labs.support.usage import INTERRUPTED, PASSED, BadUsage

NOT_LOADED: Final = re.compile(r"\w+ cannot be imported:|importing \w+ (ended the process|starts a thread)")
"""The messages of `labs/processes` for a package that does not load. Stored grades only have these texts."""


@dataclass(frozen=True, slots=True)
class RegradeOptions:
    """The options of `lab regrade`."""

    out: Path
    plan: GradingResources
    students: tuple[str, ...] = ()
    keyword: str | None = None
    only: tuple[str, ...] = ()
    """The kinds of tests to run again: failed, inconclusive, not-run. If it is empty, all tests run again."""
    best: bool = False
    dry_run: bool = False
    add: float | None = None
    """Add these points by hand, instead of running tests."""
    reason: str | None = None
    points: bool = False
    """Give the stored results today's points, instead of running tests."""


class Regrader(Grader):
    """A grader that replaces no grade if submissions have stopped loading, because the students did not cause that."""

    def _save(self) -> None:
        errors = {name: why for name, new in self.done.items() if (why := _load_error(self._journal.grades[name], new))}
        self._dry_run |= bool(errors)  # so the next regrade does not take over these results
        super()._save()
        if errors:
            first = min(errors)
            raise BadUsage(
                printable(
                    "no grade has changed, because these submissions loaded before and no longer do: "
                    f"{', '.join(sorted(errors))}\n\n{first}: {errors[first].strip()}\n\n"
                    "Install what is missing, or use the release that graded them. You can also correct their files "
                    f"in {self._out / SUBMISSIONS}, or choose the other students with --student."
                )
            )


def _load_error(old: Grade, new: Grade) -> str:
    """Return why a submission, or one of its labs, no longer loads. Return "" if it loads, or never did."""
    loaded = {test.id for test in old.tests if test.ran and not _import_error(test)}
    if loaded and new.outcome == "refused":
        return new.note
    return next(filter(None, (_import_error(test) for test in new.tests if test.id in loaded)), "")


def _import_error(test: TestGrade) -> str:
    """Return why the test could not import the submission, or "". In the sandbox, the error is in a server's log."""
    return next(filter(NOT_LOADED.search, (test.message, *test.logs.values())), "")


def regrade(again: RegradeOptions) -> int:
    """Grade the selected tests again, and show the old and new points. Return the exit status. Raises `BadUsage`."""
    if not (again.out / FILE).is_file():
        raise BadUsage(f"expected the output folder of a lab grade, but {again.out} is none")
    with locked(again.out):
        resume_course(again.out)
        journal = Journal(again.out)
        if journal.opened is None:
            raise BadUsage(f"nothing has been graded in {again.out} yet: use lab grade")
        old = dict(journal.grades)
        again = replace(again, students=_ids(again.students, old, again.out))
        if again.points:
            return _reweight(journal, journal.opened, again)
        if again.add is not None or again.reason is not None:
            _correct(journal, again)
            status = Grader(again.out, journal, journal.opened, again.plan).run([], len(old))
            _show_difference(old, journal.grades, again.students, "These have changed")
            return status
        return _run_again(journal, journal.opened, again)


def _reweight(journal: Journal, opened: JournalHeader, again: RegradeOptions) -> int:
    """Bring the whole class to today's points, and drop the tests that are left out today."""
    if again != RegradeOptions(again.out, again.plan, dry_run=again.dry_run, points=True):
        raise BadUsage("--points is for the whole class and all tests. Use it alone, or with --dry-run")
    header, old, status = scale.today(opened), dict(journal.grades), PASSED
    if added := set(header.settings.tests) - set(opened.settings.tests):
        raise BadUsage(f"there are no results for new tests, such as {min(added)}. Leave out --points to run them")
    if not scale.differ(opened, header):
        print(f"The points have not changed: {scale.described(opened)}")
        return PASSED
    new = {
        name: msgspec.structs.replace(reweighted(grade, header.catalogue, opened.settings.policy), before=grade.points)
        for name, grade in old.items()
    }
    if not again.dry_run:
        journal.add(Rescaled(header, list(new.values())))
        status = Grader(again.out, journal, header, again.plan).run([], len(old))
    _show_difference(old, new, list(old), "These would change" if again.dry_run else "These have changed")
    print(f"Today's scale has {scale.described(header)} (before: {scale.described(opened)})")
    return status


def _run_again(journal: Journal, opened: JournalHeader, again: RegradeOptions) -> int:
    """Run the chosen tests. Only a regrade of all tests and students may change the scale of the folder."""
    old = dict(journal.grades)
    is_full = not (again.students or again.only) and again.keyword is None
    header = today if is_full and scale.differ(opened, today := scale.today(opened)) else opened
    if header is opened:
        for test in sorted(journal.removed):
            print(f"{test} no longer exists, so its old results stay")
        wanted = _chosen(journal, replace(again, students=_with_partners(again.students, old)))
    else:
        wanted = {name: set(header.settings.tests) for name, grade in old.items() if grade.digest}
    gone = _with_partners(
        [name for name, tests in wanted.items() if tests and not _is_there(old[name], again.out)], old
    )
    if gone and set(header.settings.tests) - set(opened.settings.tests):
        raise BadUsage(f"the new tests cannot run without the files of {', '.join(gone)}. Run lab grade again first")
    todo = [name for name, tests in wanted.items() if tests and name not in gone]
    if not todo and header is opened:
        print("nothing to grade again")
        return PASSED
    there = [_as_it_is(old[name], again.out) for name in todo]
    _check_copies(there, old, again.out)
    grader = Regrader(again.out, journal, header, again.plan, wanted=wanted, best=again.best, dry_run=again.dry_run)
    status = grader.run(there, len(old) - len(todo))
    if status == INTERRUPTED:
        return status
    _show_difference(old, grader.done, todo, "These would change" if again.dry_run else "These have changed")
    if header is not opened:
        print(
            f"The whole class {'would get' if again.dry_run else 'now has'} today's tests and points: "
            f"{scale.described(header)} (before: {scale.described(opened)})"
        )
    elif not is_full:
        with suppress(BadUsage):  # for example, hidden tests that were not chosen are gone
            if scale.differ(opened, scale.today(opened)):
                print(scale.kept(opened, again.out))
    return status


def _with_partners(students: Sequence[str], grades: dict[str, Grade]) -> tuple[str, ...]:
    """Return these students and the other members of their teams."""
    teams = {(grades[name].team, grades[name].digest) for name in students if grades[name].team}
    return tuple(name for name, grade in grades.items() if name in students or (grade.team, grade.digest) in teams)


def _check_copies(there: list[Submission], old: dict[str, Grade], out: Path) -> None:
    """Raise `BadUsage` if staff have corrected the files of only some members of a team."""
    firsts: dict[tuple[str, str], Submission] = {}
    for each in there:
        first = firsts.setdefault((each.entry.team, old[each.entry.id].digest), each)
        if each.entry.team and first.digest != each.digest:
            folders = " and ".join(str(files_of(member.entry, out)) for member in (first, each))
            raise BadUsage(f"{folders} belong to one team, but differ. Make the same correction in both")


def _ids(students: Iterable[str], grades: dict[str, Grade], out: Path) -> tuple[str, ...]:
    """Return the ids of these students, who may be named by anything in the class list. Raises `BadUsage`."""
    names = {name: {name, grade.name} for name, grade in sorted(grades.items())}
    listed: set[str] = set()
    if (out / ROSTER).is_file():
        table = roster.read(out / ROSTER)
        for row, name in table.students([name] for name in grades):
            listed.add(name)
            names.get(name, set()).update(filter(None, (table.cell(row, column) for column in roster.IDS)))
    found: list[str] = []
    for student in students:
        called = [name for name in names if student.casefold() in map(str.casefold, names[name])]
        called = [name for name in called if name in listed] or called  # others can choose any name for their folder
        called = [student] if student in called else called
        if len(called) != 1:
            problem = f"several students are called {student!r}" if called else f"{out} has no grade of {student!r}"
            raise BadUsage(f"{problem}. Choose one of {', '.join(_named(grades[name]) for name in called or names)}")
        found += called
    return tuple(dict.fromkeys(found))


def _named(grade: Grade) -> str:
    """Return the id of a student, and the name if it is known."""
    return grade.id if grade.name == grade.id else f"{grade.id} ({grade.name})"


def _correct(journal: Journal, again: RegradeOptions) -> None:
    """Add a correction by hand to the grades of these students. It replaces an earlier one with the same reason."""
    if again.add is None or not again.reason or not again.students:
        raise BadUsage("a correction by hand needs all of --student ID, --add POINTS and --reason TEXT")
    if not math.isfinite(again.add):
        raise BadUsage(f"--add needs a number of points, got {again.add}")
    if again.keyword is not None or again.only or again.dry_run:
        raise BadUsage("--add runs no tests: correct the grade first, and then use lab regrade again")
    if partners := [name for name in _with_partners(again.students, journal.grades) if name not in again.students]:
        print(
            printable(f"The rest of the team is not corrected. For that, add --student {' --student '.join(partners)}")
        )
    for name in again.students:
        grade = journal.grades[name]
        by_reason = {each.reason: each for each in grade.corrections}
        by_reason[again.reason] = Correction(again.add, again.reason)
        corrections = [each for each in by_reason.values() if each.points]
        if corrections != grade.corrections:
            journal.add(Graded(msgspec.structs.replace(corrected(grade, corrections), before=grade.points), now()))


def _is_there(old: Grade, out: Path) -> bool:
    """Whether the files of a submission still exist. If not, tell the user. The submission then keeps its grade."""
    folder = files_of(old, out)
    if not folder.is_dir():
        print(f"{old.id} is left out, since {folder} is gone: lab grade copies the submission again")
    return folder.is_dir()


def _as_it_is(old: Grade, out: Path) -> Submission:
    """Return a submission with the current hash of its files, because staff may have corrected them by hand."""
    entry = StudentEntry(
        old.id, old.name, Path(old.source), late=old.late, team=old.team, remark=old.remark, unmatched=old.unmatched
    )
    return Submission(entry, unpacking.digest(files_of(old, out)))


def _chosen(journal: Journal, again: RegradeOptions) -> dict[str, set[str]]:
    """Return the tests to run again, for each submission."""
    assert journal.opened
    meant = {test.test for test in journal.opened.catalogue} - journal.removed
    if again.keyword is not None:
        files = dict.fromkeys(str(locate(test.partition("::")[0])) for test in sorted(meant))
        meant &= {test.test for test in catalogue(tuple(files), again.keyword)}
        if not meant:
            raise BadUsage(f"no test that was graded matches -k {again.keyword!r}")
    return {
        name: {test.id for test in grade.tests if test.id in meant and _is_meant(test, again.only)}
        for name, grade in journal.grades.items()
        if (not again.students or name in again.students) and grade.digest
    }


def _is_meant(test: TestGrade, only: tuple[str, ...]) -> bool:
    kinds = {"failed": test.status in ("failed", "error"), "inconclusive": test.status == "inconclusive"}
    return not only or any({**kinds, "not-run": not test.ran}[each] for each in only)


def _show_difference(old: dict[str, Grade], new: dict[str, Grade], names: Sequence[str], title: str) -> None:
    table = Table("Submission", title=title, title_justify="left", title_style="bold")
    for head in ("Before", "Now", "Difference"):
        table.add_column(head, justify="right")
    table.add_column("What changed")
    for name in names:
        before, after = old[name], new[name]
        had = {test.id: test.status for test in before.tests}
        changes = [
            f"{test.title}: {had.get(test.id, 'new')} → {test.status}"
            for test in after.tests
            if test.status != had.get(test.id, "passed")
        ]
        changes += [str(each) for each in after.corrections if each not in before.corrections]
        difference = after.points - before.points
        colour = "green" if difference > 0 else "red" if difference < 0 else "dim"
        told = Text(f"{difference:+g}" if difference else "same", colour)
        if difference and after.points > after.max_points:
            changes.append(f"more than the maximum of {after.max_points} points")
        if difference or changes:
            table.add_row(
                Text(_named(after)), f"{before.points:g}", f"{after.points:g}", told, Text("\n".join(changes))
            )
    console = Console(width=None if sys.stdout.isatty() else WIDTH)
    if table.row_count:
        console.print(table)
    if table.row_count < len(names):
        console.print(f"{len(names) - table.row_count} of {len(names)} keep their grade", highlight=False)
