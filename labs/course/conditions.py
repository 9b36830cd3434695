"""Conditions on a course. They limit a passage of an assignment, or a freedom, to some courses.

A condition is an expression in Python, such as `not B12 and shards == 16`. It can use these names:

* a rule of the lab's assignment, which is true unless the course has dropped it;
* a parameter of the lab;
* `edition`, which is "" if the lab has none;
* `hints`, which is false if the course leaves hints out.
"""

from collections.abc import Mapping
from typing import Any

from labs.course.course_model import RULE_ID, Course
from labs.course.manifest import Lab, suggestion


def holds(condition: str, course: Course, lab: Lab, more: Mapping[str, Any] | None = None) -> bool:
    """Whether a condition is true for a lab of this course. Raises `ValueError`.

    `more` has further names that the condition may use, with their values.
    """
    edition = lab.edition.name if lab.edition else ""
    known = {"hints": course.settings.hints, **course.parameters(lab.package), "edition": edition, **(more or {})}
    try:
        code = compile(condition.strip() or "True", "<condition>", "eval")
    except SyntaxError:
        raise ValueError(f"{condition!r} is not a condition. Write one such as 'not B12 and not B13'.") from None
    dropped = course.dropped_rules(lab)
    known |= {name: name not in dropped for name in code.co_names if RULE_ID.fullmatch(name)}
    for name in code.co_names:
        if name not in known:
            advice = suggestion(name, [*known, "True", "False"])
            raise ValueError(f"{name!r} is neither a rule nor a parameter of {lab.name}. {advice}")
    try:
        return bool(eval(code, {"__builtins__": {}}, known))  # conditions never come from a submission
    except Exception as error:  # it is Python code, so any error is possible
        raise ValueError(f"the condition {condition!r} fails: {error}") from None
