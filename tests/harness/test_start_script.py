"""Test the script ./lab, which finds a Python, creates .venv if needed, and starts the command. A fake replaces pip."""

import shutil
import subprocess
import sys
import threading
import time
import venv
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

import pytest

from labs import make_venv

ROOT: Final = Path(__file__).parents[2]
REQUIREMENTS: Final = ("requirements.txt", "requirements-dev.txt")


# --- the script ------------------------------------------------------------------------------------------------------


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A checkout with only the files that the script reads."""
    folder = tmp_path / "a checkout"
    (folder / "labs").mkdir(parents=True)
    for name in ("lab", *REQUIREMENTS, "setup.cfg", "pyproject.toml"):
        shutil.copy(ROOT / name, folder / name)
    (folder / "labs" / "make_venv.py").write_text("raise SystemExit('set up')\n")
    return folder


@pytest.fixture
def tools(tmp_path: Path) -> Path:
    """A folder for PATH with the tools that the script needs, but without Python."""
    folder = tmp_path / "tools"
    folder.mkdir()
    for tool in ("sh", "cat", "cksum", "dirname"):
        found = shutil.which(tool)
        assert found
        (folder / tool).symlink_to(found)
    return folder


def start(checkout: Path, tools: Path, *words: str) -> "subprocess.CompletedProcess[str]":
    """Run ./lab with only these tools in its PATH."""
    command = [str(checkout / "lab"), *words]
    return subprocess.run(command, env={"PATH": str(tools)}, capture_output=True, text=True, check=False)


def add_python(tools: Path, name: str, version_is_new: bool, has_venv: bool) -> None:
    """Add a fake Python. It answers the script's two questions, and prints a line instead of doing the setup."""
    script = tools / name
    script.write_text(
        "#!/bin/sh\n"
        f'case "$2" in *version_info*) exit {int(not version_is_new)};; *ensurepip*) exit {int(not has_venv)};; esac\n'
        f'echo "{name} sets up"\nexit 7\n'
    )
    script.chmod(0o755)


def test_no_module_is_imported_from_the_current_folder(checkout: Path, tools: Path, tmp_path: Path) -> None:
    """It may be a folder of submissions, and a student can choose the name of one."""
    (tools / "python3").symlink_to(Path(sys.executable).resolve())
    (tmp_path / "ensurepip.py").write_text("open('imported', 'x')\n")
    subprocess.run([checkout / "lab"], env={"PATH": str(tools)}, cwd=tmp_path, capture_output=True, check=False)
    assert not (tmp_path / "imported").exists()


def test_a_missing_python_is_reported_in_one_line(checkout: Path, tools: Path) -> None:
    done = start(checkout, tools)
    assert done.returncode == 2
    assert done.stderr.count("\n") == 1
    assert "needs Python 3.11 or newer" in done.stderr


def test_an_old_python_is_not_used(checkout: Path, tools: Path) -> None:
    add_python(tools, "python3", version_is_new=False, has_venv=True)
    assert "needs Python 3.11 or newer" in start(checkout, tools).stderr


def test_a_python_without_venv_is_reported(checkout: Path, tools: Path) -> None:
    add_python(tools, "python3", version_is_new=True, has_venv=False)
    done = start(checkout, tools)
    assert done.returncode == 2
    assert done.stderr.count("\n") == 1
    assert "python3 has no venv" in done.stderr


def test_the_first_suitable_python_is_used(checkout: Path, tools: Path) -> None:
    add_python(tools, "python3", version_is_new=False, has_venv=True)
    add_python(tools, "python3.13", version_is_new=True, has_venv=False)
    add_python(tools, "python3.12", version_is_new=True, has_venv=True)
    done = start(checkout, tools)
    assert (done.returncode, done.stdout) == (7, "python3.12 sets up\n")


