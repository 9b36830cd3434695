"""An edition adapts our labs to the rules of one course. It is a folder beside the labs, with:

* `course.toml`, which has the same settings as the file of a user, and lies beneath that file;
* `test_SUITE_TOPIC.py` and helpers. These tests join their suite, and replace our tests of the same name;
* `LAB.md`, the rules that differ from a lab's assignment;
* `start/PACKAGE` and `solution/PACKAGE`, if a lab needs another skeleton or reference solution.
"""

from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.course.manifest import Lab, suggestion
from labs.support.paths import editions
from labs.support.usage import BadUsage

RULES: Final = "RULES.md"
"""The name of an edition's `LAB.md` in a student's package."""


def file_of(name: str) -> Path:
    """Return the `course.toml` of an edition. Raises `BadUsage`."""
    known = {edition: file for file, edition in editions().items()}
    if name not in known:
        advice = suggestion(name, known) if known else "A handout has only the tests of its course."
        raise BadUsage(f"there is no edition {name!r}. {advice}")
    return known[name]


def adapt(lab: Lab, edition: Path) -> Lab:
    """Return one of our labs as the edition in this folder has it."""
    places = {"skeleton": edition / "start", "solution": edition / "solution"}
    return replace(
        lab, edition=edition, **{key: place for key, place in places.items() if (place / lab.package).is_dir()}
    )


def has_own_skeleton(lab: Lab) -> bool:
    """Whether the edition has replaced the skeleton in Python. Ours in Go then does not fit either."""
    return lab.edition is not None and lab.skeleton.is_relative_to(lab.edition)


def rules(lab: Lab) -> dict[Path, Path]:
    """Return the page with the rules that differ, by its name in a student's package. It is empty if none differ."""
    return {Path(RULES): page for page in lab.edition.glob(f"{lab.name}.md")} if lab.edition else {}
