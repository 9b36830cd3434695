"""An edition adapts our labs to the rules of one course. It is a folder beside the labs, with:

* `course.toml`, which has the same settings as the file of a user. The user's settings are applied after these;
* `test_SUITE_TOPIC.py` and helpers. These tests join their suite, and replace our tests of the same name;
* `start/PACKAGE` and `solution/PACKAGE`, if a lab needs another skeleton or reference solution.

An edition has no assignments of its own. The labs' assignments adapt to its settings
(`labs/starter/adapt_assignments.py`).
"""

from pathlib import Path

from msgspec.structs import replace

from labs.course.manifest import MANIFEST_FILE, Lab, read_lab, suggestion
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.paths import editions


def file_of(name: str) -> Path:
    """Return the `course.toml` of an edition. Raises `BadUsage`."""
    known = {edition: file for file, edition in editions().items()}
    if name not in known:
        advice = suggestion(name, known) if known else "A handout has only the tests of its course."
        raise BadUsage(f"there is no edition {name!r}. {advice}")
    return known[name]


def adapt(lab: Lab, edition: Path) -> Lab:
    """Return one of our labs, adapted to the edition in the folder `edition`."""
    lab = replace(lab, edition=edition)
    if (edition / "start" / lab.package).is_dir():
        lab = replace(lab, skeleton=edition / "start")
    if (edition / "solution" / lab.package).is_dir():
        lab = replace(lab, solution=edition / "solution")
    return lab


def has_own_skeleton(lab: Lab) -> bool:
    """Whether the edition has replaced the lab's Python skeleton. If so, our Go skeleton does not fit the edition."""
    return lab.edition is not None and lab.skeleton.is_relative_to(lab.edition)


def texts(lab: Lab) -> dict[Path, Path]:
    """If the edition has replaced a lab's solution, return the pages and pictures from our own solution."""
    if lab.edition is None or not lab.solution.is_relative_to(lab.edition):
        return {}
    ours = read_lab(lab.folder / MANIFEST_FILE).solution / lab.package
    return {name: file for name, file in glob_files(ours, lab.given).items() if name.suffix != ".py"}
