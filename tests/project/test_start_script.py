"""Test the script ./lab, which finds a Python, creates .venv if needed, and starts the command."""

import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.project.small_checkout import SmallCheckout

pytestmark = pytest.mark.slow


@pytest.fixture
def checkout(tmp_path):
    checkout = SmallCheckout(tmp_path)
    checkout.use_wheels()
    return checkout


def add_python(checkout, name, version_is_new, has_venv):
    """Add a fake Python. It answers the script's questions, and prints a line instead of doing the setup."""
    answers = f"*version_info*) exit {int(not version_is_new)};; *ensurepip*) exit {int(not has_venv)};;"
    checkout.add_script(
        name, f'case "$2" in {answers} "import venv" | "import sys") exit 0;; esac\necho "{name} sets up"\nexit 7'
    )


def make_handout(checkout):
    for tool in ("grep", "head", "sed", "tail"):
        (checkout.tools / tool).symlink_to(shutil.which(tool))
    (checkout.root / "labs/release.toml").touch()
    (checkout.root / "labs/harness.whl").write_text("PK")


def test_no_module_is_imported_from_the_current_folder(checkout, tmp_path):
    """It may be a folder of submissions, and a student can choose the name of one."""
    (checkout.tools / "python3").symlink_to(Path(sys.executable).resolve())
    (tmp_path / "venv.py").write_text("open('imported', 'x')\n")
    checkout.add_uv()
    checkout.start(cwd=tmp_path)
    assert not (tmp_path / "imported").exists()


def test_a_missing_python_is_reported_in_one_line(checkout):
    done = checkout.start()
    assert done.returncode == 2
    assert done.stderr.count("\n") == 1
    assert "needs Python 3.15 or newer" in done.stderr


def test_an_old_python_is_not_used(checkout):
    add_python(checkout, "python3", version_is_new=False, has_venv=True)
    assert "needs Python 3.15 or newer" in checkout.start().stderr


def test_a_python_without_venv_is_reported(checkout):
    add_python(checkout, "python3", version_is_new=True, has_venv=False)
    done = checkout.start()
    assert done.returncode == 2
    assert done.stderr.count("\n") == 1
    assert "python3 has no venv" in done.stderr
    assert "Without root, install uv" in done.stderr


def test_with_uv_a_python_needs_no_pip(checkout):
    add_python(checkout, "python3", version_is_new=True, has_venv=False)
    checkout.add_uv()
    assert checkout.start().stdout == "python3 sets up\n"


def test_an_update_of_a_handout_needs_no_pip(checkout):
    add_python(checkout, "python3", version_is_new=True, has_venv=False)
    make_handout(checkout)
    assert checkout.start("update").stdout == "python3 sets up\n"


@pytest.mark.parametrize("is_new", [False, True], ids=["too old", "without venv"])
def test_the_first_suitable_python_is_used(checkout, is_new):
    add_python(checkout, "python3", version_is_new=is_new, has_venv=not is_new)
    add_python(checkout, "python3.15", version_is_new=True, has_venv=True)
    done = checkout.start()
    assert (done.returncode, done.stdout) == (7, "python3.15 sets up\n")


def test_an_up_to_date_venv_is_used_without_setup(checkout):
    checksum = "cat requirements*.txt setup.cfg pyproject.toml | cksum"
    said = subprocess.run(["sh", "-c", checksum], cwd=checkout.root, capture_output=True, text=True, check=True).stdout
    command = checkout.root / ".venv" / "bin" / "lab"
    command.parent.mkdir(parents=True)
    command.write_text('#!/bin/sh\necho "$#: $1|$2"\nexit 3\n')
    command.chmod(0o755)
    (checkout.root / ".venv" / "stamp").write_text(f"{checkout.root} {said}")
    done = checkout.start("test", "two words")
    assert (done.returncode, done.stdout, done.stderr) == (3, "2: test|two words\n", "")
    with (checkout.root / "requirements.txt").open("a") as requirements:
        requirements.write("something-new==1\n")
    assert "needs Python" in checkout.start().stderr  # the changed file makes the script repeat the setup


@pytest.mark.parametrize("name", ["python3.15", "python"])
def test_a_python_with_another_name_is_found(checkout, name):
    add_python(checkout, name, version_is_new=True, has_venv=True)
    assert checkout.start().stdout == f"{name} sets up\n"


def test_the_python_of_a_mac_without_developer_tools_is_skipped(checkout):
    checkout.add_script("python3", "echo 'xcode-select: note: No developer tools were found' >&2; exit 1")
    add_python(checkout, "python3.15", version_is_new=True, has_venv=True)
    done = checkout.start()
    assert (done.stdout, done.stderr) == ("python3.15 sets up\n", "")


