"""Test how ./lab fills .venv, with the real uv and the real pip."""

import errno
import fcntl
import os
import stat
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from labs import make_venv
from labs.support import installer
from tests.project.small_checkout import SmallCheckout, use_only

pytestmark = pytest.mark.slow


@pytest.fixture
def checkout(tmp_path):
    """A checkout whose user has neither uv nor settings."""
    return SmallCheckout(tmp_path)


@pytest.fixture(params=["uv", "pip"])
def tool(request, checkout):
    checkout.use_wheels()
    if request.param == "uv":
        checkout.add_uv()
    return request.param


@pytest.fixture
def with_uv(checkout):
    checkout.use_wheels()
    checkout.add_uv()
    return checkout


@pytest.fixture
def make(with_uv, monkeypatch):
    """Run the setup in this process, where a test can replace system calls. Return its exit status."""
    use_only(with_uv.variables, monkeypatch)
    return lambda number=1: make_venv.main(with_uv.root, f"{with_uv.root} {number}")


def write(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def fail_with(error):
    def fail(*_, **__):
        raise error

    return fail


def test_both_tools_make_the_same_kind_of_venv(checkout, tool):
    checkout.set_up(PYTHONDONTWRITEBYTECODE="1")
    assert checkout.installer == tool
    assert {file.stem for file in checkout.packages.glob("*.py")} == {"first", "second", "unlisted", "staff"}
    compiled = {file.name.split(".")[0] for file in checkout.packages.glob("__pycache__/*.pyc")}
    assert compiled == {"first", "second", "unlisted"}
    checkout.publish("own", {"own.py": ""})
    subprocess.run([checkout.root / ".venv/bin/pip", "-q", "install", "own"], env=checkout.variables, check=True)
    assert (checkout.packages / "own.py").exists()


def test_a_new_requirement_is_added_to_the_same_venv_and_compiled(checkout, tool):
    checkout.set_up()
    checkout.publish("third", {"third.py": ""})
    (checkout.packages / "kept").touch()
    write(checkout.root / "requirements.txt", "first==1\nsecond==1\nthird==1\n")
    assert "updating .venv" in checkout.set_up(PYTHONDONTWRITEBYTECODE="1")
    assert (checkout.packages / "kept").exists()
    assert [*checkout.packages.glob("__pycache__/third.*.pyc")]
    assert not [*checkout.packages.glob("__pycache__/staff.*.pyc")]


def test_other_users_can_read_a_venv_even_after_a_private_one(with_uv):
    """Files from uv's cache would keep the permissions of the first time."""
    with_uv.set_up(umask=0o077)
    (with_uv.root / ".venv/stamp").unlink()
    with_uv.set_up(umask=0o022)
    status = (with_uv.packages / "first.py").stat()
    assert (stat.S_IMODE(status.st_mode), status.st_nlink) == (0o644, 1)
    assert not [*with_uv.home.iterdir()], "a cache would count against the quota"


def test_a_cache_that_the_user_has_chosen_is_used(with_uv, tmp_path):
    with_uv.set_up(UV_CACHE_DIR=str(tmp_path / "cache"))
    assert [*tmp_path.glob("cache/**/first.py")]


def test_a_python_without_pip_gets_it_from_the_index_if_it_is_there(with_uv, make, monkeypatch):
    monkeypatch.setattr(installer, "_bundled_pip", lambda: None)
    monkeypatch.setattr(installer, "RECENT_PIP", "pip==1")
    monkeypatch.setitem(sys.modules, "ensurepip", None)
    assert make(1) == 0
    with_uv.publish("pip", {"pip/__init__.py": ""})
    assert make(2) == 0
    assert (with_uv.packages / "pip").is_dir()


@pytest.mark.parametrize(("first_quick", "is_replaced"), [(1, False), (1000, True)])
def test_only_a_slow_pip_is_replaced(with_uv, make, monkeypatch, first_quick, is_replaced):
    (with_uv.tools / "uv").unlink()
    with_uv.publish("quick", {"quick.py": ""})
    monkeypatch.setattr(installer, "RECENT_PIP", "quick==1")
    monkeypatch.setattr(installer, "FIRST_QUICK_PIP", first_quick)
    assert make() == 0
    assert (with_uv.packages / "quick.py").exists() == is_replaced


# --- the user's index ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("file", "text", "tool"),
    [
        (".config/pip/pip.conf", "[global]\nindex-url = {index}", "uv"),
        (".pip/pip.conf", "[install]\nno_index = yes\nfind-links =\n  {index}\n  {wheels}", "uv"),
        (".config/uv/uv.toml", "[[index]]\nurl = '{index}'\ndefault = true", "uv"),
        (".config/uv/uv.toml", "[[index]]\nurl = '{index}'\ndefault = true", "pip"),
        (".config/uv/uv.toml", "[pip]\nno-index = true\nfind-links = ['../../../wheels']", "pip"),
    ],
)
def test_each_tool_follows_the_settings_of_either(checkout, file, text, tool):
    write(checkout.home / file, text.format(index=checkout.index.as_uri(), wheels=checkout.wheels))
    if file.endswith("pip.conf"):
        del checkout.variables["PIP_CONFIG_FILE"]
    if tool == "uv":
        checkout.add_uv()
    checkout.set_up()
    assert checkout.installer == tool