def test_an_up_to_date_venv_is_used_without_setup(checkout: Path, tools: Path) -> None:
    checksum = "cat requirements*.txt setup.cfg pyproject.toml | cksum"
    said = subprocess.run(["sh", "-c", checksum], cwd=checkout, capture_output=True, text=True, check=True).stdout
    command = checkout / ".venv" / "bin" / "lab"
    command.parent.mkdir(parents=True)
    command.write_text('#!/bin/sh\necho "$#: $1|$2"\nexit 3\n')
    command.chmod(0o755)
    (checkout / ".venv" / "stamp").write_text(f"{checkout} {said}")
    done = start(checkout, tools, "test", "two words")
    assert (done.returncode, done.stdout, done.stderr) == (3, "2: test|two words\n", "")
    with (checkout / "requirements.txt").open("a") as requirements:
        requirements.write("something-new==1\n")
    assert "needs Python" in start(checkout, tools).stderr  # the changed file makes the script repeat the setup


# --- the setup -------------------------------------------------------------------------------------------------------


class Setup:
    """A replacement for `venv` and pip that records how it is called."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.made = 0
        self.installed: list[str] = []
        self.trouble: BaseException | None = None
        """The exception that the next call of pip raises, or None."""

    def create(self, folder: Path, **_: Any) -> None:
        """Replace `venv.create`."""
        time.sleep(0.05)
        self.made += 1
        (folder / "bin").mkdir(exist_ok=True)

    def run(self, command: list[str], **_: Any) -> None:
        """Replace `subprocess.run`."""
        trouble, self.trouble = self.trouble, None
        if trouble is not None:
            raise trouble
        self.installed += [word for before, word in pairwise(command) if before in ("--requirement", "--editable")]

    @property
    def stamp(self) -> str:
        """The content of the stamp file, or "none"."""
        file = self.root / ".venv" / "stamp"
        return file.read_text().strip() if file.exists() else "none"


@pytest.fixture
def setup(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Setup:
    """A checkout with only the files that the setup reads."""
    setup = Setup(tmp_path)
    for name in REQUIREMENTS:
        (tmp_path / name).touch()
    monkeypatch.setattr(venv, "create", setup.create)
    monkeypatch.setattr(subprocess, "run", setup.run)
    return setup


def test_the_setup_installs_requirements_and_checkout_and_writes_its_stamp(setup: Setup) -> None:
    stamp = f"{setup.root} 1"
    assert make_venv.main(setup.root, stamp) == 0
    assert setup.installed == [*(str(setup.root / name) for name in REQUIREMENTS), str(setup.root)]
    assert (setup.made, setup.stamp) == (1, stamp)


def test_a_changed_repository_is_installed_into_the_same_venv(setup: Setup, capsys: pytest.CaptureFixture[str]) -> None:
    make_venv.main(setup.root, f"{setup.root} 1")
    capsys.readouterr()
    assert make_venv.main(setup.root, f"{setup.root} 2") == 0
    assert capsys.readouterr().err.startswith("lab: this repository has changed; updating .venv\n")
    assert setup.made == 1
    assert setup.installed[3:] == setup.installed[:3]
    assert setup.stamp == f"{setup.root} 2"


@pytest.mark.parametrize(
    ("trouble", "status"), [(KeyboardInterrupt(), 130), (subprocess.CalledProcessError(1, ["pip"]), 2)]
)
def test_after_a_failed_setup_the_venv_is_created_anew(setup: Setup, trouble: BaseException, status: int) -> None:
    setup.trouble = trouble
    assert make_venv.main(setup.root, f"{setup.root} 1") == status
    assert setup.stamp == "none"
    half_made = setup.root / ".venv" / "lib" / "half"
    half_made.mkdir(parents=True)
    assert make_venv.main(setup.root, f"{setup.root} 1") == 0
    assert not half_made.exists()
    assert setup.made == 2


def test_a_moved_venv_is_created_anew(setup: Setup) -> None:
    make_venv.main(setup.root, "/elsewhere 1")
    assert make_venv.main(setup.root, f"{setup.root} 1") == 0
    assert setup.made == 2


def test_two_setups_at_the_same_time_create_only_one_venv(setup: Setup) -> None:
    statuses: list[int] = []
    both = [
        threading.Thread(target=lambda: statuses.append(make_venv.main(setup.root, f"{setup.root} 1")))
        for _ in range(2)
    ]
    for one in both:
        one.start()
    for one in both:
        one.join()
    assert statuses == [0, 0]
    assert setup.made == 1
