"""The parts of the imitated Mac that are outside of Python. `sitecustomize.py` has the others, and an example.

mac.py run COMMAND...   run a command on a new Mac
mac.py install VENV     see `Mac.install`
"""

import mmap
import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).absolute().parent

GNU_OPTIONS = {
    "env": "--?*",
    "readlink": "-[efm]|--?*",
    "cp": "--?*|-T",
    "mv": "--?*|-T",
    "mktemp": "--?*",
    "sed": "--?*|-i",
    "stat": "--?*|-c*",
}
"""The arguments that the tools of macOS refuse, some only in older versions. Source: their manual pages."""
MISSING_TOOLS = ("flock", "nproc", "setsid", "sha256sum", "taskset", "timeout", "xdg-open")
"""These come with GNU's coreutils, util-linux and xdg-utils."""


class Mac:
    """An imitated Mac, with its files in a new folder. It needs a C compiler.

    Start its processes with the variables in `environment`. Start a script for /bin/sh with `sh` from their PATH. This
    is bash, as on macOS (source: sh(1) of macOS).

    A link to its own name in another case does not look like a link here, but like a second spelling of the file.
    Source: APFS ignores case by default, see diskutil(8).
    """

    def __init__(self, folder: Path) -> None:
        # /tmp and /var, which has the user's TMPDIR, are links into /private. Source: hier(7) of macOS.
        (folder / "private/tmp").mkdir(parents=True)
        (folder / "tmp").symlink_to("private/tmp")
        self._sleep_file = folder / "nanoseconds-slept"
        self._sleep_file.write_bytes(bytes(8))
        library = folder / "libc.so"
        define = f'-DSLEEP_FILE="{self._sleep_file}"'
        subprocess.run(["cc", "-shared", "-fPIC", define, "-o", library, HERE / "libc.c", "-ldl"], check=True)
        _write_tools(folder / "bin")
        self.environment = {
            "IMITATE": "macos",
            "PYTHONPATH": str(HERE),
            "LD_PRELOAD": str(library),
            "PATH": f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}",
            "TMPDIR": f"{folder / 'tmp'}/",
        }

    def sleep(self, seconds: float) -> None:
        """Let all processes of this Mac wake up from a sleep of this length. This takes no time.

        `time.time()` and the clock of uvloop jump ahead, but `time.monotonic()` does not. A process can notice nothing
        else of a sleep. In particular, it gets no SIGCONT, and a process that was stopped stays stopped.

        Sources: `uv__hrtime` in libuv's src/unix/darwin.c, and https://github.com/python/cpython/issues/86273.
        """
        with self._sleep_file.open("r+b") as file, mmap.mmap(file.fileno(), 0) as shared:
            memoryview(shared).cast("q")[0] += round(seconds * 1e9)

    @staticmethod
    def install(venv: Path) -> None:
        """Imitate the Mac in each Python of a virtual environment, whatever its variables are, and also with -I."""
        (packages,) = venv.glob("lib/python*/site-packages")
        shutil.copy(HERE / "sitecustomize.py", packages / "imitated_mac.py")
        (packages / "imitated_mac.pth").write_text("import imitated_mac; imitated_mac.imitate_macos()\n")


def _write_tools(folder: Path) -> None:
    folder.mkdir()
    (folder / "sh").symlink_to(shutil.which("bash"))
    scripts = dict.fromkeys(MISSING_TOOLS, 'echo "${0##*/}: command not found" >&2; exit 127')
    for name, refused in GNU_OPTIONS.items():
        scripts[name] = (
            f'for word; do case $word in {refused}) echo "{name}: illegal option $word" >&2; exit 1;; -*) ;; *) break;;'
            f' esac; done; exec {shutil.which(name)} "$@"'
        )
    for name, script in scripts.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["run", *command] if command:
            with TemporaryDirectory() as scratch:
                sys.exit(subprocess.call(command, env=os.environ | Mac(Path(scratch, "mac")).environment))
        case ["install", venv]:
            Mac.install(Path(venv))
        case _:
            sys.exit(__doc__)
