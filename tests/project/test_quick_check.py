"""Which tests `lab check` runs: for a path, and with and without `--full`."""

import re
import sys
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from labs import cli, layout, testing
from labs.dev_commands import project_check, selection
from labs.support.exit_status import BadUsage
from tests import commands
from tests.commands import ROOT, python

TEST_FILES = [file.relative_to(ROOT) for top in ("tests", "examples") for file in ROOT.glob(f"{top}/**/test_*.py")]
PRINT_COMMAND_MARKS = """
def pytest_report_collectionfinish(items):
    return [f"command: {name}" for item in items for mark in item.iter_markers("command") for name in mark.args]
"""


@pytest.mark.slow
def test_each_command_has_one_quick_test(tmp_path):
    """`lab check` has none, because it is the command that runs them. `lab manual` takes too long."""
    (tmp_path / "command_marks.py").write_text(PRINT_COMMAND_MARKS)
    done = python("-m", "pytest", "--collect-only", "-qq", "--quick", "-p", "command_marks", PYTHONPATH=str(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
    marked = re.findall(r"(?m)^command: (.*)", done.stdout)
    assert sorted(marked) == sorted(set(cli.lab.commands) - {"check", "manual"})


@pytest.fixture
def check(tmp_path, monkeypatch):
    """Run `lab check` with tools that only pretend. Return its exit status and the commands that it has started.

    The pretended pytest selects one test in each file, except in the folder `dropped`. The tool `failing` fails.
    """
    monkeypatch.chdir(ROOT)
    monkeypatch.setattr(project_check, "JUNIT_FILE", str(tmp_path / "tests.xml"))
    monkeypatch.setattr(project_check, "install_tools", lambda *_: None)
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)  # the check removes it, and this puts it back

    def run(*words, dropped="", failing=""):
        started = []

        def start(command, *_):
            started.append(command)
            files = [file for file in TEST_FILES if not (dropped and file.is_relative_to(dropped))]
            cases = "".join(f'<testcase classname="{".".join(file.with_suffix("").parts)}"/>' for file in files)
            (tmp_path / "tests.xml").write_text(f"<testsuites><testsuite>{cases}</testsuite></testsuites>")
            return nullcontext(Mock(wait=lambda: int(command[0] == failing)))

        monkeypatch.setattr(project_check, "start_tool", start)
        return cli.lab.main(["check", *words], standalone_mode=False), started

    return run


def paths_in(command):
    return [word for word in command if word.startswith(("tests", "examples"))]


@pytest.mark.parametrize(("flags", "quick"), [([], True), (["--full"], False)])
def test_only_the_quick_check_leaves_tests_out(flags, quick, check):
    status, (*_, tests) = check(*flags)
    assert (status, "--quick" in tests) == (0, quick)
    assert paths_in(tests) == ["examples/raft", "examples/transactions", "tests"]


@pytest.mark.parametrize(
    ("paths", "tests"),
    [
        ("labs/story", "tests/story"),
        ("labs/story/ labs/story/lines.py tests/story/subjects.py", "tests/story"),
        ("labs/grade/ledger common", "tests/common tests/grade"),
        ("tests/project/test_help.py", "tests/project/test_help.py"),
        ("tests/project/test_help.py labs/doctor.py", "tests/project"),
        ("lab1_pbservice/pbservice/core.py", "tests/graded/lab1 tests/lab1_pbservice"),
        ("lab1_pbservice/README.md", "tests/docs tests/editions tests/graded/lab1 tests/lab1_pbservice tests/stages"),
        ("labs/handout/student.md", "tests/docs tests/handout"),
        ("labs/store.py", "tests/docs tests/live tests/releases"),
        ("tests/graded/lab2/mistakes", "tests/editions tests/graded/lab2 tests/lab_helpers tests/solutions"),
        ("tests/graded/mit2015", "tests/editions tests/lab_helpers"),
        ("examples/raft/mistakes", "examples/raft tests/examples tests/solutions"),
        ("examples/raft", "examples/raft tests/examples"),
        ("examples/raft/test_kvraft.py", "examples/raft tests/examples"),
        ("docs/tools README.md", "tests/docs"),
        (".ci setup.cfg labs/cli", "tests/project"),
        ("tests/commands.py", "examples/raft examples/transactions tests"),
    ],
)
def test_a_path_gets_lint_types_and_its_own_tests(paths, tests, check):
    status, started = check("--no-guards", *paths.split())
    assert status == 0
    assert {"ruff", "lint-imports", "mypy"} <= {command[0] for command in started}
    assert paths_in(started[-1]) == tests.split()


def test_each_package_of_the_harness_has_tests_of_its_own():
    packages = [file.parent for file in ROOT.glob("labs/*/__init__.py")]
    others = {each.name for each in packages if selection.tests_for([each]) != [Path("tests", each.name)]}
    assert others == {"cli", "dev_commands"}


def test_the_tests_of_each_path_make_pytest_load_our_options():
    outside = [folder for folder in selection.folders_of_tests() if not folder.is_relative_to("tests")]
    assert outside
    for path in (each for folder in outside for each in (ROOT / folder, *(ROOT / folder).iterdir())):
        assert any(each.is_relative_to("tests") for each in selection.tests_for([path])), path


def test_each_row_of_the_table_fits_a_path_and_names_folders_of_tests():
    for pattern, names in selection.TESTED_IN.items():
        assert any(ROOT.glob(pattern)), pattern
        assert {Path("tests", name) for name in names.split()} <= set(selection.folders_of_tests())


@pytest.mark.parametrize(
    ("path", "guard"),
    [
        ("tests/graded/lab2", "cluster/test_grading.py"),
        ("tests/graded/lab2/test_paxos.py", "stages/test_assignments.py"),
        ("tests/graded/lab2/paxos_helpers.py", "releases"),
        ("tests/graded/lab1/start", "handout/test_handout.py"),
        ("lab1_pbservice", "solutions/test_tabled_mistakes.py"),
        ("lab1_pbservice", "stages/test_assignments.py"),
        ("lab1_pbservice/pbservice/server.py", "solutions/test_freedoms.py"),
        ("lab3_shardkv/shardmaster", "editions/test_shared_code.py"),
        ("examples/raft/test_raft.py", "cluster/test_grading.py"),
        ("common/host.py", "docs/test_reference.py"),
        ("labs/report", "project/test_package.py"),
        ("labs/report/page.html", "support/test_templates.py"),
        ("labs/cli", "releases"),
        ("labs/runner/options.py", "releases"),
        ("labs/runner/options.py", "docs/test_commands.py"),
        ("labs/scoring", "releases"),
        ("docs", "traces/test_page.py"),
    ],
)
def test_a_path_gets_the_guards_of_all_its_files(path, guard, check):
    status, (*_, tests) = check(path)
    assert status == 0
    assert f"tests/{guard}" in paths_in(tests)


@pytest.mark.parametrize(
    ("path", "guard"),
    [
        ("lab1_pbservice/README.md", "solutions/test_tabled_mistakes.py"),
        ("lab1_pbservice", "editions/test_shared_code.py"),
        ("tests/common", "docs/test_reference.py"),
    ],
)
def test_a_path_does_not_get_the_guards_of_its_neighbours_or_namesakes(path, guard):
    assert Path("tests", guard) not in selection.guards_for([ROOT / path])


def test_no_test_is_chosen_twice_and_the_last_line_counts_the_guards(check, capsys):
    _, (*_, tests) = check("tests/project", "tests/releases/test_moved_names.py")
    guards = ["tests/docs/test_links.py", "tests/grade/test_regrade.py"]
    assert paths_in(tests) == [*guards, "tests/project", "tests/releases/test_moved_names.py"]
    assert capsys.readouterr().out.endswith(" and 2 guards\n")


@pytest.mark.parametrize(("flags", "expected"), [([], 0), (["--full"], 1)])
def test_only_the_full_check_fails_if_a_guard_has_no_selected_test(flags, expected, check):
    guard = "tests/live/test_questions.py"
    status, (*_, tests) = check("lab1_pbservice/README.md", *flags, dropped=guard)
    assert guard in tests
    assert status == expected


def test_each_pattern_of_the_guards_fits_a_path_and_each_guard_exists():
    for patterns, names in selection.GUARDS.items():
        assert not [pattern for pattern in patterns.split() if not any(ROOT.glob(pattern))]
        assert {Path("tests", name) for name in names.split()} <= {*TEST_FILES, *selection.folders_of_tests()}


def test_each_module_with_a_public_name_is_guarded_by_the_reference_and_the_releases():
    public = [getattr(module, name) for module in (testing, layout) for name in module.__all__]
    for module in {each.__module__ for each in public if callable(each)}:
        if module.startswith(("labs.", "common.")):
            guards = selection.guards_for([Path(sys.modules[module].__file__)])
            assert {Path("tests/docs/test_reference.py"), Path("tests/releases")} <= set(guards), module


def test_a_test_that_reads_a_guide_is_among_its_guards():
    for file in TEST_FILES:
        for guide in re.findall(r'/ "(docs/[\w/-]+\.md)"\)\.read_text', (ROOT / file).read_text()):
            chosen = selection.tests_for([ROOT / guide]) + selection.guards_for([ROOT / guide])
            assert selection.is_inside(file, chosen), f"add {file} to the GUARDS of {guide}"


def test_a_path_starts_at_the_current_folder(check, monkeypatch):
    monkeypatch.chdir(ROOT / "labs/story")
    assert paths_in(check("--no-guards", ".", "../report")[1][-1]) == ["tests/report", "tests/story"]


@pytest.mark.parametrize(
    ("path", "message"),
    [("story", "such as labs/story"), ("..", "not in the checkout"), ("tests/go/test_kit.py::test_x", "bin/pytest")],
)
def test_a_wrong_path_is_refused(path, message, check):
    with pytest.raises(BadUsage, match=message):
        check(path)


@pytest.mark.parametrize("tool", ["ruff", "mypy", "pytest"])
def test_the_tests_run_after_a_failed_step_and_the_check_fails(tool, check):
    status, (*_, last) = check("labs/story", failing=tool)
    assert (status, last[0]) == (1, "pytest")


def test_a_test_without_a_mark_cannot_run_a_command():
    for run in (commands.lab, python):
        with pytest.raises(AssertionError, match=r"@pytest\.mark\.slow"):
            run("--version")


@pytest.mark.slow
@pytest.mark.parametrize("options", [["--quick"], ["-m", "not slow"]])
def test_marks_select_the_simulation_and_the_first_sampled_case(options):
    graded = "tests/graded/lab1/test_viewservice.py::test_first_primary"
    sampled = "tests/runner/test_command.py::test_a_run_that_passes"
    slow = f"{__file__}::test_marks_select_the_simulation_and_the_first_sampled_case"
    done = python("-m", "pytest", "--collect-only", "-q", "--world", "both", *options, graded, sampled, slow)
    assert re.findall(r"\S+::\S+", done.stdout) == [f"{graded}[sim]", f"{sampled}[both-2]"]


@pytest.mark.parametrize(
    ("path", "dropped"),
    [
        *((".", folder) for folder in ("tests/grade", "tests/graded/lab2", "examples/raft")),
        ("labs/story", "tests/story"),
        ("tests/go/test_vet.py", "tests/go/test_vet.py"),
    ],
)
def test_the_check_fails_if_a_folder_has_no_selected_test(path, dropped, check, capsys):
    status, _ = check(path, dropped=dropped)
    assert status == 1
    assert f"no test in {dropped}. Add --full" in capsys.readouterr().out
