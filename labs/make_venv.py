"""Create the .venv of a checkout or a handout. ./lab runs this with any Python, so it needs only the standard library.

./lab passes a *stamp*: the path of the checkout, followed by a checksum of the files that list its requirements. The
stamp is saved in .venv/stamp at the very end. Without that file, .venv is created again from the beginning.

Nothing is installed into .venv itself, so a failure leaves it as it was. The new environment is built in a *staging
folder*, .venv/.staging-XXXX/new, and gets its stamp there. Then its few entries are renamed into .venv. If that step is
interrupted, the next ./lab finishes it.

A lock makes sure that two commands that start together do not install everything twice.
"""

import errno
import fcntl
import os
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
import venv
from collections.abc import Container, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, TextIO

from labs.support import disk_space, shell_words, wheels
from labs.support.file_locks import NO_LOCKS_ERRNOS
from labs.support.installer import Installer, InstallFailed, say, site_packages
from labs.support.paths import HANDOUT_CHECKSUMS, HANDOUT_SETTING, HANDOUT_WHEEL
lazy from labs.update.install import tidy
lazy from labs.update.release import Release, content_of

NEEDED_MB: Final = 150
"""Enough free space for .venv, and also for the temporary files of its installation."""
MAX_COMPILERS: Final = 4
"""At most this many processes write bytecode. A shared server has many cores, but may allow a user few processes."""
NOT_COMPILED: Final = ("pip", "setuptools")
"""Large packages that `lab` never imports."""
STAGING_PREFIX: Final = ".staging-"


def main(root: Path, stamp: str) -> int:
    """Install `root`/.venv, unless it was already made with this `stamp` and this Python. Return an exit status."""
    folder = root / ".venv"
    try:
        if _is_current(root, stamp):
            return 0  # without the lock, because this user may not be allowed to write here
        if folder.is_symlink() and not _is_free_or_ours(root):
            return _fail(f"{folder} is a link, and would have to be recreated. Remove the link, or empty its target")
        folder.mkdir(exist_ok=True)
        with open(folder / "lock", "a") as lock:  # on NFS, an exclusive lock needs a file that is open for writing
            _take(lock)
            # An NFS client may remember that the stamp was missing. Opening the folder makes it ask the server again.
            for staging in list(folder.glob(f"{STAGING_PREFIX}*")):
                _finish(staging)
            if not _is_current(root, stamp):
                _make(root, stamp)
                if (root / HANDOUT_CHECKSUMS).is_file():
                    tidy(root)
    except OSError as error:
        return _fail(_explain(error, root))
    except InstallFailed as error:
        status = _fail(f"setting up {folder} failed: {error}")
        if _has_changed_requirements(root):
            script = shell_words.quote(os.path.join(os.path.relpath(root), "lab"))
            say(f"your copy of requirements.txt differs from the course's. To restore it, run: {script} update")
        return status
    except ValueError as error:  # invalid settings, or a path that `venv` refuses
        return _fail(str(error))
    except KeyboardInterrupt:
        return _fail("interrupted while setting up .venv; the next ./lab starts again", status=130)
    return 0


def _has_changed_requirements(root: Path) -> bool:
    """Whether this is a handout whose `requirements.txt` differs from its release."""
    if not (root / HANDOUT_CHECKSUMS).is_file():
        return False
    return not Release.read(root).lists("requirements.txt", content_of(root / "requirements.txt"))


def _explain(error: OSError, root: Path) -> str:
    folder = root / ".venv"
    if error.errno in disk_space.DISK_FULL_ERRNOS:
        problem = disk_space.problem(error.errno)
        return f"cannot make .venv: {problem}. Free {NEEDED_MB} MB in {_full_places(root)}, and try again"
    if error.errno == errno.EAGAIN:
        return "cannot make .venv: you may start no more processes (see `ulimit -u`). End some, and try again"
    if error.errno == errno.EACCES and not os.access(folder if os.path.exists(folder) else root, os.W_OK):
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


def _is_free_or_ours(root: Path) -> bool:
    """Whether .venv is empty, or was made for this checkout. Then `_make` replaces nothing that belongs to others."""
    folder = root / ".venv"
    if not folder.is_dir():
        return False
    names = {name for name in os.listdir(folder) if not name.startswith(STAGING_PREFIX)}
    stamps = [folder / "stamp", *folder.glob(f"{STAGING_PREFIX}*/new/stamp")]
    return names <= {"lock", ".DS_Store"} or any(_stamped_root(file, root) for file in stamps)


def _stamped_root(stamp_file: Path, root: Path) -> Path | None:
    """Return the path in a stamp if it leads to `root`. One folder can have several, such as Desktop and desktop."""
    path, _ = _split(_read(stamp_file))
    return Path(path) if os.path.exists(path) and root.samefile(path) else None


def _split(stamp: str) -> tuple[str, str]:
    """Return the path and the checksum of a stamp. `cksum` prints two numbers, and a handout adds a word."""
    parts = re.fullmatch(r"(.*?)((?: \d+){0,2}(?: wheel)?)", stamp, re.DOTALL)
    assert parts
    return parts[1], parts[2].strip()


def _is_current(root: Path, stamp: str) -> bool:
    file = root / ".venv/stamp"
    return _split(_read(file))[1] == _split(stamp)[1] and bool(_stamped_root(file, root)) and _works(root / ".venv")


def _take(lock: TextIO) -> None:
    """Wait for the lock. Go on without it if the file system has no locks, like NFS without its lock manager."""
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        say("another ./lab is setting up .venv; waiting for it")
        fcntl.flock(lock, fcntl.LOCK_EX)
    except OSError as error:
        if error.errno not in NO_LOCKS_ERRNOS:
            raise
        say("this file system has no locks, so start no other ./lab until .venv is ready")


