"""Explain a failed build, and warn of programs that cannot run in grading.

A submission controls the output of its build. So that text never gives points. It can only turn a zero into a question
for staff.
"""

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from labs.building.sources import SourceFiles
from labs.course import given
from labs.course.submission import SubmissionCommand
from labs.support.paths import short
from labs.support.text import counted, printable, shortened, visible

NOT_FOUND: Final = 127
"""The exit status of a shell that cannot find a program."""
MOST_LINES: Final = 40
LONGEST_LINE: Final = 400
_COLOURS: Final = re.compile(r"\x1b\[[\d;]*[mK]")
_ERROR: Final = re.compile(
    r"(?i)(^|: |\[|^CMake )(fatal )?error\b|undefined (reference|symbol)|multiple definition|\*\*\* |^\S+\.go:\d+"
)
_QUOTED_SOURCE: Final = re.compile(r"\s*\d* \|")
_LACK: Final = re.compile(
    # a program
    r": [\w.+-]+: ([Cc]ommand )?not found$|\] Error 127$|bad interpreter|no such command|linker `\S+` not found"
    r"|No CMAKE_\w+ could be found|unable to find a build program|executable file not found|cannot execute .cc1"
    # a library, or the network to get it from
    r"|cannot find -l|Could NOT find|Could not find a package configuration|error while loading shared libraries"
    r"|no matching package named|failed to (get|download) |module lookup disabled|could not be resolved"
    r"|fatal error: .*(No such file or directory|file not found)"
    # a newer version
    r"|or higher is required|requires (rustc|[Gg]o) |is not supported by the following package|lock file version"
    r"|feature `edition\d+` is required|release version \d+ not supported|invalid (source|target) release"
    r"|invalid go version|unrecognized command.line option|preview feature|unstable library feature"
    r"|is not in (GOROOT|std)"
    # a resource, or something that the sandbox refuses
    r"|Permission denied|Operation not permitted|Read-only file system|Network is unreachable|cannot find name for"
    r"|No space left on device|Function not implemented|Cannot allocate memory"
)
_BUILD_TOOLS: Final = ("cargo", "go", "make", "mvn", "gradle", "npm", "npx")
_SANITIZER: Final = re.compile(rb"__(?:a|t|m|l|hwa)san_init\b")


def with_own_paths(output: str, code: Path, copy: SourceFiles, submission: Path) -> str:
    """Return the output as plain text, in which each place in a file has a path that the student can open."""
    own = {name.as_posix(): name for name in copy.files if (submission / name).is_file()}
    endings: dict[str, list[Path]] = {}
    for name in own.values():  # a compiler may run in a subfolder
        for skipped in range(len(name.parts)):
            endings.setdefault("/".join(name.parts[skipped:]), []).append(name)

    def replaced(found: re.Match[str]) -> str:
        path = re.sub(r"^(\.\.?/)+", "", found[0])
        while path.endswith(".go") and path not in own and re.match(r"[^/]+/[^/]+/", path) and path[:4] != "kit/":
            path = path.partition("/")[2]  # Go may add the folder of an overlay, or that of the package once more
        names = [own[path]] if path in own else endings.get(path, [])
        return short(submission / names[0]) if len(names) == 1 else found[0]

    text = _COLOURS.sub("", output).replace(f"{code}/", "").replace(str(code), ".").replace("\r\n", "\n")
    text = given.original_paths(re.sub(r"(?<![\w./+-])[\w./+-]++(?=:\[?\d|: In )", replaced, text))
    lines = (line[:LONGEST_LINE] + "…" * (len(line) > LONGEST_LINE) for line in text.strip().split("\n"))
    return printable("\n".join(line for line in lines if not re.fullmatch(r"# labs/\S+", line)))


