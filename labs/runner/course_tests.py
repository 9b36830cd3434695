"""Apply `course.toml` to the graded tests: which are left out, their points, and checkpoints (docs/staff/course.md)."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import cache
from itertools import accumulate, groupby, pairwise
from typing import Final

from labs.cluster.grading import GradingInfo
from labs.course import RULE, Course, CourseSettings
from labs.course.manifest import MANIFEST, Lab, suggestion
from labs.runner.graded_item import GradedItem
from labs.runner.names import named
from labs.scoring.results import Attempt, rounded
from labs.support.usage import BadUsage

WHOLE_FROM: Final = 50
"""If a lab has at least this total, its suites get whole numbers. With less, rounding would change their weight."""


class CourseTests:
    """The settings of a course, with tests in place of their names. Raises `BadUsage` if a name means no test."""

    def __init__(self, chosen: Course) -> None:
        self._course = chosen
        settings = chosen.settings
        self._left_out: set[str] = set()
        self._points: dict[str, float] = {}
        self._apply(_for_labs_of(chosen))
        self._apply(settings)
        self.checkpoints = {
            checkpoint: [item for name in names for item in self._kept(name)]
            for checkpoint, names in settings.checkpoints.items()
        }

    def _apply(self, settings: CourseSettings) -> None:
        """Leave out tests, and then share the points in proportion to those that the tests have had until now."""
        self._left_out |= {item.id for name in settings.leave_out for item in self._named(name)}
        needing = (item for name in settings.without_rules for item in self._needing(name))
        self._left_out |= {item.id for item in needing if not self._stays(item)}
        points: dict[str, float] = {}
        for name in sorted(settings.points, key=lambda name: len(self._kept(name))):
            self._share(name, settings.points[name], points)
        self._points |= points

    @property
    def leaves_out_tests(self) -> bool:
        """Whether the course leaves out any test."""
        return bool(self._left_out)

    def is_left_out(self, item: GradedItem) -> bool:
        """Whether the course does not use this test."""
        return item.id in self._left_out

    def grade(self, item: GradedItem) -> GradingInfo:
        """Return a test's points and essential mark in this course."""
        essential = item.grade.essential and self._course.settings.essential
        return replace(item.grade, points=self._points.get(item.id, item.grade.points), essential=essential)

    def blank(self, item: GradedItem) -> Attempt:
        """Return the result that a test has in real processes until it finishes."""
        grade, suite = self.grade(item), item.suite
        return Attempt(
            test=item.id,
            title=grade.title,
            part=grade.part,
            suite=suite.name,
            lab=suite.lab,
            world="process",
            points=grade.points,
            essential=grade.essential,
            policy="all",
        )

    def _share(self, name: str, total: float, points: dict[str, float]) -> None:
        """Give these tests `total` points together. Points that a narrower name has set stay as they are."""
        items = self._kept(name)
        free = [item for item in items if item.id not in points]
        fixed = rounded(sum(points.get(item.id, 0) for item in items))
        if fixed > total or (not free and fixed != total):
            raise self._error(f"{name!r} cannot have {total:g} points, because other lines give its tests {fixed:g}.")
        shares = self._in_proportion(free, total - fixed)
        if "::" not in name and total >= WHOLE_FROM:
            shares = self._with_whole_suites(items, points, shares)
        points |= shares

    def _in_proportion(self, items: list[GradedItem], total: float) -> dict[str, float]:
        """Divide points among tests, in proportion to those that they have now."""
        weights = [self.grade(item).points for item in items]
        weights = weights if any(weights) else [1] * len(items)
        exact = [total * weight / sum(weights) for weight in weights]
        return dict(zip((item.id for item in items), _round_all(exact, rounded), strict=True))

    def _with_whole_suites(
        self, items: list[GradedItem], fixed: dict[str, float], shares: dict[str, float]
    ) -> dict[str, float]:
        """Move less than a point between the suites of a lab, so that each has a whole number.

        Only the tests in `shares` change. If that is not enough, return them as they are.
        """
        suites = [list(tests) for _, tests in groupby(items, lambda item: item.suite)]
        now = fixed | shares
        exact = [sum(now[item.id] for item in tests) for tests in suites]
        if not float(rounded(sum(exact))).is_integer():
            return shares
        moved: dict[str, float] = {}
        for tests, before, whole in zip(suites, exact, _round_all(exact, round), strict=True):
            free = [item for item in tests if item.id in shares]
            had = sum(shares[item.id] for item in free)
            gets = rounded(had + whole - before)
            if gets < 0 or (gets > 0) != (had > 0):
                return shares
            moved |= self._in_proportion(free, gets)
        return moved

    def _needing(self, rule: str) -> list[GradedItem]:
        """Return the tests that need a rule. It is dropped for the whole lab, even if its name has only one suite."""
        scope, _, word = rule.partition("::")
        labs = [lab for lab in self._course.labs if scope in (*lab.names, lab.package)]
        if not labs or not RULE.fullmatch(word.upper()):
            return self._named(rule)
        lab = min(labs, key=lambda lab: lab.optional)
        items = [item for item in self._named(lab.name) if word.upper() in item.grade.rules]
        if items or any(word.upper() in parameter.rules for parameter in lab.parameters):
            return items
        return self._named(rule)  # this reports a misspelt rule

    def _stays(self, item: GradedItem) -> bool:
        """Whether a test stays although it names a dropped rule: it is an original one, and checks other rules, too."""
        dropped = self._course.dropped_rules(self._course.known[item.suite.lab])
        return item.grade.is_original and not (item.grade.rules and dropped.issuperset(item.grade.rules))

    def _kept(self, name: str) -> list[GradedItem]:
        kept = [item for item in self._named(name) if not self.is_left_out(item)]
        if not kept:
            raise self._error(f"{name!r} is left out, so it cannot have points or be in a checkpoint.")
        return kept

    def _named(self, name: str) -> list[GradedItem]:
        scope, there = name.partition("::")[0], [each for lab in self._course.labs for each in sorted(lab.names)]
        if scope not in (*there, *(lab.package for lab in self._course.labs)):
            raise self._error(f"{name!r} names no test. {suggestion(scope, there)}")
        try:
            return named(self._course, name)
        except BadUsage as error:
            raise self._error(str(error)) from None

    def _error(self, text: str) -> BadUsage:
        return BadUsage(f"{self._course.file}: {text}")


