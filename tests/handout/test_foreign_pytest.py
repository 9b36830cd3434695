"""Test a pytest from outside a handout's environment."""

import os
import shutil
import subprocess
import sys

from tests.commands import ROOT


def test_a_pytest_without_our_packages_names_the_right_commands(tmp_path):
    shutil.copy(ROOT / "labs/handout/settings/student.toml", tmp_path / "pyproject.toml")
    shutil.copy(ROOT / "labs/handout/settings/conftest.py.in", tmp_path / "conftest.py")
    code = "import sys, pytest; sys.modules['msgspec'] = None; sys.exit(pytest.main([]))"
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
    )
    assert done.stderr.strip() == "This pytest lacks msgspec. Use ./lab test, or .venv/bin/pytest."
