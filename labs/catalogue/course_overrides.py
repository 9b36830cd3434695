"""Apply `course.toml` to the graded tests: which are left out, their points, and checkpoints (docs/staff/course.md)."""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import cache
from itertools import accumulate, groupby, pairwise
from typing import Any, Final

from labs.catalogue.discovery import graded_items
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.name_resolution import resolve_name
from labs.cluster.grading import GradingInfo
from labs.course import RULE_ID, Course, CourseSettings
from labs.course.manifest import MANIFEST_FILE, Lab, suggestion
from labs.scoring.results import Attempt, round_points
from labs.support.exit_status import BadUsage

MIN_POINTS_FOR_ROUNDING: Final = 50
"""If a lab has at least this many points, each of its suites gets a whole number of points.

With fewer points, rounding would noticeably change the weight of the suites.
"""


class CourseTests:
    """The tests that a course leaves out, the points that it gives to each test, and the tests of its checkpoints.

    `course.toml` refers to tests by name. The constructor looks them up, and raises `BadUsage` if a name means no test.
    """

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
        """Leave out tests, and then assign points.

        If the settings give points to a group of tests, each test gets a share in proportion to its current points.
        """
        self._left_out |= {item.id for name in settings.leave_out for item in self._named(name, generated=True)}
        for rule in settings.without_rules:
            self._left_out |= {item.id for item in self._needing(rule) if not self._stays(item)}
        totals: dict[str, float] = defaultdict(float)
        for name, total in settings.points.items():
            totals[self.current_name(name)] += total  # the points of a stage move with its tests
        points: dict[str, float] = {}
        narrowest_first = sorted(totals, key=lambda name: len(self._kept(name)))
        for name in narrowest_first:
            self._share(name, totals[name], points)
        self._points |= points

    @property
    def leaves_out_tests(self) -> bool:
        """Whether the course leaves out any test."""
        return bool(self._left_out)

    def is_left_out(self, item: GradedItem) -> bool:
        """Whether the course does not use this test."""
        lacks_a_rule = item.is_generated and not item.dropped_rules.isdisjoint(item.grade.rules)
        return lacks_a_rule or item.id in self._left_out

    def current_name(self, name: str) -> str:
        """Return `name`, unless it is a stage whose tests have all moved. Then return the name of their new stage."""
        scope, _, word = name.partition("::")
        for lab in self._course.labs:
            for number, stage in enumerate(lab.stages, start=1):
                is_old_name = word.lower() in (f"stage{old}" for old in stage.moved_from)
                if is_old_name and scope in (*lab.names, lab.package):
                    stages = self._stages_of_used_suites(scope)
                    if word.lower() not in stages and f"stage{number}" in stages:
                        return f"{scope}::stage{number}"
        return name

    def _stages_of_used_suites(self, scope: str) -> set[str]:
        """Return the stages of the suites that the course uses, including those that it leaves out."""
        items = resolve_name(self._course, scope)
        used = {item.suite.name for item in items if not self.is_left_out(item)}
        return {item.stage_name for item in items if item.suite.name in used}

    def grade(self, item: GradedItem) -> GradingInfo:
        """Return `item.grade` with this course's settings: the test's points, and whether it is essential."""
        essential = item.grade.essential and self._course.settings.essential
        return replace(item.grade, points=self._points.get(item.id, item.grade.points), essential=essential)

    def blank(self, item: GradedItem) -> Attempt:
        """Return an empty result for a test in real processes. It has the title and the points, but no runs yet."""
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
            stage=item.position.stage,
        )

    def _share(self, name: str, total: float, points: dict[str, float]) -> None:
        """Divide `total` among the tests that `name` means, and add the shares to `points`.

        Tests that are already in `points` got their points from a narrower name, and keep them.
        """
        items = self._kept(name)
        open_tests = [item for item in items if item.id not in points]
        given = round_points(sum(points.get(item.id, 0) for item in items))
        if given > total or (not open_tests and given != total):
            raise self._error(f"{name!r} cannot have {total:g} points, because other lines give its tests {given:g}.")
        shares = self._in_proportion(open_tests, total - given)
        if "::" not in name and total >= MIN_POINTS_FOR_ROUNDING:
            shares = self._with_whole_suites(items, points, shares)
        points |= shares

    def _in_proportion(self, items: list[GradedItem], total: float) -> dict[str, float]:
        """Divide `total` among the tests, in proportion to their current points."""
        weights = [self.grade(item).points for item in items]
        if not any(weights):
            weights = [1] * len(items)
        exact = [total * weight / sum(weights) for weight in weights]
        return dict(zip((item.id for item in items), _round_all(exact, round_points), strict=True))

    def _with_whole_suites(
        self, items: list[GradedItem], fixed: dict[str, float], shares: dict[str, float]
    ) -> dict[str, float]:
        """Return `shares`, adjusted so that the points of each suite add up to a whole number.

        `items` are the tests of a lab. `fixed` and `shares` both have points by test id, but only `shares` may change.
        Each suite gains or loses less than one point. If that is not possible, return `shares` unchanged.
        """
        suites = [list(tests) for _, tests in groupby(items, lambda item: item.suite)]
        points = fixed | shares
        exact = [sum(points[item.id] for item in tests) for tests in suites]
        if not float(round_points(sum(exact))).is_integer():
            return shares
        moved: dict[str, float] = {}
        for tests, before, whole in zip(suites, exact, _round_all(exact, round), strict=True):
            free = [item for item in tests if item.id in shares]
            old_share = sum(shares[item.id] for item in free)
            new_share = round_points(old_share + whole - before)
            # Rounding must not take all points from these tests, or give points to tests that had none.
            if new_share < 0 or (new_share > 0) != (old_share > 0):
                return shares
            moved |= self._in_proportion(free, new_share)
        return moved

    def _needing(self, rule: str) -> list[GradedItem]:
        """Return the tests that need a rule, which is written like `pbservice::B5`.

        The result has such tests from the whole lab, even if the word before `::` names only one suite.
        """
        scope, _, word = rule.partition("::")
        labs = [lab for lab in self._course.labs if scope in (*lab.names, lab.package)]
        if not labs or not RULE_ID.fullmatch(word.upper()):
            return self._named(rule)
        lab = min(labs, key=lambda lab: lab.optional)  # prefer a lab that is not optional
        items = [item for item in self._named(lab.name) if word.upper() in item.grade.rules]
        if items or any(word.upper() in parameter.rules for parameter in lab.parameters):
            return items
        return self._named(rule)  # this reports a misspelt rule

    def _stays(self, item: GradedItem) -> bool:
        """Whether a test stays in the course although it needs a rule that the course has dropped.

        An original test stays, unless the course has dropped all rules that it needs. No other test stays.
        """
        dropped = self._course.dropped_rules(self._course.known[item.suite.lab])
        has_only_dropped_rules = item.grade.rules and dropped.issuperset(item.grade.rules)
        return item.grade.is_original and not has_only_dropped_rules

    def _kept(self, name: str) -> list[GradedItem]:
        """Return the tests that a name means, except those that are left out. Raises `BadUsage` if none remains."""
        kept = [item for item in self._named(name) if not self.is_left_out(item)]
        if not kept:
            raise self._error(f"{name!r} is left out, so it cannot have points or be in a checkpoint.")
        return kept

    def _named(self, name: str, generated: bool = False) -> list[GradedItem]:
        scope = name.partition("::")[0]
        known_names = [lab_name for lab in self._course.labs for lab_name in sorted(lab.names)]
        packages = [lab.package for lab in self._course.labs]
        if scope not in known_names and scope not in packages:
            raise self._error(f"{name!r} names no test. {suggestion(scope, known_names)}")
        try:
            return resolve_name(self._course, self.current_name(name), generated)
        except BadUsage as error:
            raise self._error(str(error)) from None

    def _error(self, text: str) -> BadUsage:
        return BadUsage(f"{self._course.file}: {text}")