def _round_all(values: list[float], round_one: Callable[[float], float]) -> list[float]:
    """Round numbers so that they keep their sum, by rounding the running sum."""
    sums = [round_one(each) for each in accumulate(values)]
    return [rounded(after - before) for before, after in pairwise([0, *sums])]


def _for_labs_of(course: Course) -> CourseSettings:
    """Return the edition's settings about tests, without those for labs that the course lacks or has replaced."""
    scopes = tuple(f"{name}::" for lab in course.labs if lab.edition for name in lab.names)

    def kept(names: Iterable[str]) -> tuple[str, ...]:
        return tuple(name for name in names if f"{name}::".startswith(scopes))

    edition = course.edition
    points = {name: edition.points[name] for name in kept(edition.points)}
    return CourseSettings(leave_out=kept(edition.leave_out), without_rules=kept(edition.without_rules), points=points)


@cache
def course_tests(course: Course) -> CourseTests:
    """Return the tests of a course. Raises `BadUsage`."""
    return CourseTests(course)


def _history(lab: Lab) -> bytes | str:
    """Return the code or the module of a lab's history check. In a handout, each lab has its own copy of a file."""
    return file.read_bytes() if (file := lab.file(lab.history)) else lab.history


def load_course(course: Course) -> None:
    """Import the code that the manifests name for tests, and check the names in `course.toml`. Raises `BadUsage`."""
    course.load_modules()
    for lab in course.labs:
        course.rules(lab.package)
        main = course.lab_of(lab.package)
        if main and lab.history and _history(lab) != _history(main):
            raise BadUsage(
                f"{lab.folder / MANIFEST}: all tests of {lab.package} use the `history` of {main.name}. "
                f"Move this check to {main.folder / MANIFEST}, or into the tests of {lab.name}."
            )
    course_tests(course)
