"""Check the `[parameters]` of a course against the declarations in the manifests.

Every problem is only a warning, because a hidden test or a lab of an earlier release may read any parameter.
"""

from collections.abc import Iterator

from labs.course.built_in import built_in_labs
from labs.course.course_model import Course
from labs.course.manifest import MANIFEST_FILE, ParameterValue, suggestion
from labs.support import paths


def warnings(course: Course) -> Iterator[str]:
    """Yield a sentence for each parameter that is misspelt, has the wrong type, or does not fit the course."""
    if paths.is_handout():  # staff have seen the warnings, and students can do nothing about them
        return
    declared = {each.name: each for lab in (*built_in_labs(), *course.labs) for each in lab.parameters}
    for name, value in course.settings.parameters.items():
        if name not in declared:
            advice = suggestion(name, declared) if declared else ""
            yield f"no lab has a parameter {name!r}. {advice} A lab declares its parameters in its {MANIFEST_FILE}."
        elif _kind(value) != _kind(declared[name].default):
            yield f"the parameter {name!r} must be {_kind(declared[name].default)}. {declared[name].meaning}"
        else:
            yield from _conflicts(name, value, course)


def _conflicts(name: str, value: ParameterValue, course: Course) -> Iterator[str]:
    """Yield a sentence for each lab in which this value needs a dropped rule, or another skeleton."""
    declarations = []
    for lab in course.labs:
        declarations += [(lab, parameter) for parameter in lab.parameters if parameter.name == name]
    for lab, parameter in declarations:
        dropped = sorted(course.dropped_rules(lab).intersection(parameter.rules))
        if dropped and value == parameter.default:
            yield (
                f"the parameter {name!r} makes tests need {lab.name}::{dropped[0]}, which your course does not have."
                " Remove the parameter."
            )
        if parameter.fixed and value != course.edition.parameters.get(name, parameter.default):
            yield (
                f"the parameter {name!r} does not fit the skeleton, the reference and the rules of {lab.name}."
                f" Remove it, and choose the edition that has this design. {parameter.meaning}"
            )


def _kind(value: ParameterValue) -> str:
    if isinstance(value, bool):
        return "true or false, without quotes"
    return "a text in quotes" if isinstance(value, str) else "a number, without quotes"
