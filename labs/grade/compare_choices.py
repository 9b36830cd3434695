"""Compare the choices of a grading folder with those for which its submissions were written.

The result is a fact, `Compared`, so grades follow from the journal alone. `ledger.work_questions` asks staff about it.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from labs.course import Course, CourseSettings, choices, read_course
from labs.course.choices import Choices
from labs.course.manifest import Lab
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.decisions import option
from labs.grade.ledger.facts import Accepted, Compared, Fact, JournalHeader, Mismatch
from labs.grade.ledger.journal import Journal
from labs.grade.running import missing_labs
from labs.support import paths
from labs.support.exit_status import BadUsage

Settings = dict[str, str]
"""The settings that matter for the graded labs, without defaults, such as {"points of lab1": "50"}."""
EDITION: Final = "edition"
SCALE_SETTINGS: Final = ("points", "leave_out", "essential", "checkpoint")
"""The settings that a folder stores in its scale. Tests read all others from today's course whenever they run."""


def compare(course: Course, ledger: Ledger, missing: Mapping[str, list[str]], own: Settings | None = None) -> Compared:
    """Compare all hand-ins of a ledger with the folder's settings, or with new ones, `own`.

    `missing` has the labs that each hand-in needs and lacks, by digest.
    """
    header = ledger.header
    assert header
    own = of_folder(course, ledger) if own is None else own
    today = of_course(course, header)
    claims = {work.choices for student in ledger.students.values() for work in (student.work, *student.history)}
    claimed = {claim: _settings(course, header, choices.decode(claim)) for claim in sorted(claims - {""})}
    of_class = [claimed[work.choices] for work in ledger.works.values() if work.choices]
    mismatches = {}
    for claim, settings in claimed.items():
        differences = _differences(settings, own) or _differences(settings, with_scale(today, own))
        if differences:
            is_common = 2 * of_class.count(settings) >= len(of_class)
            mismatches[claim] = _mismatch(course, differences, settings, today, is_common)
    return Compared(own, mismatches, dict(missing))


def with_reference(journal: Journal, missing: dict[str, list[str]], reference: str | None) -> list[Fact]:
    """Return the facts that compare the work with the folder's choices, and that add `--reference` to these."""
    compared = compare(journal.course, journal.ledger, missing)
    added = missing_labs.add_reference(journal.ledger, missing, reference)
    return added if compared == journal.ledger.compared else [compared, *added]


def after_regrade(before: Ledger, compared: Compared) -> list[Fact]:
    """Return the facts of a regrade that brings the class to today's settings.

    Staff have asked for this change, so work that was not held is not held now, unless the edition is another one.
    """
    accepted: set[str] = set()
    for work in before.works.values():
        if work.choices in compared.mismatches and not before.other_settings(work):
            accepted.update(compared.mismatches[work.choices].differences)
    new = sorted(each for each in accepted - before.accepted_differences if not each.startswith(EDITION))
    return [Accepted(differences=new), compared] if new else [compared]


def of_course(course: Course, header: JournalHeader) -> Settings:
    """Return today's settings."""
    return _settings(course, header, choices.of_course(course))


def of_folder(course: Course, ledger: Ledger) -> Settings:
    """Return the settings with which a folder has got its tests, or else those that its course has today."""
    assert ledger.header
    if ledger.compared:
        return ledger.compared.settings
    with suppress(BadUsage):  # the file has moved
        course = read_course(ledger.header.course)
    return of_course(course, ledger.header)


def with_scale(settings: Settings, source: Settings) -> Settings:
    """Return `settings`, with the `SCALE_SETTINGS` of `source` instead of its own."""
    rules = {name: value for name, value in settings.items() if not name.startswith(SCALE_SETTINGS)}
    return rules | {name: value for name, value in source.items() if name.startswith(SCALE_SETTINGS)}


def _settings(course: Course, header: JournalHeader, chosen: Choices) -> Settings:
    names = {test.lab for test in header.catalogue}
    labs = [lab for lab in course.known.values() if lab.name in names]
    settings = {EDITION: chosen.edition} if chosen.edition else {}
    if not chosen.essential:
        settings["essential"] = "false"
    for name in header.selection.targets:
        if name in chosen.checkpoints:
            settings[f"checkpoint {name}"] = ", ".join(sorted(chosen.checkpoints[name]))
    edition = course.edition if chosen.edition == course.settings.edition else CourseSettings()
    for lab in labs:
        settings.update(_about_tests(lab, chosen, edition))
        settings.update(_about_code(course.used_labs(lab.package), lab, chosen, edition))
    return settings


def _about_tests(lab: Lab, chosen: Choices, edition: CourseSettings) -> Iterator[tuple[str, str]]:
    """Yield the settings that name tests or rules of this lab, unless they only repeat the edition's."""

    def is_about_lab(name: str) -> bool:
        return name.partition("::")[0] in (*lab.names, lab.package)

    for name in filter(is_about_lab, chosen.without_rules):
        if name not in edition.without_rules:
            yield f"without_rules {lab.name}::{name.partition('::')[2].upper()}", "set"
    for name in filter(is_about_lab, chosen.leave_out):
        if name not in edition.leave_out:
            yield f"leave_out {name}", "set"
    for name in filter(is_about_lab, chosen.points):
        if chosen.points[name] != edition.points.get(name):
            yield f"points of {name}", f"{chosen.points[name]:g}"


def _about_code(used: list[Lab], lab: Lab, chosen: Choices, edition: CourseSettings) -> Iterator[tuple[str, str]]:
    """Yield the parameters and editable files of a lab, and of the labs that it has `used`."""
    for each in (*used, lab):
        if given := chosen.given.get(each.name):
            yield f"[given.{each.name}] editable", ", ".join(sorted(given.editable))
        for parameter in each.parameters:
            # If a parameter depends on rules, even its default value may be a choice.
            usual = edition.parameters.get(parameter.name, None if parameter.rules else parameter.default)
            value = chosen.parameters.get(parameter.name, usual)
            if value != usual:
                yield f"parameter {parameter.name}", msgspec.json.encode(value).decode()


def _differences(claimed: Settings, own: Settings) -> list[str]:
    differences = []
    for name in sorted(claimed.keys() | own.keys(), key=lambda name: (name != EDITION, name)):
        is_only_for_staff = name.startswith("checkpoint") and name not in claimed
        if claimed.get(name) != own.get(name) and not is_only_for_staff:
            there, here = claimed.get(name, "not set"), own.get(name, "not set")
            differences.append(f"{name}: {there} in the handout, {here} here")
    return differences


def _mismatch(course: Course, differences: list[str], claimed: Settings, today: Settings, is_common: bool) -> Mismatch:
    """Add how staff can adopt a handout's settings. The claim of a few students is no reason to regrade a class."""
    if not _differences(claimed, today):
        return Mismatch(differences, remedy="")
    if not is_common:
        return Mismatch(differences)
    if course.file and course.file not in paths.editions():
        return Mismatch(differences, advice=f"If the handout is right, correct {course.file}, and run lab regrade")
    edition = claimed.get(EDITION)
    if claimed.keys() <= {EDITION} and edition in (None, *paths.editions().values()):
        return Mismatch(differences, remedy=option(EDITION, edition or "none"))
    return Mismatch(differences, advice="If the handout is right, run lab regrade with --course and your course.toml")
