"""The sandbox is apart from the rest of the harness."""

import subprocess
import sys

import pytest

from tests.commands import lab

pytestmark = pytest.mark.slow


NOTE_IMPORTS = """
import sys

class Notes:
    def find_spec(self, name, *_):
        if name.startswith("labs."):
            with open(__file__ + ".txt", "a") as file:
                print(name, file=file)

sys.meta_path.insert(0, Notes())
"""


def test_no_process_of_a_students_lab_test_imports_the_sandbox(tmp_path):
    (tmp_path / "sitecustomize.py").write_text(NOTE_IMPORTS)
    words = "test", "viewservice", "-k", "test_first_primary", "--world", "both", "--seeds", 1, "-n", 1
    lab(*words, "--out", tmp_path / "run", PYTHONPATH=str(tmp_path), status=0)
    imported = (tmp_path / "sitecustomize.py.txt").read_text().split()
    assert {"labs.cli", "labs.runner.in_processes", "labs.processes.forkserver"} <= set(imported)
    assert not [name for name in imported if name.startswith("labs.sandbox")]


def test_a_new_server_closes_its_files_without_pythons_closerange():
    """With conda's Python, that function takes a second for each server."""
    program = (
        "import os; from labs.sandbox import confine; os.dup2(1, 900); del os.closerange\n"
        "confine._close_descriptors(); print(os.path.exists('/proc/self/fd/900'))"
    )
    assert subprocess.check_output([sys.executable, "-c", program]) == b"False\n"