def test_the_path_of_the_checkout_comes_from_the_system_and_not_from_the_shell(checkout):
    """On macOS, only the program `pwd` knows the true spelling."""
    checkout.add_script("python3", 'case $4 in labs.make_venv) echo "$5"; exit 7;; esac')
    true_spelling = checkout.root.with_name("true spelling")
    true_spelling.symlink_to(checkout.root)
    checkout.add_script("pwd", f"echo '{true_spelling}'")
    assert checkout.start().stdout == f"{true_spelling}\n"


# --- a handout with a conflict ---------------------------------------------------------------------------------------


@pytest.fixture
def conflicted(checkout):
    add_python(checkout, "python3", version_is_new=True, has_venv=True)
    make_handout(checkout)
    (checkout.root / "setup.cfg").write_text("<<<<<<< HEAD\n")
    return checkout


def test_the_command_for_the_repair_can_be_pasted(conflicted, tmp_path):
    script = tmp_path / "Ann's lab"
    script.symlink_to(conflicted.root / "lab")
    assert shlex.split(conflicted.start(script=script).stderr.partition("run: ")[2]) == [str(script), "update"]


@pytest.mark.parametrize("content", [None, "PK, and then cut off by a full disk"])
def test_a_lost_wheel_is_reported_and_that_of_the_handout_runs_the_update(conflicted, content, tmp_path):
    (tmp_path / "handout/labs").mkdir(parents=True)
    (wheel := conflicted.root / "labs/harness.whl").rename(tmp_path / "handout/labs/harness.whl")
    if content:
        wheel.write_text(content)
    (line,) = conflicted.start("update").stderr.splitlines()
    assert "labs/harness.whl is missing or damaged" in line
    assert conflicted.start("update", tmp_path / "handout").stdout == "python3 sets up\n"


def test_an_update_outside_of_a_repository_needs_no_git(conflicted):
    assert conflicted.start("update").stdout == "python3 sets up\n"


# --- a real .venv ----------------------------------------------------------------------------------------------------


@pytest.fixture
def installed(checkout):
    checkout.add_uv()
    checkout.set_up()
    return checkout


def test_the_script_works_through_symbolic_links(installed, tmp_path):
    (installed.tools / "lab").symlink_to("../a checkout/lab")
    (installed.root / "linked tools").symlink_to(installed.tools)
    (tmp_path / "lab").symlink_to(installed.root / "linked tools/lab")
    done = installed.start(script=tmp_path / "lab")
    assert (done.stdout, done.stderr) == ("42\n", "")


@pytest.mark.parametrize("lost", ["bin/python", "bin/lab", "lib"])
def test_a_venv_that_no_longer_works_is_created_anew(installed, lost):
    """After an upgrade, Python looks for its packages in a folder of `lib` that does not exist."""
    (installed.tools / "python3").symlink_to(Path(sys.executable).resolve())
    (installed.root / ".venv" / lost).rename(installed.root / "lost")
    done = installed.start()
    assert done.stdout == "42\n"
    assert "creating .venv" in done.stderr


def test_the_checkout_is_found_if_python_ignores_the_pth_file(installed):
    next(installed.root.glob(".venv/lib/*/site-packages/labs.pth")).unlink()
    done = installed.start()
    assert (done.stdout, done.stderr) == ("42\n", "")


def test_a_chosen_python_is_kept_after_an_update(installed):
    add_python(installed, "python3", version_is_new=True, has_venv=True)
    (installed.root / "setup.cfg").write_text("changed")
    done = installed.start()
    assert done.stdout == "42\n"
    assert "updating .venv" in done.stderr


def test_choosing_a_missing_python_leaves_the_venv_alone(installed):
    done = installed.start(LAB_PYTHON="pyton")
    assert done.returncode == 2
    assert "LAB_PYTHON=pyton does not start" in done.stderr
    assert installed.start(LAB_PYTHON=sys.executable).stderr == ""


def test_the_python_of_a_compiled_solution_is_used_once_it_is_there(installed):
    (installed.root / "labs/python-version").write_text("3.99\n")
    done = installed.start()
    assert done.stdout == "42\n", "the other labs and `lab update` work without it"
    assert "needs Python 3.99" in done.stderr
    add_python(installed, "python3.99", version_is_new=True, has_venv=True)
    assert installed.start().stdout == "python3.99 sets up\n"
