"""What is on record about the services below one that has failed. A key/value service cannot work on a wrong Paxos.

Nothing runs for this, and nothing is guessed. A lower service is mentioned only if the failed run has stopped in its
code, if it has decided two values in that run, or if one of its own tests has failed with the same code.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import in_learning_order
from labs.course import Course, lab_files
from labs.course.manifest import Suite
from labs.course.submission import packages
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.runner.selected_tests import all_tests_of
from labs.story.double_decisions import first_double_decision
from labs.traces.events import Event
from labs.traces.findings import Finding


class LowerFact(NamedTuple):
    """Something that a lower service has done."""

    suite: Suite
    text: str
    """The rest of a sentence that begins with the service's name, as in "has failed its test …"."""


def lower_fact(
    options: TestOptions, failed: GradedItem, finding: Finding, trace: Sequence[Event], record: Record
) -> LowerFact | None:
    """Return a fact about a service that the failed test's service uses, if there is one. This run's come first."""
    below = _own_services_below(options, failed.suite)
    if not below:
        return None
    stopped = _stopped_in(options.course, below, finding)
    if stopped or finding.unwritten:  # code that is missing needs no other reason
        return stopped
    return _decided_twice(below[0], trace) or _failed_own_test(options, below, failed, record)


def _stopped_in(course: Course, below: list[Suite], finding: Finding) -> LowerFact | None:
    """Find out whether a server has stopped in the code of a lower service, or has reached unwritten code there."""
    if finding.unwritten:
        file, text = finding.unwritten.file, "is not finished."
    elif finding.symptom == "stop":
        file, text = finding.origin.rpartition(":")[0], "has the line at which the server stopped."
    else:
        return None
    suites = {suite.name: suite for suite in course.suites}
    named = [suites[part] for part in Path(file).with_suffix("").parts if part in suites] if file else []
    return LowerFact(named[-1], text) if named and named[-1] in below else None


def _decided_twice(lowest: Suite, trace: Sequence[Event]) -> LowerFact | None:
    double = first_double_decision(trace)
    return LowerFact(lowest, f"has decided twice in this run: {double}.") if double else None


def _failed_own_test(options: TestOptions, below: list[Suite], failed: GradedItem, record: Record) -> LowerFact | None:
    for suite in below:
        tests = all_tests_of(options.course, suite.name, options.original)
        for test in in_learning_order(options.course, tests):
            if test.suite != suite:  # a lab may have the name of its first suite
                continue
            world = record.failing_world(test)
            # The failed test has not reached unwritten code, so it does not need that part.
            if world and not record.verdict(test, world).is_unwritten and not _comes_after(test, failed):
                return LowerFact(suite, f'has failed its test "{test.grade.title}" with this code.')
    return None


def _own_services_below(options: TestOptions, upper: Suite) -> list[Suite]:
    """Return the lower services that the submission has, the lowest first.

    The reference solution stands in for a missing lab. And a solution of the original course has a folder for each of
    its services, but none for `paxosrsm`.
    """
    course, submission = options.course, options.submission
    below = course.suites_below(upper)
    if submission is None or not below:
        return below
    sources = lab_files.sources(course, submission, upper.package)
    names = {part for file in sources for part in file.with_suffix("").parts}
    if upper.name in names:
        below = [lower for lower in below if lower.name in names]
    own_packages = packages(course, submission)
    return [lower for lower in below if lower.package in own_packages]


def _comes_after(test: GradedItem, other: GradedItem) -> bool:
    """Whether a test is in a later stage of the same lab. Lab 2 returns to Paxos in its last stage."""
    return test.suite.lab == other.suite.lab and test.position.stage > other.position.stage