def test_uv_ignores_settings_in_the_current_folder(with_uv, tmp_path):
    """It may be a submission."""
    write(tmp_path / "submission/uv.toml", "no valid TOML")
    with_uv.set_up(cwd=tmp_path / "submission")
    assert with_uv.installer == "uv"


def test_if_uv_fails_pip_takes_over_with_its_index_and_mends_its_leftovers(checkout):
    info = checkout.root / f".venv/lib/python3.{sys.version_info.minor}/site-packages/first-1.dist-info"
    half = f"/bin/mkdir '{info}'; printf 'Name: first\\nVersion: 1\\n' >'{info}/METADATA'"
    checkout.add_script("uv", f'[ "$1" != --version ] || exit 0\n{half}\necho "uv is unwell" >&2\nexit 2')
    assert "uv is unwell" in checkout.set_up(UV_DEFAULT_INDEX=checkout.index.as_uri())
    assert checkout.installer == "pip"


# --- failures --------------------------------------------------------------------------------------------------------


def test_a_missing_package_is_named_and_leaves_no_half_of_a_venv(checkout, tool):
    (checkout.wheels / "second-1-py3-none-any.whl").unlink()
    done = checkout.start(LAB_PYTHON=sys.executable)
    assert done.returncode == 2
    assert "second==1" in done.stderr
    assert os.listdir(checkout.root / ".venv") == ["lock"]


@pytest.mark.parametrize(
    ("said", "problem"),
    [
        (f"Caused by: no room (os error {errno.ENOSPC})", "the disk is full"),
        (f"OSError: [Errno {errno.EDQUOT}] in another language", "quota"),
    ],
)
def test_a_full_disk_is_named_in_one_line(checkout, said, problem):
    checkout.add_script("uv", f'[ "$1" != --version ] || exit 0\necho "{said}" >&2\nexit 2')
    done = checkout.start(LAB_PYTHON=sys.executable)
    assert done.returncode == 2
    assert problem in done.stderr.splitlines()[-1]
    assert said not in done.stderr


def test_after_ctrl_c_the_venv_is_created_anew(with_uv, make, monkeypatch):
    assert make(1) == 0
    (with_uv.packages / "old").touch()
    with monkeypatch.context() as patch:
        patch.setattr(installer.Installer, "install_checkout", fail_with(KeyboardInterrupt))
        assert make(2) == 130
    assert make(2) == 0
    assert not (with_uv.packages / "old").exists()


def test_a_moved_venv_is_created_anew(with_uv):
    with_uv.set_up()
    write(with_uv.root / ".venv/stamp", "/elsewhere 1")
    assert "creating .venv" in with_uv.set_up()


def test_a_venv_of_another_python_is_created_anew(make, monkeypatch, capsys):
    make()
    monkeypatch.setattr(sys, "version", "3.99.0")
    assert make() == 0
    assert "creating .venv with Python 3.99.0" in capsys.readouterr().err


# --- a shared server -------------------------------------------------------------------------------------------------


def test_two_setups_at_the_same_time_create_only_one_venv(with_uv):
    with ThreadPoolExecutor() as threads:
        messages = [*threads.map(lambda _: with_uv.set_up(), range(2))]
    assert "".join(messages).count("creating .venv") == 1


def test_a_finished_venv_needs_no_permission_to_write(make, monkeypatch):
    make()
    monkeypatch.setattr(make_venv, "open", fail_with(PermissionError()), raising=False)
    assert make() == 0


def test_a_file_system_without_locks_will_do(make, monkeypatch):
    monkeypatch.setattr(fcntl, "flock", fail_with(OSError(errno.ENOLCK, "No locks available")))
    assert make() == 0


def test_an_open_file_on_nfs_does_not_stop_a_new_venv(with_uv, make, monkeypatch):
    for name in ("in_use.so", "old.py"):
        write(with_uv.root / ".venv/lib/old" / name, "")
    unlink = os.unlink

    def unlink_on_nfs(path, *, dir_fd=None):
        folder, name = os.path.split(path)
        if name.startswith(".nfs"):
            raise OSError(errno.EBUSY, "Device or resource busy")
        if name == "in_use.so":
            os.rename(path, os.path.join(folder, ".nfs0001"), src_dir_fd=dir_fd, dst_dir_fd=dir_fd)
        else:
            unlink(path, dir_fd=dir_fd)

    monkeypatch.setattr(os, "unlink", unlink_on_nfs)
    assert make() == 0
    assert os.listdir(with_uv.root / ".venv/lib/old") == [".nfs0001"]
