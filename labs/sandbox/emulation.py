"""Let a server in Python meet the grader's restrictions on a student's machine, for `lab pack`.

That machine has more libraries than the grader, and may have no sandbox. So two hooks of Python refuse what would fail
in grading. They protect nothing: a server can remove them.
"""

import errno
import os
import sys
import sysconfig
from collections.abc import Collection, Iterable
from importlib.machinery import PathFinder
from typing import Any, Final

ERROR_PREFIX: Final = "in grading,"
"""Each `OSError` of this module contains these words."""
WRITE_DENIED_MESSAGE: Final = f"{ERROR_PREFIX} a server can write only in its current folder"
READ_DENIED_MESSAGE: Final = f"{ERROR_PREFIX} a server has none of your files outside of the archive"
SPAWN_DENIED_MESSAGE: Final = f"{ERROR_PREFIX} a server cannot start processes"
CALL_DENIED_MESSAGE: Final = (
    f"{ERROR_PREFIX} a server cannot delete folders, lock or link files, or change their modes and times"
)

_WRITE_FLAGS: Final = os.O_WRONLY | os.O_RDWR | os.O_CREAT
_SYSTEM_FOLDERS: Final = ("/dev", "/proc", "/System")
# These are names of audit events: https://docs.python.org/3/library/audit_events.html
_WRITE_EVENTS: Final = ("os.mkdir", "os.remove", "os.rename", "sqlite3.connect")
_READ_EVENTS: Final = ("open", "os.chdir", "os.listdir", "os.scandir")
_SPAWN_EVENTS: Final = ("os.fork", "os.posix_spawn", "subprocess.Popen")
REFUSED_CALLS: Final = ("fcntl.flock", "fcntl.lockf", "os.chmod", "os.link", "os.rmdir", "os.symlink", "os.utime")


def restrict(libraries: Collection[str], readable: Iterable[str]) -> None:
    """From now on, import only `libraries`, read only `readable`, and write only in the current folder.

    Modules in folders that are added to `sys.path` later can be imported, too.
    """
    sys.meta_path[:] = [_FilteredFinder(finder, libraries) for finder in sys.meta_path]
    sys.addaudithook(_AuditHook(readable))


class _FilteredFinder:
    """Wraps a finder of `sys.meta_path`, and hides the modules that the grader lacks."""

    def __init__(self, finder: Any, libraries: Collection[str]) -> None:
        self._finder = finder
        self._allowed = {*libraries, *sys.stdlib_module_names}
        self._hidden_folders = set(sys.path) - {sysconfig.get_path("stdlib")}

    def find_spec(self, name: str, path: object = None, target: object = None) -> Any:
        if "." in name or name in self._allowed:
            return self._finder.find_spec(name, path, target)
        return PathFinder.find_spec(name, [folder for folder in sys.path if folder not in self._hidden_folders])

    def __getattr__(self, name: str) -> Any:
        return getattr(self._finder, name)


class _AuditHook:
    """Raises `OSError` for each operation that the sandbox refuses."""

    def __init__(self, readable: Iterable[str]) -> None:
        self._writable = (_prefix(os.getcwd()), _prefix(os.devnull))
        self._readable = (*self._writable, *map(_prefix, (*readable, *_SYSTEM_FOLDERS)))

    def __call__(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event in _SPAWN_EVENTS:
            raise PermissionError(errno.EPERM, SPAWN_DENIED_MESSAGE)
        if event in REFUSED_CALLS:
            raise OSError(errno.ENOSYS, CALL_DENIED_MESSAGE)
        if event not in (*_WRITE_EVENTS, *_READ_EVENTS) or not isinstance(arguments[0], str | bytes | os.PathLike):
            return
        path = os.fsdecode(arguments[0])
        if event in _WRITE_EVENTS or (event == "open" and arguments[2] & _WRITE_FLAGS):
            if not _prefix(path).startswith(self._writable):
                raise PermissionError(errno.EACCES, WRITE_DENIED_MESSAGE, path)
        elif not self._is_visible(_prefix(path)) and os.path.exists(path):
            raise FileNotFoundError(errno.ENOENT, READ_DENIED_MESSAGE, path)

    def _is_visible(self, prefix: str) -> bool:
        """Whether a path is readable, or is a folder above a readable one."""
        return prefix.startswith(self._readable) or any(each.startswith(prefix) for each in self._readable)


def _prefix(path: str) -> str:
    """Return the real path with a slash at its end, so that /a/b is no prefix of /a/bc."""
    return os.path.join(os.path.realpath(path), "")