def _works(folder: Path) -> bool:
    """Whether .venv has the command `lab`, runs the same Python as this process, and still finds its packages."""
    command = [str(folder / "bin" / "python"), "-Ic", "import sys; print(sys.version)"]
    try:
        version = subprocess.check_output(command, stderr=subprocess.DEVNULL, text=True)
    except OSError, subprocess.CalledProcessError:
        return False
    has_files = (folder / "pyvenv.cfg").exists() and (folder / "bin" / "lab").exists()
    return version == f"{sys.version}\n" and has_files and site_packages(folder).is_dir()


def _make(root: Path, stamp: str) -> None:
    """Build a new environment, and let it replace .venv. It keeps the packages of a working .venv of this checkout."""
    started = time.monotonic()
    old_root = _stamped_root(root / ".venv/stamp", root) if _works(root / ".venv") else None
    root = old_root or root  # the scripts that are kept contain the old path
    folder = root / ".venv"
    staging = folder / f"{STAGING_PREFIX}{secrets.token_hex(4)}"  # a killed ./lab may leave its pip running in another
    new = staging / "new"
    try:
        if old_root:
            # Often only the harness has changed, for example after `lab update`.
            say("this repository has changed; updating .venv")
            _copy(folder, new, skipped=("lock", "stamp", HANDOUT_SETTING))
        else:
            say(f"creating .venv with Python {sys.version.split()[0]} (only once)")
            _create(new, settings=folder / "pip.conf")
        _install(root, new)
        if not (new / "bin/lab").exists():
            raise InstallFailed("the installation has reported no error, but the command `lab` is missing")
        _relocate(new)
        (new / "stamp").write_bytes(os.fsencode(f"{root} {_split(stamp)[1]}\n"))
    finally:
        _finish(staging)
    say(f"ready after {time.monotonic() - started:.0f} s")


def _create(new: Path, settings: Path) -> None:
    venv.create(new, symlinks=True, prompt=".venv")  # a copy of Python may not find the standard library
    if settings.is_file():
        shutil.copy(settings, new)


def _copy(source: Path, target: Path, skipped: Container[str] = ()) -> None:
    """Copy a folder with hard links, which take no space. That is safe, because pip and uv replace whole files."""
    target.mkdir(parents=True)
    shutil.copymode(source, target)
    for entry in source.iterdir():
        if entry.name in skipped or entry.name.startswith((STAGING_PREFIX, ".nfs")):
            continue
        if entry.is_symlink():
            (target / entry.name).symlink_to(entry.readlink())
        elif entry.is_dir():
            _copy(entry, target / entry.name)
        else:
            try:
                os.link(entry, target / entry.name)
            except OSError:  # some file systems have no hard links
                shutil.copy2(entry, target)


def _relocate(new: Path) -> None:
    """Remove the staging folder from the paths in an environment's scripts, however a tool has quoted them."""
    detour = os.fsencode(f"/{new.parent.name}/{new.name}")
    for file in (new / "pyvenv.cfg", *(new / "bin").iterdir()):
        if file.is_file() and not file.is_symlink() and detour in (content := file.read_bytes()):
            file.write_bytes(content.replace(detour, b""))


def _finish(staging: Path) -> None:
    """Delete a staging folder. If its environment is complete, first move that into .venv.

    NFS renames a deleted file to .nfsXXXX while a process has it open, such as a library of a running `lab`. Such a
    file and its folders cannot be deleted yet, and they do no harm.
    """
    folder, new = staging.parent, staging / "new"
    if _read(new / "stamp"):
        for record in (folder / "stamp", *folder.glob("requirements*.txt")):  # `lab check` records its tools there
            record.unlink(missing_ok=True)
        for name in sorted(os.listdir(new), key=lambda name: name == "stamp"):
            if os.path.lexists(folder / name):
                (folder / name).rename(staging / f"old-{name}")
            (new / name).rename(folder / name)
    shutil.rmtree(staging, ignore_errors=True)


def _install(root: Path, folder: Path) -> None:
    installer = Installer(root, folder)
    installer.add_pip()
    old_modules = _modules(folder)
    say(f"installing the packages in requirements.txt with {installer.tool}")
    installer.install_requirements(root / "requirements.txt")
    with _compiling(folder, sorted(file for file, _ in _modules(folder) - old_modules)):
        # The packages for staff are large, and most of their modules are never imported. So they are not compiled.
        if (root / "requirements-staff.txt").exists():
            say("installing the packages in requirements-staff.txt")
            installer.install_requirements(root / "requirements-staff.txt")
        if (root / HANDOUT_WHEEL).is_file():
            _install_harness(root, folder, installer)
        else:
            say("installing this checkout")
            installer.install_checkout()


def _install_harness(root: Path, folder: Path, installer: Installer) -> None:
    """Install a handout's wheel, and pass the handout's folder to it."""
    say("installing the harness")
    version, _, _ = wheels.read(root / HANDOUT_WHEEL)
    installer.install_wheel((root / HANDOUT_WHEEL).copy(folder.parent / wheels.file_name(version)))
    (folder / HANDOUT_SETTING).write_bytes(bytes(root))
    # With the whole handout in `sys.path`, imports such as `mine.lab1_pbservice` would work here, but not in grading.
    common = site_packages(folder) / "common"
    common.unlink(missing_ok=True)
    common.symlink_to(root / "common")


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
        return os.fsdecode(path.read_bytes()).strip()
    except FileNotFoundError:
        return ""


def _fail(text: str, status: int = 2) -> int:
    say(text)
    return status


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2]))
