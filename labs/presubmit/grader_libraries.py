"""The libraries that every grader has: the course's requirements, and those that these need."""

import re
from importlib import metadata
from pathlib import Path
from typing import Final

from labs.course import Course

_DISTRIBUTION_NAME: Final = "distributed-systems-labs"
_TOOLS: Final = frozenset({"ruff"})
"""Requirements that the harness runs as programs. They are no libraries for servers."""


def grader_modules(course: Course, package: str, official: Path) -> set[str]:
    """Return the top-level modules that a lab's servers can import, besides Python's library and the submission.

    `official` is the folder with the course's `requirements.txt`. An installed harness has no such file.
    """
    file = official / "requirements.txt"
    requirements = (
        file.read_text(encoding="utf-8-sig").splitlines() if file.is_file() else metadata.requires(_DISTRIBUTION_NAME)
    )
    modules = {"common", *_modules_of(requirements or [])} - _TOOLS
    for lab in course.used_labs(package):
        messages = lab.file(lab.messages)
        modules |= {lab.package, messages.stem if messages else lab.messages.partition(".")[0]}
    return modules


def _modules_of(requirements: list[str]) -> set[str]:
    modules: set[str] = set()
    seen = set()
    waiting = list(requirements)
    while waiting:
        requirement = waiting.pop()
        name = re.match(r"\w[\w.-]*", requirement)
        if not name or name[0] in seen or re.search(r"\bextra *==", requirement):
            continue
        seen.add(name[0])
        try:
            distribution = metadata.distribution(name[0])
        except metadata.PackageNotFoundError:  # it is for another system
            continue
        waiting += distribution.requires or []
        modules.update(re.findall(r"^(\w+)[/.]", distribution.read_text("RECORD") or "", re.MULTILINE))
        modules.update((distribution.read_text("top_level.txt") or "").split())
    return modules
