"""Write the files of a repository for students."""

import configparser
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from labs import starter
from labs.catalogue.course_overrides import load_course
from labs.catalogue.discovery import check_stages, check_tests
from labs.course import Course
from labs.course.manifest import MANIFEST_FILE, Lab
from labs.course.version_hash import version
from labs.handout.course_files import add_course, lab_folder
from labs.handout.guides import add_guides
from labs.handout.publishing import check_folder, publish
from labs.handout.templates import HERE, fill_template
from labs.starter import Language
from labs.starter.official_files import save_originals
from labs.support import paths
from labs.support.exit_status import BadUsage
from labs.support.files import all_files, copy, copy_all
from labs.update.install import UpdateResult
from labs.update.release import Release

WORKFLOW_FILE: Final = ".github/workflows/classroom.yml"
REPOSITORY_FILES: Final = (
    *("lab", "requirements.txt", "setup.cfg", "setup.py", "LICENSE", ".gitignore"),
    "docs/pictures",
)
"""The files and folders that students get besides the harness, labs and guides. `setup.py` puts them into a wheel."""
SETTINGS_FILES: Final = {
    "student.toml": "pyproject.toml",
    "conftest.py.in": "conftest.py",
    "settings.json": ".vscode/settings.json",
    "ignore": ".ignore",
    "gitattributes": ".gitattributes",
    "launch.json": ".vscode/launch.json",
}
"""The settings of students' tools. Maps each file in our folder `settings/` to its path in a handout."""
STAFF_ONLY_PATHS: Final = ("labs/benchmark", "labs/dev_commands", "labs/handout", "labs/mistakes")
"""Parts of the harness that only staff need. Students get neither these parts nor the commands that use them."""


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
        build(course, fresh, references, compiled, grading=bool(workflow), language=language)
        if workflow:
            (fresh / WORKFLOW_FILE).parent.mkdir(parents=True)
            (fresh / WORKFLOW_FILE).write_text(workflow)
        save_originals(fresh)
        return publish(course, fresh, folder, Release.read(folder).options if options is None else options)


def build(
    course: Course,
    folder: Path,
    references: Sequence[str] = (),
    compiled: bool = False,
    grading: bool = False,
    language: Language = "python",
) -> None:
    """Write all files for students into `folder`. If `grading` is true, add `lab grade`, for an autograder."""
    course = course.for_students()
    load_course(course)  # staff should find a mistake in their tests before their students do
    check_tests(course, (file for suite in course.suites for file in suite.files if file.is_file()), strict=True)
    check_stages(course, course.labs)
    add_course(course, folder, references, compiled, language)
    copy_all(_harness(course, STAFF_ONLY_PATHS if grading else (*STAFF_ONLY_PATHS, "labs/grade")), folder)
    add_guides(project_folder(), folder)
    (folder / "lab").chmod(0o755)
    for template, name in SETTINGS_FILES.items():
        copy(HERE / "settings" / template, folder / name)
    if compiled:
        (folder / "labs" / "python-version").write_text("{}.{}\n".format(*sys.version_info))  # ./lab reads this
    _adapt_setup(course, folder)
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


def _harness(course: Course, left_out: Sequence[str]) -> dict[Path, Path]:
    """Return the source of each file of a handout that belongs to no lab."""
    project, packages = project_folder(), paths.packages_folder().resolve()
    sources = {name: project / name for name in REPOSITORY_FILES} | {
        name: packages / name for name in ("common", "labs")
    }
    if not paths.is_checkout():
        sources["labs/runner/pytest_entry"] = packages / "distributed_systems_labs_pytest"
    skipped = {packages / name for name in (*left_out, "labs/graded", "labs/course.toml")}
    # Staff may keep their labs in the harness's folder, also labs that are not in this course.
    skipped |= {file.parent for file in sources["labs"].glob(f"*/**/{MANIFEST_FILE}")}
    skipped |= {lab.solution / lab.package for lab in course.known.values()}
    files = {}
    for name, source in sources.items():
        for file in all_files(source) if source.is_dir() else [source]:
            if name in REPOSITORY_FILES or skipped.isdisjoint((file, *file.parents)):
                files[name / file.relative_to(source)] = file
    return files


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


def _adapt_setup(course: Course, folder: Path) -> None:
    """Write the handout's version, its packages and the settings of flake8 into its setup.cfg."""
    setup = configparser.ConfigParser(interpolation=None)
    setup.read(folder / "setup.cfg")
    # `package_dir` has a line "PACKAGE = FOLDER" for each package that is installed from a folder with another name.
    moved = dict(line.split(" = ") for line in setup["options"]["package_dir"].strip().splitlines())
    tops = {name: name for name in ("common", "labs", *course.packages)} | moved
    starts = list(folder.glob("tests/graded/*/start"))
    packages: dict[Path, str] = {}  # by folder, so that a moved package keeps only its new name
    for name, top in tops.items():
        for file in all_files(folder / top):
            is_data = any(file.is_relative_to(start) for start in starts)
            if file.suffix in (".py", ".pyc", ".toml") and not is_data:
                packages[file.parent] = ".".join((name, *file.parent.relative_to(folder / top).parts))
    setup["options"]["packages"] = "\n".join(["", *sorted(packages.values())])
    setup["metadata"]["version"] += f"+{version(course)}"
    not_students = [f"./{name}" for name in (".venv", "examples", "runs", "tests", "common", "labs", *course.packages)]
    setup["flake8"] = {"max-line-length": "120", "extend-exclude": ", ".join(not_students)}
    with (folder / "setup.cfg").open("w") as out:
        setup.write(out)
