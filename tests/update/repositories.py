"""Helpers for tests with real git repositories."""

import os
import subprocess
import sys

ENVIRONMENT = {
    "GIT_CONFIG_GLOBAL": os.devnull,
    "GIT_EDITOR": "true",
    **{f"GIT_{role}_NAME": "test" for role in ("AUTHOR", "COMMITTER")},
    **{f"GIT_{role}_EMAIL": "test@example.org" for role in ("AUTHOR", "COMMITTER")},
    "LAB_PYTHON": sys.executable,
}


def sh(folder, command, status=0):
    """Run a command as a user would type it, and return all its output. With `status=None`, it may fail."""
    done = subprocess.run(command, shell=True, cwd=folder, env=os.environ | ENVIRONMENT, capture_output=True, text=True)
    output = done.stdout + done.stderr
    assert status in (None, done.returncode), f"{command}: status {done.returncode}\n{output}"
    assert "Traceback" not in output, output
    return output


def commit(folder):
    """Commit everything, if necessary in a new repository."""
    sh(folder, f"git init -q -b main && git add -A && git commit -q --allow-empty -m {folder.name}")


def update(folder, source=""):
    """Run `./lab update`, and then the git command that it prints. Return the output of the update."""
    output = sh(folder, f"./lab update {source}")
    command = output.partition("Now commit: ")[2]
    sh(folder, command, status=None if "rebase" in command else 0)  # a rebase can stop at its next commit
    return output


def append(file, text):
    with file.open("a") as stream:
        stream.write(text)
