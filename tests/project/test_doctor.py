"""Test `lab doctor`."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from labs import cli, doctor
from labs.sandbox import layers


def runtime(folder: Path, name: str, text: str) -> None:
    """Create a program with this shell script."""
    program = folder / name
    program.write_text(f"#!/bin/sh\n{text}\n")
    program.chmod(0o755)


def test_the_runtimes_of_other_languages_are_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    runtime(tmp_path, "node", "echo v20.1.2")
    runtime(tmp_path, "go", "echo go version go1.22.3 linux/amd64")
    finding = doctor._runtimes()
    assert (finding.found, finding.ok, finding.consequence) == ("node 20.1.2, go 1.22.3", True, "")


def test_a_missing_or_broken_runtime_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    runtime(tmp_path, "node", "echo libnode.so is missing >&2; exit 1")
    finding = doctor._runtimes()
    assert (finding.found, finding.ok) == ("node, which does not run (libnode.so is missing)", False)
    assert finding.consequence == "submissions whose lab.toml needs node or go cannot be run"


def test_what_to_install_is_shown_with_its_brackets(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        doctor, "run_checks", lambda _: [doctor.MachineCheck("uvloop", "none", False, "pip install -e '.[fast]'")]
    )
    shown = CliRunner().invoke(cli.lab, ["doctor"]).output
    assert "pip install -e '.[fast]'" in shown


def test_the_last_line_says_whether_everything_is_there() -> None:
    python = doctor.MachineCheck("Python", "3.12", True)
    assert doctor.conclusion([python, doctor.MachineCheck("Sandbox: user", "no", False)]).startswith("Everything")
    assert doctor.conclusion([python, doctor.MachineCheck("Memory", "0.1 GiB", False)]).endswith("has: Memory")


@pytest.mark.parametrize(("missing", "warnings"), [({"landlock"}, 0), ({"landlock", "processes", "network"}, 2)])
def test_it_warns_if_servers_could_share_files(
    monkeypatch: pytest.MonkeyPatch, missing: set[str], warnings: int
) -> None:
    found = [layers.Layer(name, name not in missing, "") for name in layers.LAYER_DESCRIPTIONS]
    monkeypatch.setattr(doctor, "_go_simulation", lambda _: [])
    monkeypatch.setattr(layers, "probe", lambda _: layers.ProbeResult(found, exposed=False))
    assert sum("ignore cut links" in finding.consequence for finding in doctor.run_checks()) == warnings
