"""A checkout with the real ./lab and its setup, but with tiny packages, which uv and pip install without a network."""

import os
import shutil
import subprocess
import sys
import zipfile

from tests.commands import LIMIT, ROOT

SETUP_FILES = (
    *("lab", "labs/make_venv.py"),
    *(
        "labs/support/disk_space.py",
        "labs/support/file_locks.py",
        "labs/support/paths.py",
        "labs/support/shell_words.py",
    ),
    *("labs/support/exit_status.py", "labs/support/index_settings.py", "labs/support/installer.py"),
    *("labs/support/files.py", "labs/support/wheels.py", "labs/update/release.py"),
)
BACKEND = """
import shutil

def build_editable(folder, config_settings=None, metadata_directory=None):
    shutil.copy("small-1-py3-none-any.whl", folder)
    return "small-1-py3-none-any.whl"
"""
BUILD_SYSTEM = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'


def wheel(folder, name, files, metadata=""):
    """Write version 1 of a package into `folder`."""
    info = f"{name}-1.dist-info"
    files = files | {
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n{metadata}",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in (*files, f"{info}/RECORD"))
    folder.mkdir(parents=True, exist_ok=True)
    with zipfile.ZipFile(folder / f"{name}-1-py3-none-any.whl", "w") as archive:
        for path, text in files.items():
            archive.writestr(path, text)


def use_only(variables, monkeypatch):
    """Replace the environment of this process, which may have settings of pip or uv."""
    for name in list(os.environ):
        monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


class SmallCheckout:
    """The checkout, an index with its packages, and a user with an empty home folder and few programs.

    Once it is set up, its `lab` imports the packages and prints 42.
    """

    def __init__(self, folder):
        self.root, self.tools, self.home = folder / "a checkout", folder / "tools", folder / "home"
        self.wheels, self.index = folder / "wheels", folder / "index"
        self.variables = {"PATH": str(self.tools), "HOME": str(self.home), "XDG_CONFIG_DIRS": str(folder / "xdg")}
        self.variables["PIP_CONFIG_FILE"] = os.devnull  # this machine may have an index in /etc/pip.conf
        for each in (self.root / "labs/support", self.root / "labs/update", self.tools, self.home):
            each.mkdir(parents=True)
        for tool in ("sh", "cat", "cksum", "dirname", "readlink"):
            (self.tools / tool).symlink_to(shutil.which(tool))
        self._write_checkout()
        self.publish("first", {"first.py": "import unlisted; answer = 40"}, "Requires-Dist: unlisted\n")
        self.publish("second", {"second.py": "answer = 2"})
        self.publish("unlisted", {"unlisted.py": ""})
        self.publish("staff", {"staff.py": ""})

    def _write_checkout(self):
        for name in SETUP_FILES:
            shutil.copy(ROOT / name, self.root / name)
        texts = {
            "requirements.txt": "# a comment\nfirst==1\nsecond==1; python_version > '3'\n",
            "requirements-staff.txt": "staff==1\n",
            "requirements-dev.txt": "only-for-lab-check==1\n",
            "setup.cfg": "",
            "pyproject.toml": BUILD_SYSTEM,
            "backend.py": BACKEND,
            "labs/__init__.py": "def main():\n    import first, second\n    print(first.answer + second.answer)\n",
        }
        for name, text in texts.items():
            (self.root / name).write_text(text)
        entry_points = "[console_scripts]\nlab = labs:main\n"
        wheel(self.root, "small", {"labs.pth": str(self.root), "small-1.dist-info/entry_points.txt": entry_points})

    def publish(self, name, files, metadata=""):
        """Put a package into the folder of wheels, and into the index."""
        wheel(self.wheels, name, files, metadata)
        wheel(self.index / name, name, files, metadata)
        file = f"{name}-1-py3-none-any.whl"
        (self.index / name / "index.html").write_text(f'<!DOCTYPE html><a href="{file}">{file}</a>')

    def add_uv(self):
        import uv

        (self.tools / "uv").symlink_to(uv.find_uv_bin())

    def add_script(self, name, text):
        (self.tools / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.tools / name).chmod(0o755)

    def use_wheels(self):
        """Tell both tools to install from the folder of wheels alone. Uv borrows `no-index` from pip."""
        self.variables |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(self.wheels), "UV_FIND_LINKS": str(self.wheels)}

    def start(self, *words, script=None, cwd=None, umask=-1, **variables):
        """Run ./lab."""
        command = [script or self.root / "lab", *words]
        environment = self.variables | variables
        return subprocess.run(
            command, env=environment, cwd=cwd, umask=umask, capture_output=True, text=True, timeout=LIMIT, check=False
        )

    def set_up(self, **options):
        """Run ./lab with this Python, check that the command works, and return the messages of the setup."""
        done = self.start(LAB_PYTHON=sys.executable, **options)
        assert done.stdout == "42\n", done.stderr
        return done.stderr

    @property
    def packages(self):
        (folder,) = self.root.glob(".venv/lib/*/site-packages")
        return folder

    @property
    def installer(self):
        """The tool that has installed the packages."""
        return (self.packages / "first-1.dist-info/INSTALLER").read_text().strip()
