"""One test from end to end for each command whose other tests call functions."""

from zipfile import ZipFile

import pytest

from tests.commands import lab


@pytest.mark.command("new", "pack")
def test_a_skeleton_can_be_packed(tmp_path):
    lab("new", "lab1", "mine", folder=tmp_path, status=0)
    lab("pack", "lab1", "--submission", "mine", folder=tmp_path, status=0)
    with ZipFile(tmp_path / "lab1.zip") as archive:
        assert "lab1_pbservice/roles.py" in archive.namelist()


@pytest.mark.command("new-lab")
def test_a_new_lab_passes_its_own_tests(tmp_path):
    lab("new-lab", "lock", folder=tmp_path, status=0)
    lab("test", "--course", "lock", "--world", "sim", "--seed", 1, "--out", "run", folder=tmp_path, status=0)


@pytest.mark.command("linearizable")
def test_a_stale_read_is_not_linearizable(tmp_path):
    (tmp_path / "history.jsonl").write_text(
        '{"client": "1", "op": "put", "key": "k", "value": "a", "call": 1, "return": 2}\n'
        '{"client": "2", "op": "get", "key": "k", "result": "", "call": 3, "return": 4}\n'
    )
    assert "not linearizable" in lab("linearizable", "history.jsonl", folder=tmp_path, status=1).stdout


@pytest.mark.slow
def test_the_command_restarts_only_once_if_each_start_of_python_sets_a_variable(tmp_path):
    (tmp_path / "sitecustomize.py").write_text(
        "import os\nos.environ['PYTHONDEVMODE'] = '1'\nprint('start', flush=True)"
    )
    assert lab("--version", status=0, PYTHONPATH=str(tmp_path)).stdout.count("start") == 2


@pytest.mark.command("doctor")
def test_the_doctor_finds_python(tmp_path):
    assert "Python" in lab("doctor", folder=tmp_path, status=0).stdout
