"""Write the files of a repository for students."""

import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from labs import starter
from labs.catalogue.course_overrides import load_course
from labs.catalogue.discovery import check_stages, check_tests
from labs.course import Course
from labs.course.manifest import Lab
from labs.course.version_hash import version
from labs.handout.course_files import add_course, lab_folder
from labs.handout.guides import add_guides
from labs.handout.harness_wheel import write_wheel
from labs.handout.publishing import check_folder, publish
from labs.handout.templates import HERE, fill_template
from labs.starter import Language
from labs.support import paths
from labs.support.exit_status import BadUsage
from labs.support.files import copy, copy_all, glob_files
from labs.update.install import UpdateResult
from labs.update.release import Release

WORKFLOW_FILE: Final = ".github/workflows/classroom.yml"
REPOSITORY_FILES: Final = ("lab", "requirements.txt", "LICENSE", ".gitignore")
"""The files that students get besides the harness, the labs and the guides. `setup.py` puts them into our package."""
SETTINGS_FILES: Final = {
    "student.toml": "pyproject.toml",
    "conftest.py.in": "conftest.py",
    "settings.json": ".vscode/settings.json",
    "ignore": ".ignore",
    "gitattributes": ".gitattributes",
    "launch.json": ".vscode/launch.json",
    "harness-gitignore": "labs/.gitignore",
    "update.py.in": "labs/update/__main__.py",
}
"""The settings of students' tools. Maps each file in our folder `settings/` to its path in a handout."""


def handout(
    course: Course,
    folder: Path,
    references: Sequence[str] = (),
    compiled: bool = False,
    workflow: str = "",
    language: Language = "python",
    options: dict[str, Any] | None = None,
) -> UpdateResult:
    """Make a repository for students in `folder`, or update the one that is already there.

    The repository contains the solutions of the labs in `references`. If `compiled` is true, it does not contain their
    source code. `workflow` is the text of a workflow for GitHub that grades each push. `options` are saved for the next
    `lab handout`; None keeps the saved ones. Raises `BadUsage` if the folder has files, but is no earlier handout.
    """
    check_folder(folder)
    for lab in course.labs:
        if lab.solution.is_relative_to(folder.resolve()):
            raise BadUsage(f"the solution of {lab.name} is inside {folder}. Move it out before you publish this folder")
    with TemporaryDirectory() as scratch:
        fresh = Path(scratch)
        build(course, fresh, references, compiled, language)
        if workflow:
            (fresh / WORKFLOW_FILE).parent.mkdir(parents=True)
            (fresh / WORKFLOW_FILE).write_text(workflow)
        return publish(course, fresh, folder, Release.read(folder).options if options is None else options)


def build(
    course: Course,
    folder: Path,
    references: Sequence[str] = (),
    compiled: bool = False,
    language: Language = "python",
) -> None:
    """Write all files for students into `folder`."""
    course = course.for_students()
    load_course(course)  # staff should find a mistake in their tests before their students do
    check_tests(course, (file for suite in course.suites for file in suite.files if file.is_file()), strict=True)
    check_stages(course, course.labs)
    add_course(course, folder, references, compiled, language)
    copy_all({Path(name): project_folder() / name for name in REPOSITORY_FILES}, folder)
    copy_all(glob_files(paths.packages_folder(), ["common/*.py", "common/py.typed"]), folder)
    project_version = write_wheel(course, project_folder(), folder / paths.HANDOUT_WHEEL)
    add_guides(project_folder(), folder)
    (folder / "lab").chmod(0o755)
    for template, name in SETTINGS_FILES.items():
        copy(HERE / "settings" / template, folder / name)
    if compiled:
        (folder / "labs" / "python-version").write_text("{}.{}\n".format(*sys.version_info))  # ./lab reads this
    not_mine = ", ".join(f"./{name}" for name in (".*", "examples", "runs", "tests", "common", *course.packages))
    setup = {"@VERSION@": f"{project_version}+{version(course)}", "@NOT_MINE@": not_mine}
    (folder / "setup.cfg").write_text(fill_template(HERE / "settings/setup.cfg.in", setup))
    _adapt_tools(folder / "pyproject.toml")
    first = (course.main_labs or course.labs)[0]
    offered = [lab for lab in course.labs if starter.language_of(lab, language)]
    rows = "\n".join(_row(lab, folder) for lab in sorted(offered, key=lambda lab: not lab.tutorial))
    page = _page_of(first, folder)
    start = f"[the assignment of {first.name}]({page.relative_to(folder)})" if page else "your first assignment"
    if first.stages:
        start += ", and read to the end of stage 1"
    blanks = {"@LABS@": rows, "@LAB@": first.name, "@FIRST@": start, "@MESSAGES@": _messages(first)}
    (folder / "README.md").write_text(
        fill_template(HERE / ("student-go.md" if language == "go" else "student.md"), blanks)
    )


def given_code(course: Course) -> list[str]:
    """Return a line for each lab that names the code that students get from its solution."""
    lines = []
    for lab in course.for_students().labs:
        names = [str(name) for name, file in starter.given(lab).items() if starter.has_code(file)]
        if names and not lab.tutorial:
            lines.append(f"Given from the solution of {lab.name}: {', '.join(names)}")
    return lines


def project_folder() -> Path:
    """Return the folder that contains the guides and the other files of `REPOSITORY_FILES`."""
    return paths.root() if paths.is_checkout() else HERE / "project"


def _row(lab: Lab, folder: Path) -> str:
    """Return a lab's row in the README's table."""
    name = f"`{lab.name}`, optional" if lab.optional else f"`{lab.name}`"
    page = _page_of(lab, folder)
    kind = "tutorial" if lab.tutorial else "assignment"
    link = f"[the {kind}]({page.relative_to(folder)})" if page else ""
    return f"| {name} | {lab.title} | {link} |"


def _page_of(lab: Lab, folder: Path) -> Path | None:
    """Return a lab's assignment in a handout. An optional part shares its package, and has a page of its own there."""
    homes = (lab_folder(lab), f"mine/{lab.package}", lab.package)
    pages = [page for home in homes for page in sorted(folder.glob(f"{home}/*.md"))]

    def rank(page: Path) -> tuple[bool, bool, bool]:
        is_readme = page.stem == "README"
        shows_its_tests = lab.optional and not is_readme and f"test {lab.name}".encode() in page.read_bytes()
        return page.stem == lab.name.upper(), shows_its_tests, is_readme

    return max(pages, key=rank, default=None)


def _messages(lab: Lab) -> str:
    """Return the path of a lab's official messages in a handout."""
    file = lab.file(lab.messages)
    return f"{lab_folder(lab)}/{file.name}" if file else f"{lab.messages.replace('.', '/')}.py"


def _adapt_tools(settings: Path) -> None:
    """Let pytest, pyright and mypy find the labs' helpers and their own files of messages."""
    for lab in sorted(settings.parent.glob("tests/graded/*/")):
        path = lab.relative_to(settings.parent)
        longer_lists = {  # each list of folders in the template ends with the handout's own folder
            '"."]': f'"{path}", "."]',
            '"$MYPY_CONFIG_FILE_DIR"]': f'"$MYPY_CONFIG_FILE_DIR/{path}", "$MYPY_CONFIG_FILE_DIR"]',
        }
        settings.write_text(fill_template(settings, longer_lists))
