"""Test the rules of Gradescope and Classroom 50, with stand-ins for the programs that our scripts start."""

import json
import os
import subprocess
import sys
import zipfile
from datetime import datetime

import msgspec
import pytest

from labs.course import inherited_course, read_course
from labs.grade.output import github_actions, gradescope
from labs.handout import autograders, gradescope_settings
from tests.commands import LIMIT, ROOT
from tests.grade.test_hidden_tests import HIDDEN
from tests.grade.test_regrade import entry, grade

UNCLEAR = msgspec.structs.replace(entry("c", 0), status="inconclusive")
RUNNER = {"CLASSROOM": "ds", "ASSIGNMENT": "lab1", "SUBMISSION_TAG": "submit/1", "COMMIT_URL": "c", "RELEASE_URL": "r"}


def program(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!/bin/sh\n{text}\n")
    file.chmod(0o755)


def run_script(text, root):
    environment = {"AUTOGRADER_ROOT": str(root), "PATH": f"{root}/bin:{os.environ['PATH']}"}
    return subprocess.run(
        ["sh", "-c", text], env=environment, capture_output=True, text=True, timeout=LIMIT, check=False
    )


def run_autograder(folder, seconds):
    with zipfile.ZipFile(autograders.gradescope(inherited_course(), folder, ["lab1"], seconds)) as archive:
        return archive.read("run_autograder").decode()


def run_setup(tmp_path, old, *others, language="python"):
    for name in ("apt-get", "add-apt-repository", "curl", "tar", *others):
        program(tmp_path / "bin" / name, f'echo {name} "$@"')
    for name in ("python3", "node"):
        program(tmp_path / "bin" / name, f"exit {int(name in old)}")
    program(tmp_path / "source/project/lab", 'echo lab "$@"')
    return run_script((autograders.HERE / "gradescope/setup.sh").read_text().replace("@LANGUAGE@", language), tmp_path)


@pytest.mark.slow
def test_setup_does_not_unpack_another_archive_than_nodes(tmp_path):
    (tmp_path / "node.tar.gz").write_text("damaged")
    done = run_setup(tmp_path, ["node"])
    assert (done.returncode, done.stdout.splitlines()[-1]) == (1, f"{tmp_path}/node.tar.gz: FAILED")


@pytest.mark.parametrize("old", [(), ("python3",), ("node",)])
@pytest.mark.slow
def test_setup_installs_python_and_node_only_if_needed(tmp_path, old):
    done = run_setup(tmp_path, old, "sha256sum")
    assert done.stdout.endswith("lab doctor\n"), done.stderr
    assert ("python3.15-venv" in done.stdout) == ("python3" in old)
    assert ("/bin/node" in done.stdout) == ("node" in old)


@pytest.mark.slow
def test_setup_installs_go_and_prepares_its_cache(tmp_path):
    program(tmp_path / "source/project/.venv/bin/python", 'echo python "$@"')
    done = run_setup(tmp_path, (), "sha256sum", "dpkg", "ln", language="go")
    assert [line.split()[0] for line in done.stdout.splitlines()[-6:-1]] == ["curl", "sha256sum", "tar", "ln", "lab"]
    assert done.stdout.endswith("python -m labs.sandbox.toolchains\n")


@pytest.mark.slow
def test_names_and_hidden_tests_reach_the_grader_as_they_are(tmp_path):
    name = "week 1's $HOME @SECONDS@"
    (tmp_path / "course.toml").write_text(f'labs = ["lab1"]\ncheckpoints."{name}" = ["viewservice"]')
    (tmp_path / "secret").mkdir()
    (tmp_path / "secret/test_more.py").write_text(HIDDEN)
    course = read_course(str(tmp_path))
    with zipfile.ZipFile(autograders.gradescope(course, tmp_path, [name], None, hidden=tmp_path / "secret")) as archive:
        assert [each for each in archive.namelist() if "test_more" in each] == ["hidden/test_more.py"]
        program(tmp_path / "source/project/lab", 'printf "%s|" "$@"')
        said = run_script(archive.read("run_autograder").decode(), tmp_path).stdout
    assert f"|--lab|{name}|--tests|{tmp_path}/source/hidden|" in said


@pytest.mark.slow
def test_the_time_limit_fits_into_the_longest_timeout(tmp_path, capsys):
    script = run_autograder(tmp_path, 3000)
    assert "seconds=2340 " in script
    assert "deadline=2380 " in script
    assert "a timeout of 40 minutes" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("tests", "seconds", "expected"),
    [
        (26, None, (0.5, 10, 540, True)),
        (116, None, (2, 10, 540, True)),
        (348, None, (4, 20, 1140, True)),
        (116, 1200, (2, 30, 1200, True)),
        (116, 100, (4, 10, 100, False)),
        (2000, None, (4, 40, 2340, False)),
    ],
)
def test_the_container_and_the_timeout_fit_the_tests(tests, seconds, expected):
    assert gradescope_settings.choose(tests, seconds) == expected


