"""Paste commands into interactive shells, and see which words arrive. Each program is a stub, so none is run."""

import re
import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests import programs
from tests.commands import LIMIT

CODE = re.compile(r"(?ms)^ *```(\w*)[^\n]*\n(.*?)^ *```$|`([^`]+)`")
"""Matches code in Markdown. The groups are the language and the text of a block, and inline code."""
PROGRAMS = """./lab lab .ci/run apt-get brew cargo cat cd chmod cp curl docker find git go grep kill ln mkdir mv mypy
node nohup od openssl perl pip pipx pytest python python3 rm sed sh bash sleep ssh sudo sysctl tail tar touch ulimit uv
xargs .venv/bin/dask .venv/bin/mypy .venv/bin/pip .venv/bin/pytest .venv/bin/python .venv/bin/ruff
checker/bin/pip checker/bin/copydetect"""
"""The programs that our commands may call. Inline code that begins with one of them is a command."""
FILES = (
    *("commands.txt", "home/.config/dask/lab.yaml", "mirror/manifest.toml"),
    *("net/vs/vs", "net/pb-1/pb-1", "net/pb-2/pb-2", "net/ck/ck"),
)
"""The files that documented commands redirect or wait for."""

AS_WRITTEN = "bash --norc --noprofile -f +B"
"""A shell that expands no patterns, braces or history."""
INTERACTIVE = ("bash --norc --noprofile --noediting -O failglob -i", "zsh -f +o zle +o promptcr +o promptsp -i")

_SET_UP = r"""PS1= PS2=; exec 9>&1 2>&1
function record { local IFS=$'\037'; local call="$*"; printf '\002%s\003' "${call//$'\n'/ }" >&9; }
function mktemp { echo net; }
function home/lab/bin/pip { record pip "$@"; }
"""
"""A record has no line break, at which bash would flush it. So the records of a pipeline cannot get mixed."""
_ENTER_LOOPS = """function find { record find "$@"; [[ $1 != grades/* ]] || echo "$1/ann.html"; }
function basename { echo ann; }
function test { record test "$@"; }
"""
"""With these stubs, the loop over the students' pages runs its whole body."""
_NEXT = "\nprintf '\\001'\n"
_CALL = re.compile("\x02(.*?)\x03", re.DOTALL)
_REMARK = re.compile(r"\S  +[^\s\\]")


class Result(NamedTuple):
    """What a shell has made of a command."""

    calls: list[list[str]]
    """The words of each call of a program. They are sorted, because the parts of a pipeline run at once."""
    errors: str


def paste(shell, commands):
    """Enter the commands into one shell, and return a result for each. An open quote swallows the later ones."""
    name, *options = shell.split()
    programs.need(name)
    stubs = "".join(f'function {each} {{ record {each} "$@"; }}\n' for each in PROGRAMS.split())
    typed = _NEXT.join([_SET_UP + stubs + _ENTER_LOOPS, *map(_in_foreground, commands), ""])
    with TemporaryDirectory() as folder:
        for file in FILES:
            Path(folder, file).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, file).write_text("\n")
        done = subprocess.run(
            [shutil.which(name), *options],
            input=typed.encode(),
            cwd=folder,
            env={"HOME": "home", "PATH": f"{folder}/nothing", "LC_ALL": "C"},
            capture_output=True,
            timeout=LIMIT,
            start_new_session=True,  # otherwise the shell would take over the terminal of pytest
        )
    outputs = done.stdout.decode(errors="replace").split("\x01")[1:-1]
    results = [_result(output.replace(str(Path(folder).resolve()), "FOLDER")) for output in outputs]
    return results + [Result([], "the shell still waits for the end of a command")] * (len(commands) - len(results))


def _in_foreground(command):
    """Remove the jobs of a command, because each shell reports them in its own way."""
    return re.sub(r"(?m) &$|(?<==)\$!$", "", command)


def _result(output):
    return Result(sorted(call.split("\x1f") for call in _CALL.findall(output)), _CALL.sub("", output).strip())


def problems(commands):
    """Yield a text for each command that cannot be pasted as it is."""
    for command in commands:
        if _REMARK.search(re.sub(r"'[^']*'|\"[^\"]*\"", "''", command)):
            yield f"{command}\n  has a remark on its line"
    written = paste(AS_WRITTEN, commands)
    for shell in INTERACTIVE:
        for command, meant, result in zip(commands, written, paste(shell, commands), strict=True):
            if result.errors or result.calls != meant.calls:
                yield f"{command}\n  {shell.split()[0]}: {result.errors or result.calls}"
