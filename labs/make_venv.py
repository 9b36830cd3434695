"""Create a checkout's .venv. ./lab runs this with any Python that it finds, so only the standard library is used here.

./lab passes a *stamp*: the path of the checkout, followed by a checksum of the files that list its requirements. The
stamp is saved in .venv/stamp at the very end. If that file is missing, the installation was interrupted, and .venv is
created again from the beginning.

A lock makes sure that two commands that start together do not install everything twice.
"""

import errno
import fcntl
import os
import shutil
import subprocess
import sys
import tempfile
import time
import venv
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, TextIO

if __name__ == "__main__":  # the checkout is not installed yet
    sys.path.insert(0, str(Path(__file__).parents[1]))

from labs.support import disk_space
from labs.support.exit_status import BadUsage
from labs.support.file_locks import NO_LOCKS_ERRNOS
from labs.support.installer import Installer, InstallFailed, site_packages

NEEDED_MB: Final = 150
"""Enough free space for .venv, and also for the temporary files of its installation."""
MAX_COMPILERS: Final = 4
"""At most this many processes write bytecode. A shared server has many cores, but may allow a user few processes."""
NOT_COMPILED: Final = ("pip", "setuptools")
"""Large packages that `lab` never imports."""


def main(root: Path, stamp: str) -> int:
    """Install `root`/.venv, unless it was already made with this `stamp` and this Python. Return an exit status."""
    folder = root / ".venv"
    try:
        if _read(folder / "stamp") == stamp and _works(folder):
            return 0  # without the lock, because this user may not be allowed to write here
        if folder.is_symlink() and not _is_free_or_ours(root, folder):
            return _fail(f"{folder} is a link, and would have to be recreated. Remove the link, or empty its target")
        folder.mkdir(exist_ok=True)
        with open(folder / "lock", "a") as lock:  # on NFS, an exclusive lock needs a file that is open for writing
            _take(lock)
            # An NFS client may remember that the stamp was missing. Opening the folder makes it ask the server again.
            if "stamp" in os.listdir(folder) and not _works(folder):
                (folder / "stamp").unlink()
            if _read(folder / "stamp") != stamp:
                _make(root, folder)
                (folder / "stamp").write_text(stamp + "\n")
    except OSError as error:
        return _fail(_explain(error, root))
    except InstallFailed as error:
        status = _fail(f"setting up {folder} failed: {error}")
        if (root / "labs/release.toml").exists():
            _say("if a merge or an edit has damaged the course's files, repair them with: ./lab update")
        return status
    except BadUsage as error:
        return _fail(str(error))
    except KeyboardInterrupt:
        return _fail("interrupted while setting up .venv; the next ./lab starts again", status=130)
    return 0


def _explain(error: OSError, root: Path) -> str:
    folder = root / ".venv"
    if error.errno in disk_space.DISK_FULL_ERRNOS:
        problem = disk_space.problem(error.errno)
        return f"cannot make .venv: {problem}. Free {NEEDED_MB} MB in {_full_places(root)}, and try again"
    if error.errno == errno.EAGAIN:
        return "cannot make .venv: you may start no more processes (see `ulimit -u`). End some, and try again"
    if error.errno == errno.EACCES:
        return f"cannot make {folder}: you may not write there. Ask its owner to run ./lab, or use a copy of your own"
    if error.filename2 and error.errno in (errno.EPERM, errno.EROFS, errno.ENOTSUP, errno.ENOSYS, errno.EPROTO):
        return f"cannot make a symbolic link in {folder}. Move {root} to your home folder, and try again"
    return f"cannot make {folder}: {error}"


def _full_places(root: Path) -> str:
    """Name those folders of the installation that lack space. Name both if that is unknown, as with a quota."""
    places = [(root / ".venv").resolve().parent]
    with suppress(OSError):  # no folder for temporary files has any space
        places.append(Path(tempfile.gettempdir()))
    full = [place for place in places if shutil.disk_usage(place).free < NEEDED_MB * 1e6]
    return " and in ".join(map(str, full or places))


def _is_free_or_ours(root: Path, folder: Path) -> bool:
    """Whether the folder is empty, or a working .venv of this checkout. Then `_make` deletes nothing in it."""
    is_empty = folder.is_dir() and all(entry.name in ("lock", ".DS_Store") for entry in folder.iterdir())
    return is_empty or (_read(folder / "stamp").startswith(f"{root} ") and _works(folder))


