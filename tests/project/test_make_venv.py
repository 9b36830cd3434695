"""Test how ./lab fills .venv, with the real uv and the real pip."""

import errno
import fcntl
import os
import stat
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from labs import make_venv
from labs.support import installer
from labs.update.release import write_checksums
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
    return lambda number=1: make_venv.main(with_uv.root, f"{with_uv.root} {number} 100")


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
    assert (with_uv.root / ".venv/bin/pip").is_file()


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
    ("file", "text", "tools", "expected"),
    [
        (".config/pip/pip.conf", "[global]\nindex-url = {index}", "both", "pip"),
        (".config/pip/pip.conf", "[global]\nindex-url = {index}\nrequire-virtualenv = maybe", "both", "uv"),
        (".pip/pip.conf", "[install]\nno_index = yes\nfind-links =\n  {index}\n  {wheels}\nabi = none", "both", "uv"),
        (".config/uv/uv.toml", "[[index]]\nurl = '{index}'\ndefault = true", "both", "uv"),
        (".config/uv/uv.toml", "[[index]]\nurl = '{index}'\ndefault = true", "pip", "pip"),
        (".config/uv/uv.toml", "[pip]\nno-index = true\nfind-links = ['../../../wheels']", "pip", "pip"),
    ],
)
def test_the_configured_tool_installs_or_else_the_other_with_its_settings(checkout, file, text, tools, expected):
    """Pip refuses to work with `require-virtualenv = maybe`, and with `abi` alone."""
    write(checkout.home / file, text.format(index=checkout.index.as_uri(), wheels=checkout.wheels))
    if file.endswith("pip.conf"):
        del checkout.variables["PIP_CONFIG_FILE"]
    if tools == "both":
        checkout.add_uv()
    checkout.set_up()
    assert checkout.installer == expected


def test_a_setting_that_pip_does_not_get_is_named_once(checkout):
    checkout.use_wheels()
    messages = checkout.set_up(UV_INDEX_OURS_PASSWORD="secret")
    assert messages.count("pip does not get these settings of uv: UV_INDEX_OURS_PASSWORD\n") == 1
    assert "secret" not in messages


@pytest.mark.parametrize("place", ["global", "install", "variables"])
def test_pip_installs_into_the_venv_whatever_its_settings_say(checkout, tmp_path, place):
    elsewhere = tmp_path / "elsewhere"
    settings = dict.fromkeys(("user", "require-virtualenv", "break-system-packages", "dry-run"), "true")
    settings |= dict.fromkeys(("target", "prefix", "root", "python"), str(elsewhere))
    checkout.use_wheels()
    if place == "variables":
        checkout.variables |= {"PIP_" + name.upper().replace("-", "_"): value for name, value in settings.items()}
    else:
        write(
            tmp_path / "pip.conf", f"[{place}]\n" + "".join(f"{name} = {value}\n" for name, value in settings.items())
        )
        checkout.variables["PIP_CONFIG_FILE"] = str(tmp_path / "pip.conf")
    checkout.set_up()
    assert not elsewhere.exists()
    assert not (checkout.home / ".local").exists()


@pytest.mark.parametrize(("setting", "expected"), [("target", "pip"), ("prefix", "pip"), ("python", "uv")])
def test_the_settings_of_uv_send_no_package_elsewhere(with_uv, tmp_path, setting, expected):
    write(with_uv.home / ".config/uv/uv.toml", f"[pip]\nsystem = true\n{setting} = '{tmp_path}/elsewhere'")
    with_uv.set_up(UV_SYSTEM_PYTHON="1", VIRTUAL_ENV=str(tmp_path / "elsewhere"))
    assert with_uv.installer == expected
    assert not (tmp_path / "elsewhere").exists()


def test_uv_ignores_settings_in_the_current_folder(with_uv, tmp_path):
    """It may be a submission."""
    write(tmp_path / "submission/uv.toml", "no valid TOML")
    with_uv.set_up(cwd=tmp_path / "submission")
    assert with_uv.installer == "uv"


def test_if_uv_fails_pip_takes_over_with_its_index_and_mends_its_leftovers(checkout):
    info = f"${{2%/bin/python}}/lib/python3.{sys.version_info.minor}/site-packages/first-1.dist-info"
    half = f"""until [ "$1" = --python ]; do shift; done
        /bin/mkdir "{info}"; printf 'Name: first\\nVersion: 1\\n' >"{info}/METADATA" """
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


def test_a_uv_that_cannot_start_is_named_and_pip_takes_over(checkout):
    checkout.use_wheels()
    checkout.add_script("uv", "")
    (checkout.tools / "uv").write_text("#!/no/such/interpreter\n")
    assert "cannot start uv" in checkout.set_up()


def test_pip_shows_why_it_has_found_no_package(checkout, tmp_path):
    done = checkout.start(LAB_PYTHON=sys.executable, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(tmp_path / "typo"))
    assert str(tmp_path / "typo") in done.stderr


def test_an_update_is_advised_only_if_a_file_of_the_course_has_changed(with_uv):
    requirements = with_uv.root / "requirements.txt"
    write(requirements, "missing==1\n")
    write_checksums(with_uv.root)
    assert "lab update" not in with_uv.start(LAB_PYTHON=sys.executable).stderr
    write(requirements, "mistyped==1\n")
    last_line = with_uv.start(LAB_PYTHON=sys.executable, cwd=with_uv.root).stderr.splitlines()[-1]
    assert "requirements.txt differs" in last_line
    assert last_line.endswith(" ./lab update")


