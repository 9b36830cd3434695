"""The questions about whether the results of the tests are complete and fair. This module has no clock and no IO."""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from labs.grade.ledger.compute_grades import Ledger, is_refused_or_unchanged
from labs.grade.ledger.decisions import answer_for, option
from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import RETRY_OUTCOMES, Answer, Grade, Question, TestGrade, points, points_text
from labs.support import soft_limits
from labs.support.text import pluralize

_RESUME: Final = Answer("to test it", command="grade")
_WITH_RESULTS: Final = ("graded", "timed out")
"""The outcomes of work whose tests have run."""


class ClassResults:
    """The results of a whole class, with which those of each student are compared."""

    def __init__(self, ledger: Ledger, grades: Mapping[str, Grade]) -> None:
        tested = [grade for grade in grades.values() if grade.outcome in _WITH_RESULTS and not grade.dropped]
        teams = [members[0] for members in by_team(tested, lambda grade: grade)]
        self._versions = _usual_versions(teams)
        self._usual = frozenset(self._versions.items())
        self._best: dict[str, Grade] = {}
        """The grade with the most points from the tests, for each set of files."""
        for grade in sorted(tested, key=lambda grade: -points(grade.tests)):
            self._best.setdefault(_files(grade), grade)
        own_work = {grade.id for grade in teams if not is_refused_or_unchanged(ledger.students[grade.id])}
        self._has_no_points = len(own_work) > 1 and not any(points(grade.tests) for grade in teams)

    def about(self, grade: Grade) -> Iterator[Question]:
        """Yield the questions about the results of one student."""
        if grade.outcome in ("not tested", *RETRY_OUTCOMES):
            yield Question("not tested", _why_not_tested(grade), [_RESUME], grade.outcome)
        if grade.outcome not in _WITH_RESULTS:
            return
        questions = [*_about_verdicts(grade), *self._about_versions(grade)]
        yield from questions or self._about_points(grade)

    def _about_versions(self, grade: Grade) -> Iterator[Question]:
        unusual = grade.scaled.versions - self._usual
        differing = {test for test, _ in unusual if test in self._versions}
        if differing:
            other = [test for test in grade.tests if test.id in differing]
            kind = "hidden test" if all(test.hidden for test in other) else "test"
            text = (
                f"the rest of the class had another version of {pluralize(len(other), kind)}, "
                f'such as "{other[0].title}"'
            )
            answers = [
                Answer("to run today's version for all who had another one", "--only outdated"),
                answer_for(grade.id, "if the difference does not matter", "--accept results"),
            ]
            versions = [f"{test.version} {self._versions[test.id]}" for test in other]
            yield Question("other tests", text, answers, f"other tests {_checksum(versions)}")

    def _about_points(self, grade: Grade) -> Iterator[Question]:
        earned, best = points(grade.tests), self._best.get(_files(grade), grade)
        best_points = points(best.tests)
        if max(earned, points(grade.tests, grade.corrections)) < best_points:
            text = f"{best.id} got {points_text(best_points)} for the same files, and not {earned:g}"
            answer = answer_for(grade.id, "to grade both again", option("student", best.id))
            yield Question("same files", text, [answer], f"same files {best.id}")
        if self._has_no_points or not grade.max_points:
            text = "nobody has any points. Check that you have graded the right submissions and the right lab"
            yield Question("no points", text, [answer_for(grade.id, "if so", "--accept results")], "no points")


def _files(grade: Grade) -> str:
    return grade.tested_digest or grade.digest


def _usual_versions(grades: Iterable[Grade]) -> dict[str, str]:
    """Return the version of each test that most of these grades had. In a tie, it is the one that ran first."""
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    in_order = sorted(grades, key=lambda grade: grade.began)
    for versions, count in Counter(grade.scaled.versions for grade in in_order).items():
        for test, version in versions:
            counts[test][version] += count
    return {test: versions.most_common(1)[0][0] for test, versions in counts.items()}


def _why_not_tested(grade: Grade) -> str:
    if grade.outcome == "broken":
        return "the harness failed. Its error is among the remarks on the page of the class"
    if grade.outcome == "not tested":
        return "some tests are still to run"
    if grade.note.startswith(soft_limits.PREFIX):
        return grade.note.rstrip(".")  # it says what to do
    return f"{grade.note.rstrip('.')}. Install what is missing, or correct the submission"


def without_verdict(grade: Grade) -> list[TestGrade]:
    """Return the tests without a verdict. If the work lacks a whole suite, that is a verdict on its tests."""
    tests = grade.scaled.without_verdict
    if not tests or grade.outcome != "graded":
        return tests
    begun = {test.suite for test in grade.tests if test.ran}
    return [test for test in tests if test.suite in begun]


def _about_verdicts(grade: Grade) -> Iterator[Question]:
    tests = without_verdict(grade)
    accept = answer_for(grade.id, "to give no points for them", "--accept results")
    if unclear := [test for test in tests if test.ran]:
        why = "the harness failed" if grade.harness_failed else "they were inconclusive"
        text = f"some tests have no verdict, because {why}"
        answers = [Answer("to run them again", "--only inconclusive"), accept]
        yield Question("no verdict", text, answers, f"no verdict {_of_files(grade, unclear)}")
    if not_run := [test for test in tests if not test.ran]:
        text = f"{len(not_run)} of {pluralize(len(grade.tests), 'test')} did not run"
        if grade.outcome == "timed out":
            text += ", because the work reached the time limit, which --seconds raises"
        answers = [answer_for(grade.id, "to run the missing tests", "--only not-run"), accept]
        yield Question("no verdict", text, answers, f"not run {_of_files(grade, not_run)}")


def _of_files(grade: Grade, tests: Iterable[TestGrade]) -> str:
    """Return a checksum, so that an answer holds only for these tests, and until staff correct the files."""
    return _checksum([_files(grade), *(test.lasting_name for test in tests)])


def _checksum(words: Iterable[str]) -> str:
    return hashlib.sha256(" ".join(sorted(words)).encode()).hexdigest()[:12]