def _take(lock: TextIO) -> None:
    """Wait for the lock. Go on without it if the file system has no locks, like NFS without its lock manager."""
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        _say("another ./lab is setting up .venv; waiting for it")
        fcntl.flock(lock, fcntl.LOCK_EX)
    except OSError as error:
        if error.errno not in NO_LOCKS_ERRNOS:
            raise
        _say("this file system has no locks, so start no other ./lab until .venv is ready")


def _works(folder: Path) -> bool:
    """Whether .venv has the command `lab`, runs the same Python as this process, and still finds its packages."""
    command = [str(folder / "bin" / "python"), "-Ic", "import sys; print(sys.version)"]
    try:
        version = subprocess.check_output(command, stderr=subprocess.DEVNULL, text=True)
    except (OSError, subprocess.CalledProcessError):
        return False
    has_files = (folder / "pyvenv.cfg").exists() and (folder / "bin" / "lab").exists()
    return version == f"{sys.version}\n" and has_files and site_packages(folder).is_dir()


def _make(root: Path, folder: Path) -> None:
    """Install the packages. First create .venv anew, unless its old stamp shows that it belongs to this checkout."""
    started = time.monotonic()
    can_be_updated = _read(folder / "stamp").startswith(f"{root} ")
    (folder / "stamp").unlink(missing_ok=True)
    if can_be_updated:
        # Often only the project's version number has changed, for example after `lab update`.
        _say("this repository has changed; updating .venv")
        _install(root, folder)
    else:
        _say(f"creating .venv with Python {sys.version.split()[0]} (only once)")
        _empty(folder)
        try:
            venv.create(folder, symlinks=True)  # a copy of Python may not find the standard library
            _install(root, folder)
        except BaseException:
            _empty(folder)  # half of a .venv is useless, and it may have filled the disk
            raise
    _say(f"ready after {time.monotonic() - started:.0f} s")


def _empty(folder: Path) -> None:
    """Delete everything in .venv but the lock.

    NFS renames a deleted file to .nfsXXXX while a process has it open, such as a library of a running `lab`. Such a
    file and its folders cannot be deleted yet, and they do no harm.
    """
    for entry in folder.iterdir():
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry, ignore_errors=True)
    for entry in list(folder.rglob("*")):  # this also raises the errors that were ignored above
        is_file = entry.is_symlink() or not entry.is_dir()
        if is_file and entry != folder / "lock" and not entry.name.startswith(".nfs"):
            entry.unlink()


def _install(root: Path, folder: Path) -> None:
    installer = Installer(root)
    installer.add_pip()
    old_modules = _modules(folder)
    _say(f"installing the packages in requirements.txt with {installer.tool}")
    installer.install_requirements(root / "requirements.txt")
    with _compiling(folder, sorted(file for file, _ in _modules(folder) - old_modules)):
        # The packages for staff are large, and most of their modules are never imported. So they are not compiled.
        if (root / "requirements-staff.txt").exists():
            _say("installing the packages in requirements-staff.txt")
            installer.install_requirements(root / "requirements-staff.txt")
        _say("installing this checkout")
        installer.install_checkout()


def _modules(folder: Path) -> set[tuple[Path, int]]:
    """Return the source files of the installed packages, each with the time of its last change."""
    packages = site_packages(folder)
    files = [file for file in packages.rglob("*.py") if file.relative_to(packages).parts[0] not in NOT_COMPILED]
    return {(file, file.lstat().st_ctime_ns) for file in files}


@contextmanager
def _compiling(folder: Path, files: list[Path]) -> Iterator[None]:
    """Write the bytecode of these files while the block runs, and wait for that at its end.

    Python would write it at the first import, but not with PYTHONDONTWRITEBYTECODE, and not for another user, such as a
    server in the sandbox. Then each start would be slower. As with pip, a file that does not compile is no error.
    """
    command = [str(folder / "bin" / "python"), "-IS", "-m", "compileall", "-qq", "-i", "-"]
    count = min(os.cpu_count() or 1, MAX_COMPILERS, len(files))
    with ExitStack() as compilers:
        for number in range(count):
            compiler = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL)
            compilers.enter_context(compiler)
            assert compiler.stdin
            with compiler.stdin as names:
                names.writelines(bytes(file) + b"\n" for file in files[number::count])
        yield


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