def test_an_installation_that_has_installed_nothing_is_a_failure(checkout):
    checkout.use_wheels()
    checkout.add_script("uv", "exit 0")
    done = checkout.start(LAB_PYTHON=sys.executable)
    assert done.returncode == 2
    assert "the command `lab` is missing" in done.stderr


# --- a .venv that works ----------------------------------------------------------------------------------------------


def contents(folder):
    return {file: file.read_bytes() for file in folder.rglob("*") if file.is_file() and not file.is_symlink()}


@pytest.mark.parametrize("error", [KeyboardInterrupt, OSError(errno.ENOSPC, ""), installer.InstallFailed("offline")])
@pytest.mark.parametrize("is_update", [True, False])
def test_a_failure_at_the_last_step_leaves_the_venv_as_it_was(with_uv, make, monkeypatch, error, is_update):
    assert make(1) == 0
    if not is_update:
        monkeypatch.setattr(make_venv, "_works", lambda folder: folder.name != ".venv")  # as for another Python
    before = contents(with_uv.root / ".venv")
    with_uv.publish("third", {"third.py": ""})
    write(with_uv.root / "requirements.txt", "third==1\n")
    monkeypatch.setattr(make_venv, "_relocate", fail_with(error))
    assert make(2) == (130 if error is KeyboardInterrupt else 2)
    assert contents(with_uv.root / ".venv") == before


def test_a_tool_that_replaces_a_package_does_not_touch_the_old_files(checkout, tool, monkeypatch):
    """The new environment begins with hard links to them."""
    checkout.set_up()
    before = contents(checkout.root / ".venv")
    checkout.publish("second", {"second.py": "answer = 3"})
    use_only(checkout.variables, monkeypatch)
    write(checkout.root / "requirements.txt", f"second @ {(checkout.wheels / 'second-1-py3-none-any.whl').as_uri()}")
    monkeypatch.setenv("PIP_FORCE_REINSTALL", "1")
    with monkeypatch.context() as patch:
        patch.setattr(make_venv, "_relocate", fail_with(KeyboardInterrupt))
        assert make_venv.main(checkout.root, f"{checkout.root} 2 100") == 130
    assert contents(checkout.root / ".venv") == before


def test_the_venv_works_during_an_update_and_after_it_is_killed(with_uv):
    with_uv.set_up()
    write(with_uv.root / "setup.cfg", "changed")
    (with_uv.tools / "uv").unlink()
    with_uv.add_script("uv", f'[ "$1" != --version ] || exit 0\n"{with_uv.root}/.venv/bin/lab"\nkill -KILL $PPID')
    assert with_uv.start().stdout == "42\n"
    (with_uv.tools / "uv").unlink()
    with_uv.add_uv()
    assert "updating .venv" in with_uv.set_up()
    assert not [*with_uv.root.glob(".venv/.staging*")]


@pytest.mark.parametrize("renames", [0, 1, 6])
def test_an_interrupted_exchange_is_finished_without_installing(with_uv, make, monkeypatch, renames):
    assert make(1) == 0
    steps = iter([Path.rename] * renames + [fail_with(KeyboardInterrupt)])
    with monkeypatch.context() as patch:
        patch.setattr(Path, "rename", lambda *paths: next(steps)(*paths))
        assert make(2) == 130
    monkeypatch.setattr(make_venv, "_install", fail_with(AssertionError))
    assert make(2) == 0
    assert subprocess.check_output([with_uv.root / ".venv/bin/lab"]) == b"42\n"


def test_no_script_names_the_staging_folder(checkout, tool):
    checkout.set_up()
    assert not [file for file, text in contents(checkout.root / ".venv/bin").items() if b".staging" in text]


def test_a_new_venv_keeps_the_settings_in_the_old_one_but_no_record_of_tools(checkout):
    write(checkout.root / ".venv/pip.conf", f"[global]\nindex-url = {checkout.index.as_uri()}")
    write(checkout.root / ".venv/requirements-dev.txt", "")
    del checkout.variables["PIP_CONFIG_FILE"]
    checkout.set_up()
    assert (checkout.root / ".venv/pip.conf").exists()
    assert not (checkout.root / ".venv/requirements-dev.txt").exists()


def test_a_stamp_with_another_path_of_the_checkout_is_valid(with_uv, tmp_path):
    """The link stands for another spelling, which earlier releases have written on macOS."""
    with_uv.set_up()
    (tmp_path / "A Checkout 2").symlink_to(with_uv.root)
    stamp = with_uv.root / ".venv/stamp"
    stamp.write_text(stamp.read_text().replace("a checkout", "A Checkout 2"))
    assert with_uv.set_up() == ""
    (with_uv.root / "labs/make_venv.py").rename(tmp_path / "make_venv.py")
    assert with_uv.start().stdout == "42\n", "the script needs no setup to see this"
    (tmp_path / "make_venv.py").rename(with_uv.root / "labs/make_venv.py")
    write(with_uv.root / "setup.cfg", "changed")
    assert "updating .venv" in with_uv.set_up()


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
    assert [file.name for file in with_uv.root.glob(".venv/**/old/*")] == [".nfs0001"]