def excerpt(output: str) -> str:
    """Return about a screen of the output: the first errors with the lines around them, and the end."""
    lines = output.split("\n")
    if len(lines) <= MOST_LINES:
        return shortened(output)
    errors = [number for number, line in enumerate(lines) if _ERROR.search(line) and not _QUOTED_SOURCE.match(line)]
    around = sorted({each for number in errors for each in range(max(0, number - 1), min(number + 7, len(lines)))})
    first = around[: MOST_LINES - 3] or range(MOST_LINES // 2)
    shown, expected = [], 0
    for number in sorted({*first, *range(len(lines) - (3 if errors else MOST_LINES // 2), len(lines))}):
        shown += [f"… {counted(number - expected, 'line')} left out"] * (number > expected) + [lines[number]]
        expected = number + 1
    return shortened("\n".join(shown))


def lack_of_machine(status: int, output: str) -> str:
    """Return the line which shows that the build might work on another machine, or ""."""
    lines = [line.strip() for line in output.split("\n") if not _QUOTED_SOURCE.match(line)]
    for number, line in enumerate(lines):
        if _LACK.search(line):
            return lines[number - 1] if line.endswith("Error 127") else line  # make names the program a line earlier
    return (lines[-1] or "a program was not found") if status == NOT_FOUND and lines else ""


def misfit_of_roles(output: str) -> str:
    """If Go has found errors only in the kit's files, which the student does not have, explain them. Else return ""."""
    errors = re.findall(r"^(\S+\.go):\d+(?::\d+)?: (.*(?:\n\t.*)*)", output, re.MULTILINE)
    if not errors or not all(file.startswith("kit/main/") for file, _ in errors):
        return ""
    reasons = dict.fromkeys(f"  {reason}" for _, reason in errors if reason != "too many errors")
    first = "your code lacks a name or a type that the tests use (docs/students/go.md lists them). The compiler says:"
    return shortened("\n".join([first, *reasons]))


def windows_script(copy: SourceFiles, words: Sequence[str], output: str) -> str:
    """Name a script of this failed build that has Windows line ends, or return ""."""
    mentioned = " ".join([*words, output])
    for name, content in copy.scripts(words).items():
        is_fatal = content.startswith(b"#!") or name.suffix == ".sh"
        if b"\r\n" in content and ((is_fatal and name.name in mentioned) or re.search(r"\w\\r\W", output)):
            return about_line_ends(name)
    return ""


def about_line_ends(script: Path) -> str:
    """Return the message for a script that was saved on Windows."""
    return f"{visible(str(script))} has Windows line ends (CRLF). Save it with Unix line ends (LF)."


def about_copy(copy: SourceFiles, output: str) -> str:
    """Name the files in the output that the student has but the copy lacks, or return ""."""
    missed = " ".join(line for line in output.split("\n") if re.search(r"(?i)no such|no rule|can.?t|cannot", line))
    words = set(re.findall(r"[\w.+-]+", missed))
    names = visible(", ".join([str(name) for name in copy.left_out if name.name in words][:3]))
    return names and f"The build runs in a copy without links and old products. So it lacks {names}."


def warning(program: SubmissionCommand) -> str:
    """Return why these servers cannot start in grading, as far as their files show it. Otherwise return ""."""
    if program.words[0] in _BUILD_TOOLS:
        return (
            f"{program.words[0]} starts other processes, which a server cannot do in the sandbox of the grader. "
            "Put it into `build`, and the program that it makes into `command`."
        )
    names = [name for word in program.words for name in word.split()]
    for name in names:  # the list grows by the files that a script mentions
        content = _content(program.folder, name)
        if name == program.words[0] and re.match(rb"#![^\n]*\r\n", content):
            return about_line_ends(Path(name))
        if content.startswith(b"#!") and name in program.words:
            names += {*re.findall(r"\w[\w./-]*", content[:4096].decode("latin-1"))} - {*names}
        elif b"san_init" in content and _SANITIZER.search(content):
            return (
                f"{visible(str(Path(name)))} is built with a sanitizer. It cannot start in the sandbox of the grader, "
                "and gets no points there. Remove -fsanitize or -race from the build before you hand it in."
            )
    return ""


def _content(folder: Path, name: str) -> bytes:
    file = folder / name
    if not os.path.isfile(file) or not file.resolve().is_relative_to(folder):
        return b""
    with file.open("rb") as opened:
        return opened.read(64 * 2**20)
