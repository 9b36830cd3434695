"""Create a checkout's .venv. ./lab runs this with any Python that it finds, so only the standard library is used here.

./lab passes a *stamp*: the path of the checkout, followed by a checksum of the files that list its requirements. The
stamp is saved in .venv/stamp at the very end. If that file is missing, the installation was interrupted, and .venv is
created again from the beginning.

A lock makes sure that two commands that start together do not install everything twice.
"""

import errno
import fcntl
import shutil
import subprocess
import sys
import time
import venv
from pathlib import Path
from typing import TextIO


def main(root: Path, stamp: str) -> int:
    """Install `root`/.venv, unless it was already made with this `stamp` and this Python. Return an exit status."""
    folder = root / ".venv"
    try:
        if folder.is_symlink() and not _is_free_or_ours(root, folder):
            return _fail(f"{folder} is a link, and would have to be recreated. Remove the link, or empty its target")
        folder.mkdir(exist_ok=True)
        with open(folder / "lock", "a") as lock:
            _take(lock)
            if not _works(folder):
                (folder / "stamp").unlink(missing_ok=True)
            if _read(folder / "stamp") != stamp:
                _make(root, folder)
                (folder / "stamp").write_text(stamp + "\n")
    except OSError as error:
        if error.filename2 and error.errno in (errno.EPERM, errno.EROFS, errno.ENOTSUP, errno.ENOSYS, errno.EPROTO):
            return _fail(f"cannot make a symbolic link in {folder}. Move {root} to your home folder, and try again")
        return _fail(f"cannot make {folder}: {error}")
    except subprocess.CalledProcessError as error:
        status = _fail(f"setting up {folder} failed (see above): {' '.join(error.cmd)}")
        if (root / "labs/release.toml").exists():
            _say("if a merge or an edit has damaged the course's files, repair them with: ./lab update")
        return status
    except KeyboardInterrupt:
        return _fail("interrupted while setting up .venv; the next ./lab starts again", status=130)
    return 0


def _is_free_or_ours(root: Path, folder: Path) -> bool:
    """Whether the folder is empty, or a working .venv of this checkout. Then `_make` deletes nothing in it."""
    is_empty = folder.is_dir() and all(entry.name in ("lock", ".DS_Store") for entry in folder.iterdir())
    return is_empty or (_read(folder / "stamp").startswith(f"{root} ") and _works(folder))


def _take(lock: TextIO) -> None:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        _say("another ./lab is setting up .venv; waiting for it")
        fcntl.flock(lock, fcntl.LOCK_EX)


def _works(folder: Path) -> bool:
    """Whether .venv has the command `lab`, runs the same Python as this process, and still finds its packages."""
    command = [str(folder / "bin" / "python"), "-Ic", "import pip, sys; print(sys.version)"]
    try:
        version = subprocess.check_output(command, stderr=subprocess.DEVNULL, text=True)
    except (OSError, subprocess.CalledProcessError):
        return False
    return version == f"{sys.version}\n" and (folder / "bin" / "lab").exists()


def _make(root: Path, folder: Path) -> None:
    """Install the packages. First create .venv anew, unless its old stamp shows that it belongs to this checkout."""
    started = time.monotonic()
    python = folder / "bin" / "python"
    can_be_updated = (folder / "stamp").exists() and _read(folder / "stamp").startswith(f"{root} ")
    (folder / "stamp").unlink(missing_ok=True)
    if can_be_updated:
        # Often only the project's version number has changed, for example after `lab update`.
        _say("this repository has changed; updating .venv")
    else:
        _say(f"creating .venv with Python {sys.version.split()[0]} (only once; takes about a minute)")
        for entry in folder.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            elif entry.name != "lock":
                entry.unlink()
        venv.create(folder, with_pip=True, symlinks=True)  # a copy of Python may not find the standard library
    pip = [str(python), "-I", "-m", "pip", "-qq", "--disable-pip-version-check", "install"]
    # The packages for staff are large, and most of their modules are never imported. So they are not compiled.
    for name, options in (("requirements.txt", []), ("requirements-staff.txt", ["--no-compile"])):
        if (root / name).exists():
            _say(f"installing the packages in {name}")
            subprocess.run([*pip, *options, "--requirement", str(root / name)], check=True)
    _say("installing this checkout")
    subprocess.run([*pip, "--no-deps", "--no-build-isolation", "--editable", str(root)], check=True)
    _say(f"ready after {time.monotonic() - started:.0f} s")


def _read(path: Path) -> str:
    try:
        return path.read_text().strip()
    except FileNotFoundError:
        return ""


def _say(text: str) -> None:
    print(f"lab: {text}", file=sys.stderr, flush=True)


def _fail(text: str, status: int = 2) -> int:
    _say(text)
    return status


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2]))
