"""The fork server compiles a submission in advance. That must not harm it, and servers must import the same code."""

import subprocess
import sys
from pathlib import Path

import pytest

from labs.sandbox.bytecode_cache import MAX_BYTECODE_BYTES

pytestmark = pytest.mark.slow


IMPORT = """
import importlib, sys
from pathlib import Path
from labs.sandbox.bytecode_cache import BytecodeFinder

package = Path(sys.argv[1])
sys.meta_path.insert(0, BytecodeFinder([package]))
sys.path.insert(0, str(package.parent))
for name in sys.argv[2:]:
    module = importlib.import_module(name)
    print(module.said, type(module.__loader__).__name__)
"""


def imported(folder: Path, files: dict[str, str], *names: str) -> str:
    """Write and compile a package `theirs`. Import these modules, and return all output."""
    for name, text in files.items():
        (folder / "theirs" / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / "theirs" / name).write_text(text)
    command = [sys.executable, "-B", "-c", IMPORT, str(folder / "theirs"), *names]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout


def long_texts(count: int) -> str:
    """Return a short module that needs `count` times 4 kB when it is compiled."""
    texts = ",".join(f"'x' * 4000 + '{number}'" for number in range(count))
    return f"said = len([{texts}])"


def test_modules_are_read_in_advance_but_not_run(tmp_path: Path) -> None:
    files = {"__init__.py": "said = 1", "a/__init__.py": "", "a/b.py": "from .. import said", "c.py": "print('ran')"}
    assert imported(tmp_path, files, "theirs", "theirs.a.b") == "1 _Loader\n1 _Loader\n"


def test_a_package_is_preferred_to_a_module_with_the_same_name(tmp_path: Path) -> None:
    files = {"a.py": "said = 'module'", "a/__init__.py": "said = 'package'", "a/__init__.pyi": ""}
    assert imported(tmp_path, files, "theirs.a") == "package SourceFileLoader\n"


def test_odd_names_of_files_do_no_harm(tmp_path: Path) -> None:
    files = dict.fromkeys(("..py", "...py", ".py", "b.py/c.py", "a.py"), "said = 1")
    assert imported(tmp_path, files, "theirs.a") == "1 _Loader\n"


def test_a_module_that_is_too_large_is_compiled_by_the_server(tmp_path: Path) -> None:
    assert imported(tmp_path, {"a.py": long_texts(1000)}, "theirs.a") == "1000 SourceFileLoader\n"


def test_the_compiler_prints_no_warnings(tmp_path: Path) -> None:
    """Each warning quotes its line. So a small module could fill the disk with the fork server's output."""
    assert imported(tmp_path, {"module.py": "1 is 1\n"}) == ""
    assert (tmp_path / "theirs" / "__pycache__").is_dir()


def test_the_compiler_writes_only_a_limited_number_of_bytes(tmp_path: Path) -> None:
    imported(tmp_path, {"broken.py": "(", **{f"module{number}.py": long_texts(250) for number in range(10)}})
    assert MAX_BYTECODE_BYTES < sum(file.stat().st_size for file in tmp_path.rglob("*.pyc")) < 2 * MAX_BYTECODE_BYTES
