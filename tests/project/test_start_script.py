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
from tests.commands import ROOT

pytestmark = pytest.mark.slow


REQUIREMENTS: Final = ("requirements.txt", "requirements-staff.txt")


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
    for tool in ("sh", "cat", "cksum", "dirname", "readlink"):
        found = shutil.which(tool)
        assert found
        (folder / tool).symlink_to(found)
    return folder


def start(checkout: Path, tools: Path, *words: str, **variables: str) -> "subprocess.CompletedProcess[str]":
    """Run ./lab with only these tools in its PATH."""
    command = [str(checkout / "lab"), *words]
    return subprocess.run(command, env={"PATH": str(tools), **variables}, capture_output=True, text=True, check=False)


def add_python(tools: Path, name: str, version_is_new: bool, has_venv: bool) -> None:
    """Add a fake Python. It answers the script's questions, and prints a line instead of doing the setup."""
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


@pytest.mark.parametrize("name", ["python3.14", "python3.15", "python"])
def test_a_python_with_another_name_is_found(checkout, tools, name):
    add_python(tools, name, version_is_new=True, has_venv=True)
    assert start(checkout, tools).stdout == f"{name} sets up\n"


# --- a real .venv ----------------------------------------------------------------------------------------------------

WITHOUT_PIP: Final = """
import venv

def create(folder, with_pip, **options):
    venv.EnvBuilder(**options).create(folder)
    (packages,) = folder.glob("lib/*/site-packages")
    (packages / "pip.py").touch()
    (packages / "labs.pth").write_text(str(folder.parent))
    (folder / "bin/lab").write_text(f"#!/bin/sh\\nexec '{folder}/bin/python' -Pc 'import labs; print(42)'")
    (folder / "bin/lab").chmod(0o755)

venv.create = create
"""


@pytest.fixture
def installed(checkout, tools):
    """A checkout with a real .venv, in which pip does nothing and `lab` prints 42."""
    (checkout / "labs/make_venv.py").write_text(WITHOUT_PIP + Path(make_venv.__file__).read_text())
    assert start(checkout, tools, LAB_PYTHON=sys.executable).stdout == "42\n"
    return checkout


def test_the_script_works_through_symbolic_links(installed, tools, tmp_path):
    (tools / "lab").symlink_to("../a checkout/lab")
    (installed / "linked tools").symlink_to(tools)
    (tmp_path / "lab").symlink_to(installed / "linked tools/lab")
    done = start(tmp_path, tools)
    assert (done.stdout, done.stderr) == ("42\n", "")


@pytest.mark.parametrize("lost", ["bin/python", "bin/lab", "lib"])
def test_a_venv_that_no_longer_works_is_created_anew(installed, tools, lost):
    """After an upgrade, Python looks for its packages in a folder of `lib` that does not exist."""
    (tools / "python3").symlink_to(Path(sys.executable).resolve())
    (installed / ".venv" / lost).rename(installed / "lost")
    done = start(installed, tools)
    assert done.stdout == "42\n"
    assert "creating .venv" in done.stderr


def test_the_checkout_is_found_if_python_ignores_the_pth_file(installed, tools):
    next(installed.glob(".venv/lib/*/site-packages/labs.pth")).unlink()
    done = start(installed, tools)
    assert (done.stdout, done.stderr) == ("42\n", "")


def test_a_chosen_python_is_kept_after_an_update(installed, tools):
    add_python(tools, "python3", version_is_new=True, has_venv=True)
    (installed / "setup.cfg").write_text("changed")
    done = start(installed, tools)
    assert done.stdout == "42\n"
    assert "updating .venv" in done.stderr


def test_choosing_a_missing_python_leaves_the_venv_alone(installed, tools):
    done = start(installed, tools, LAB_PYTHON="pyton")
    assert done.returncode == 2
    assert "LAB_PYTHON=pyton does not start" in done.stderr
    assert start(installed, tools, LAB_PYTHON=sys.executable).stderr == ""


def test_the_python_of_a_compiled_solution_is_used_once_it_is_there(installed, tools):
    (installed / "labs/python-version").write_text("3.99\n")
    done = start(installed, tools)
    assert done.stdout == "42\n", "the other labs and `lab update` work without it"
    assert "needs Python 3.99" in done.stderr
    add_python(tools, "python3.99", version_is_new=True, has_venv=True)
    assert start(installed, tools).stdout == "python3.99 sets up\n"


# --- the setup -------------------------------------------------------------------------------------------------------


class Setup:
    """A replacement for `venv` and pip that records how it is called."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.made = 0
        self.installed: list[str] = []
        self.trouble: BaseException | None = None
        """The exception that the next call of pip raises, or None."""

    def create(self, folder: Path, symlinks: bool = False, **_: Any) -> None:
        """Replace `venv.create`."""
        assert symlinks, "some Pythons abort when they are copied"
        time.sleep(0.05)
        self.made += 1
        (folder / "bin").mkdir(exist_ok=True)
        (folder / "bin" / "lab").touch()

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
    for name in (*REQUIREMENTS, "requirements-dev.txt"):  # only `lab check` installs the last one
        (tmp_path / name).touch()
    monkeypatch.setattr(venv, "create", setup.create)
    monkeypatch.setattr(subprocess, "run", setup.run)
    monkeypatch.setattr(subprocess, "check_output", lambda *_, **__: f"{sys.version}\n")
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


def test_a_venv_of_another_python_is_created_anew(setup, monkeypatch):
    make_venv.main(setup.root, f"{setup.root} 1")
    monkeypatch.setattr(subprocess, "check_output", lambda *_, **__: "3.99.0\n")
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
