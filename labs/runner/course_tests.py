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
"""If a lab has at least this many points, each of its suites gets a whole number of points.

With fewer points, rounding would change the weight of the suites.
"""


class CourseTests:
    """The settings of a course, with tests in place of their names. Raises `BadUsage` if a name means no test."""

    def __init__(self, course: Course) -> None:
        self._course = course
        settings = course.settings
        self._left_out: set[str] = set()
        self._points: dict[str, float] = {}
        self._apply(_edition_settings(course))
        self._apply(settings)
        self.checkpoints: dict[str, list[GradedItem]] = {}
        for checkpoint, names in settings.checkpoints.items():
            self.checkpoints[checkpoint] = [item for name in names for item in self._kept(name)]

    def _apply(self, settings: CourseSettings) -> None:
        """Leave out tests, and then assign points. A group of tests shares its points in the current proportions."""
        self._left_out |= {item.id for name in settings.leave_out for item in self._named(name)}
        for rule in settings.without_rules:
            self._left_out |= {item.id for item in self._needing(rule) if not self._stays(item)}
        points: dict[str, float] = {}
        narrowest_first = sorted(settings.points, key=lambda name: len(self._kept(name)))
        for name in narrowest_first:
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
        """Divide `total` among the tests that `name` means, and add the shares to `points`.

        Tests that are already in `points` got their points from a narrower name, and keep them.
        """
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
        """Divide `total` among the tests, in proportion to their current points."""
        weights = [self.grade(item).points for item in items]
        if not any(weights):
            weights = [1] * len(items)
        exact = [total * weight / sum(weights) for weight in weights]
        return dict(zip((item.id for item in items), _round_all(exact, rounded), strict=True))

    def _with_whole_suites(
        self, items: list[GradedItem], fixed: dict[str, float], shares: dict[str, float]
    ) -> dict[str, float]:
        """Move less than a point between the suites of a lab, so that each has a whole number.

        Only the tests in `shares` may change. If that does not give whole numbers, return `shares` unchanged.
        """
        suites = [list(tests) for _, tests in groupby(items, lambda item: item.suite)]
        points = fixed | shares
        exact = [sum(points[item.id] for item in tests) for tests in suites]
        if not float(rounded(sum(exact))).is_integer():
            return shares
        moved: dict[str, float] = {}
        for tests, before, whole in zip(suites, exact, _round_all(exact, round), strict=True):
            free = [item for item in tests if item.id in shares]
            old_share = sum(shares[item.id] for item in free)
            new_share = rounded(old_share + whole - before)
            if new_share < 0 or (new_share > 0) != (old_share > 0):
                return shares
            moved |= self._in_proportion(free, new_share)
        return moved

    def _needing(self, rule: str) -> list[GradedItem]:
        """Return the tests of the whole lab that need a rule, even if `rule` names only one suite before its `::`."""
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
        """Whether a test stays although it needs a dropped rule. An original test stays unless all its rules go."""
        dropped = self._course.dropped_rules(self._course.known[item.suite.lab])
        has_only_dropped_rules = item.grade.rules and dropped.issuperset(item.grade.rules)
        return item.grade.is_original and not has_only_dropped_rules

    def _kept(self, name: str) -> list[GradedItem]:
        kept = [item for item in self._named(name) if not self.is_left_out(item)]
        if not kept:
            raise self._error(f"{name!r} is left out, so it cannot have points or be in a checkpoint.")
        return kept

    def _named(self, name: str) -> list[GradedItem]:
        scope = name.partition("::")[0]
        known_names = [lab_name for lab in self._course.labs for lab_name in sorted(lab.names)]
        packages = [lab.package for lab in self._course.labs]
        if scope not in known_names and scope not in packages:
            raise self._error(f"{name!r} names no test. {suggestion(scope, known_names)}")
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


def _edition_settings(course: Course) -> CourseSettings:
    """Return the edition's settings about tests, without those for labs that the course lacks or has replaced."""
    labs = [lab for lab in course.labs if lab.edition]
    scopes = tuple(f"{name}::" for lab in labs for name in lab.names)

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
    file = lab.file(lab.history)
    return file.read_bytes() if file else lab.history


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