@pytest.mark.slow
def test_a_grader_that_hangs_is_stopped_and_its_results_count(tmp_path, monkeypatch):
    monkeypatch.setattr(autograders, "GRACE_PERIOD", 0)
    script = run_autograder(tmp_path, 1)
    program(tmp_path / "source/project/lab", "exec sleep 1000")
    assert run_script(script, tmp_path).returncode == 124
    assert "no grade" in json.loads((tmp_path / "results/results.json").read_text())["output"]
    (tmp_path / "results/results.json").write_text('{"score": 2}')
    assert run_script(script, tmp_path).returncode == 0


def test_gradescope_does_not_show_a_test_without_a_verdict_as_failed():
    found = gradescope.results(grade(entry("a", 2), entry("b", 0), UNCLEAR, entry("d", 0, ran=False)))
    assert found["score"] == 2
    assert "1 inconclusive: submit again" in found["output"]
    assert [(test["name"], test.get("status"), test.get("score")) for test in found["tests"]] == [
        ("s: a", "passed", 2),
        ("s: b", "failed", 0),
        ("s: c (inconclusive: 0 of 2 points)", None, None),
        ("s: d (did not run: 0 of 2 points)", None, None),
    ]


def test_classroom_50_gets_its_result_in_whole_points(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    partly = msgspec.structs.replace(entry("b", 0), points=1.2)
    github_actions.write(grade(entry("a", 2), partly, UNCLEAR), {"GITHUB_OUTPUT": "output", **RUNNER})
    found = json.loads((tmp_path / "result.json").read_text(), parse_float=str)
    assert datetime.fromisoformat(found.pop("datetime")).tzname() == "UTC"
    assert found == {
        "schema": "classroom50/result/v1",
        "classroom": "ds",
        "assignment": "lab1",
        "submission": "submit/1",
        "commit": "c",
        "release": "r",
        "review": "c",
        "score": 4,
        "max-score": 6,
        "tests": [{"test-name": "s (inconclusive)", "passed": False, "score": 4, "max-score": 6}],
    }


@pytest.mark.parametrize(("outcome", "runner"), [("graded", {}), ("broken", RUNNER)])
def test_there_is_no_result_elsewhere_or_if_the_harness_failed(tmp_path, monkeypatch, outcome, runner):
    monkeypatch.chdir(tmp_path)
    github_actions.write(grade(entry("a", 0), outcome=outcome), {"GITHUB_OUTPUT": "output", **runner})
    assert not (tmp_path / "result.json").exists()


@pytest.mark.parametrize(("status", "expected"), [(0, 0), (3, 0), (2, 2)])
@pytest.mark.slow
def test_the_guides_autograder_fails_only_without_a_grade(tmp_path, status, expected):
    script = (ROOT / "docs/staff/autograders.md").read_text().split("```python")[1].split("```")[0]
    program(tmp_path / "lab", f"exit {status}")
    assert subprocess.call([sys.executable, "-c", script], cwd=tmp_path, env={"TMPDIR": str(tmp_path)}) == expected
