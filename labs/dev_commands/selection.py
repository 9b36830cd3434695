"""Choose the tests that `lab check PATH...` runs. All results are relative to the project's folder.

* `labs/story`, or a file in it: `tests/story`.
* `lab2_kvpaxos`: `tests/lab2_kvpaxos`, and the graded tests of that package.
* A folder or a file of tests in `tests`: itself.
* A helper of tests: the tests in its folder.

`TESTED_IN` adds further folders. If nothing fits, the tests are those in `tests/project`. Some of the result
is always in `tests`, because only then pytest loads `tests/conftest.py`, which defines our options and marks.

A *guard* is a test that checks something about a path, but lies outside of the path's own tests. For example,
`tests/cluster/test_grading.py` checks that the tests in `tests/graded/lab2` are worth 100 points. `GUARDS` lists them.
It does not list tests that merely use the code in a path, because that would often be all of them.
"""

from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from labs.course import built_in_labs
from labs.course.manifest import Lab
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.paths import root

TESTS: Final = Path("tests")
TESTED_IN: Final = {
    "*.md": "docs",
    "lab?_*/README.md": "editions stages",
    "labs/layout.py": "docs live releases",
    "labs/legacy_imports.py": "releases",
    "labs/store.py": "docs live releases",
    "labs/testing.py": "docs releases",
    "examples/*": "examples",
    "examples/*/mistakes": "solutions",
    "tests/graded": "editions lab_helpers",
    "tests/graded/*/go": "go",
    "tests/graded/*/mistakes": "solutions",
    "tests/graded/*/start": "stages starter",
    "tests/schedules": "simulation",
}
"""Patterns of files and folders, each with the folders in `tests` that test them although they have other names."""
GUARDS: Final = {
    # The structure of the project: imports, the lists of packages and modules, links, CI's parts, and these tables.
    "common labs lab?_* examples tests/graded": "project/test_imports.py project/test_package.py",
    "common labs lab?_* examples tests": "docs/test_links.py",
    "labs tests/graded/*/manifest.toml examples/*/manifest.toml": "project/test_general_modules.py",
    "common labs": "project/test_help.py",
    "labs tests": "project/test_quick_check.py",
    "tests": "project/test_ci.py",
    "CHANGELOG.md": "project/test_package.py",
    "labs/**/*.html": "support/test_templates.py",
    "labs/**/*.css": "report/test_palette.py",
    # Public names: the generated reference, and the promises of releases.
    """common labs/cluster labs/course labs/live labs/repl labs/support labs/traces labs/layout.py labs/store.py
    labs/testing.py""": "docs/test_reference.py",
    "common labs tests/graded/*/*.py examples/*/*.py": "releases",
    "tests/releases": "grade/test_regrade.py",
    # Graded tests, manifests and assignments must agree about points, stages, rules and names.
    "tests/graded/*/*.py tests/graded/*/*.toml examples/*/*.py examples/*/*.toml examples/*/*.md lab?_*/*.md": """
        cluster/test_grading.py course/test_rules.py course/test_rule_statements.py docs/test_assignments.py
        lab_helpers/test_episode_hints.py lab_helpers/test_rules_of_checks.py mistakes/test_mistakes.py
        stages/test_assignments.py stages/test_late_mistakes.py stages/test_open_text.py""",
    "tests/graded/*/test_*.py": "editions lab_helpers",
    "lab?_*/*.md": "editions/test_assignments_of_courses.py live/test_questions.py",
    "lab?_*/pictures examples/*/pictures labs/handout": "docs/test_assignments.py",
    # Wrong and unusual solutions quote lines of the reference solutions, and name graded tests.
    "lab?_*/**/*.py tests/graded/*/*.py tests/graded/*/mistakes tests/graded/*/solution examples": """
        mutants/test_mutants.py simulation/test_kept_schedules.py solutions/test_costs.py solutions/test_freedoms.py
        solutions/test_learned_mistakes.py solutions/test_solutions.py solutions/test_tabled_mistakes.py""",
    "lab?_*/**/*.py tests/graded/*/start tests/graded/*/solution": """
        stages/test_late_mistakes.py stages/test_open_text.py stages/test_staged_solutions.py""",
    "tests/graded/*/course.toml tests/graded/*/manifest.toml": "solutions/test_freedoms.py",
    "tests/graded/*/mistakes examples/*/mistakes": """
        debugger/test_debug_command.py mistakes/test_demo.py mistakes/test_mistakes.py runner/test_open_failures.py""",
    "lab3_shardkv/**/*.py": "editions/test_shared_code.py",
    # Saved runs: stories, digests, shrunk runs, screens, and the transcripts and examples in the guides.
    "common labs/cluster labs/simulation labs/story labs/traces": "solutions/test_tabled_mistakes.py",
    "common labs/cluster labs/simulation": "simulation/test_kept_schedules.py simulation/test_repeatable.py",
    "common labs/cluster labs/simulation lab1_pbservice/**/*.py": "simulation/test_stuck_runs.py traces/test_page.py",
    """labs/cluster labs/debugger labs/runner labs/screen labs/simulation labs/story labs/traces lab?_*/**/*.py
    labs/grade labs/handout/first-lab tests/graded/lab?""": "docs/test_shown_output.py",
    "common labs/processes examples/lab1-node": "docs/test_by_hand.py docs/test_contract_page.py",
    "tests/graded/lab1/*.py tests/graded/lab1/manifest.toml": "screen/test_last_screen.py",
    "tests/graded/lab1/test_viewservice.py": "grade/test_regrade.py report/test_show.py runner/test_command.py",
    # Handouts: skeletons fit the solutions, and the texts name only files, commands and options that exist.
    """lab?_* tests/graded/*/start tests/graded/*/solution examples docs/README.md docs/languages docs/pictures
    docs/reference docs/students labs/cli labs/runner/options.py setup.cfg setup.py""": "handout/test_handout.py",
    "tests/graded/*/start": "handout/test_student_project.py",
    "tests/graded/lab2/start": "lab2_kvpaxos/test_rsm.py",
    "tests/graded/*/*.py labs/handout": "go/test_handouts.py",
    "tests/graded/*/go": "go/test_handouts.py go/test_skeleton_variants.py go/test_vet.py",
    "labs/go tests/graded/*/go tests/graded/*/start examples/*/start": "starter/test_new.py",
    "labs/handout/first-lab": "catalogue/test_catalogue.py",
    "labs/cli labs/runner/options.py": "docs/test_commands.py",
    "labs/cli labs/grade labs/handout labs/screen labs/support examples tests/graded": "docs/test_pasting.py",
    # Guides with examples or figures that the tests of a package use.
    "docs/authors/assignment.md tests/docs/scenes/authors.py": "course/test_rules.py",
    "docs/students/rare-bugs.md": "runner/test_generated_scenarios.py",
    "docs/authors/checks.md": "mistakes/test_freedoms_command.py",
    "docs/authors/live.md tests/docs/scenes/authors.py": "traces/test_state_table_builder.py",
    "docs/reference/performance.md": "benchmark/test_performance_page.py",
    "docs/staff/autograders.md": "grade/test_grading_services.py grade/test_guides.py",
    "docs/staff/grading.md": "grade/test_guides.py",
    "docs/staff/plan.md lab?_*/*.md": "stages/test_sizes.py",
    "docs/staff/similarity.md": "grade/test_similarity.py",
    "docs/reference/testing.md": "runner/test_pytest_selection.py",
    "docs/reference/trace-format.md": "traces/test_kinds.py traces/test_page.py",
    "docs/students/writing-tests.md": "handout/test_student_project.py",
}
"""Glob patterns of files and folders, from the project's folder, and their guards in `tests`."""