def _round_all(values: list[float], round_one: Callable[[float], float]) -> list[float]:
    """Round numbers so that they keep their sum, by rounding the running sum."""
    sums = [round_one(each) for each in accumulate(values)]
    return [round_points(after - before) for before, after in pairwise([0, *sums])]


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


def condition_facts(course: Course, lab: Lab) -> dict[str, Any]:
    """Return the names that a condition can use in an assignment, besides those that every condition can use."""
    tests = course_tests(course)
    items = [item for suite in lab.suites for item in graded_items(course, suite).values()]
    kept = [item for item in items if not tests.is_left_out(item)]
    facts = {}
    for known_lab in course.known.values():
        for suite in known_lab.suites:
            facts[suite.name] = suite in course.suites
    for suite in lab.suites:
        facts[suite.name] = any(item.suite == suite for item in kept)
    facts["essential"] = any(tests.grade(item).essential for item in kept)
    facts["usual_points"] = all(tests.grade(item).points == item.grade.points for item in kept)
    return facts


def left_out_titles(course: Course, labs: list[Lab]) -> set[str]:
    """Return the titles of the tests that the course leaves out, unless a remaining test has the same title."""
    tests = course_tests(course)
    suites = [suite for lab in labs for suite in lab.suites]
    items = [item for suite in suites for item in graded_items(course, suite).values()]
    all_titles = {item.grade.title for item in items}
    kept_titles = {item.grade.title for item in items if not tests.is_left_out(item)}
    return all_titles - kept_titles


def _history(lab: Lab) -> bytes | str:
    """Return a value that is equal for labs with the same check of histories: its source, or its module's name.

    Paths cannot be compared, because in a handout each lab has its own copy of the file.
    """
    file = lab.file(lab.history)
    return file.read_bytes() if file else lab.history


def load_course(course: Course) -> None:
    """Import the code that the manifests name for tests, and check the names in `course.toml`. Raises `BadUsage`."""
    course.load_modules()
    for lab in course.labs:
        course.rules(lab.package)  # called only to find errors now
        main_lab = course.lab_of(lab.package)
        if main_lab and lab.history and _history(lab) != _history(main_lab):
            raise BadUsage(
                f"{lab.folder / MANIFEST_FILE}: all tests of {lab.package} use the `history` of {main_lab.name}. "
                f"Move this check to {main_lab.folder / MANIFEST_FILE}, or into the tests of {lab.name}."
            )
    course_tests(course)
