"""Check that `pip install` installs all packages and data files, and that they work with older libraries."""

import configparser
import re
import subprocess
import sys
from importlib.metadata import entry_points

import pytest

from labs import cli
from tests.commands import ROOT


@pytest.fixture
def config() -> configparser.ConfigParser:
    """The content of setup.cfg."""
    read = configparser.ConfigParser()
    read.read(ROOT / "setup.cfg")
    return read


def test_the_changelog_begins_with_this_version(config: configparser.ConfigParser) -> None:
    assert (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1].split()[0] == config["metadata"]["version"]


def test_setup_cfg_lists_every_package(config: configparser.ConfigParser) -> None:
    listed = set(config["options"]["packages"].split())
    folders = {
        file.parent
        for top in (
            "common",
            "labs",
            "lab?_*",
            "tests/graded",
            "examples/counter",
            "examples/transactions",
            "examples/raft",
        )
        for file in ROOT.glob(f"{top}/**/*.py")
        if not file.is_relative_to(ROOT / "tests") or not {"start", "mistakes", "solution"} & {*file.parts}  # data
    }
    there = {".".join(folder.relative_to(ROOT).parts) for folder in folders}
    moved = {name.replace("tests.graded", "labs.graded").replace("examples.counter", "labs.tutorial") for name in there}
    moved = {name.replace("examples.", "labs.") for name in moved}
    assert listed == moved - {"labs.runner.pytest_entry"} | {"labs.graded", "distributed_systems_labs_pytest"}


def test_everything_that_the_harness_reads_is_installed(config: configparser.ConfigParser) -> None:
    """An installed `lab` also needs the templates, styles and scripts beside the modules."""
    patterns = {name: value.replace(",", " ").split() for name, value in config["options.package_data"].items()}
    installed = {
        file
        for package in config["options"]["packages"].split()
        for pattern in (*patterns["*"], *patterns.get(package, ()))
        for file in ROOT.joinpath(*package.split(".")).glob(pattern)
    }
    files = (file for file in ROOT.glob("labs/**/*.*") if file.is_file() and file.suffix not in (".py", ".pyc"))
    assert set(files) <= installed


@pytest.mark.parametrize(("words", "sandbox"), [([], True), (["--no-sandbox"], False)])
def test_grading_uses_the_sandbox_unless_it_is_turned_off(words, sandbox):
    """Versions of click disagree about the default of a flag that turns something off."""
    assert cli.lab.commands["grade"].make_context("grade", ["--out", "out", *words]).params["sandbox"] is sandbox


@pytest.mark.slow
def test_pytest_collects_the_graded_tests_without_the_tools_of_maintainers():
    tools = re.findall(r"(?m)^(\w+)==", (ROOT / "requirements-dev.txt").read_text())
    plugins = [f"-pno:{plugin.name}" for plugin in entry_points(group="pytest11") if plugin.dist.name in tools]
    words = [*plugins, "--assert=plain", "--collect-only", "tests/graded/lab1/test_viewservice.py"]
    code = f"import sys, pytest; sys.modules |= dict.fromkeys({tools}); sys.exit(pytest.main({words}))"
    assert subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=False).returncode == 0