def folders_of_tests() -> list[Path]:
    """Return all folders whose tests the check runs."""
    folders = {file.parent for file in root().glob("tests/*/test_*.py")} | {lab.tests for lab in _checked_labs()}
    return sorted(folder.relative_to(root()) for folder in folders)


def tests_for(paths: Iterable[Path]) -> list[Path]:
    """Return the folders and files with the tests of these paths, none of them inside another. Raises `BadUsage`."""
    folders = folders_of_tests()
    tests: set[Path] = set()
    for path in paths:
        tests.update(_tests_of(_in_project(path), folders))
    return outermost(tests)


def guards_for(paths: Iterable[Path]) -> list[Path]:
    """Return the guards of these paths. A folder has the guards of all files in it. Raises `BadUsage`."""
    changed = [_in_project(path) for path in paths]
    guards: list[Path] = []
    for patterns, names in GUARDS.items():
        guarded = [path.relative_to(root()) for pattern in patterns.split() for path in root().glob(pattern)]
        if any(is_inside(path, guarded) for path in changed) or any(is_inside(path, changed) for path in guarded):
            guards += [TESTS / name for name in names.split()]
    return outermost(guards)


def outermost(paths: Collection[Path]) -> list[Path]:
    """Return the paths that do not lie inside another one, in order."""
    unique = set(paths)
    return sorted(path for path in unique if unique.isdisjoint(path.parents))


def is_inside(path: Path, folders: Collection[Path]) -> bool:
    """Whether a path is one of these folders, or lies below one."""
    return any(path.is_relative_to(folder) for folder in folders)


def _checked_labs() -> list[Lab]:
    """Return the labs whose graded tests the check runs. Those of the tutorial are run by `tests/examples`."""
    return [lab for lab in built_in_labs() if lab.optional or lab.tests.is_relative_to(root() / TESTS)]


def _in_project(path: Path) -> Path:
    """Return a path from the command line as seen from the project's folder. Raises `BadUsage`."""
    if "::" in path.name:
        raise BadUsage(
            f"lab check takes files and folders. To run one test, use: .venv/bin/pytest {shell_words.quote(str(path))}"
        )
    if not path.exists():
        raise BadUsage(f"there is no file or folder {path}. Name a path in the checkout, such as labs/story")
    if not path.resolve().is_relative_to(root().resolve()):
        raise BadUsage(f"{path} is not in the checkout {root()}. To test a solution, use lab test")
    return path.resolve().relative_to(root().resolve())


def _tests_of(path: Path, folders: Collection[Path]) -> list[Path]:
    is_shared_helper = path.parent == TESTS and path.suffix == ".py"
    if is_shared_helper or path in (Path(), TESTS, Path("labs")):
        return [TESTS, *folders]
    if path.match("test_*.py") and path.parent in folders and path.is_relative_to(TESTS):
        return [path]
    tests = [folder for folder in folders if path.is_relative_to(folder) or folder.is_relative_to(path)]
    tests += _tests_of_package(path, folders)
    for pattern, names in TESTED_IN.items():
        if _matches(path, pattern):
            tests += [TESTS / name for name in names.split()]
    return tests or [TESTS / "project"]


def _matches(path: Path, pattern: str) -> bool:
    """Whether a path, or a folder above it, fits the pattern."""
    return any(each.match(pattern) for each in (path, *path.parents))


def _tests_of_package(path: Path, folders: Collection[Path]) -> list[Path]:
    """Return the folder that has the name of a path's package. For a reference solution, add its graded tests."""
    package = path.parts[1] if path.parts[0] == "labs" else path.parts[0]
    tests = [lab.tests.relative_to(root()) for lab in _checked_labs() if lab.package == package]
    if TESTS / package in folders:
        tests.append(TESTS / package)
    return tests
