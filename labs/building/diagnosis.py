"""Explain a failed build, and warn of programs that cannot run in grading.

A submission controls the output of its build. So this output never earns points. At most, it makes the grader ask staff
to look at a submission that would otherwise get zero.
"""

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from labs.building.source_copy import SourceFiles
from labs.course import given_files
from labs.course.submission import SubmissionCommand
from labs.support.paths import display_path
from labs.support.text import pluralize, printable, printable_line, truncate_middle

EXIT_NOT_FOUND: Final = 127
"""The exit status of a shell that cannot find a program."""
MAX_EXCERPT_LINES: Final = 40
MAX_LINE_LENGTH: Final = 400
_LINES_BEFORE_ERROR: Final = 1
_LINES_AFTER_ERROR: Final = 6
_TAIL_LINES: Final = 3
"""An excerpt with errors also shows this many lines from the end of the output."""
_MAX_MISSING_FILES: Final = 3
_MAX_SCRIPT_BYTES: Final = 4096
"""How much of a script is searched for the names of programs."""
_MAX_PROGRAM_BYTES: Final = 64 * 2**20
"""How much of a program is searched for a sanitizer."""
_ANSI_ESCAPE: Final = re.compile(r"\x1b\[[\d;]*[mK]")
_ERROR: Final = re.compile(
    r"(?i)(^|: |\[|^CMake )(fatal )?error\b|undefined (reference|symbol)|multiple definition|\*\*\* |^\S+\.go:\d+"
)
_LOCATION_PATH: Final = re.compile(r"(?<![\w./+-])[\w./+-]++(?=:\[?\d|: In )")
"""Matches the path in "main.c:12", "Main.java:[12,5]" and "main.c: In function"."""
_QUOTED_SOURCE: Final = re.compile(r"\s*\d* \|")
"""Matches a line in which a compiler quotes the source, such as "  12 | int x;"."""
_NEWER_GO_PACKAGES: Final = (
    "cmp", "crypto/ecdh", "crypto/fips140", "crypto/hkdf", "crypto/hpke", "crypto/mldsa", "crypto/mlkem",
    "crypto/mlkem/mlkemtest", "crypto/pbkdf2", "crypto/sha3", "encoding/json/jsontext", "encoding/json/v2",
    "go/version", "iter", "log/slog", "maps", "math/rand/v2", "runtime/coverage", "slices", "structs",
    "testing/cryptotest", "testing/slogtest", "testing/synctest", "unique", "uuid", "weak",
)  # fmt: skip
"""The packages that Go's standard library has gained from 1.20 to 1.27. Any other unknown import is the student's."""
_ENVIRONMENT_ERROR: Final = re.compile(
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
    r"|for -lang: max known version"
    rf"|package ({'|'.join(_NEWER_GO_PACKAGES)}|runtime) is not in (GOROOT|std)"  # without runtime, Go is damaged
    # a resource, or something that the sandbox refuses
    r"|Permission denied|Operation not permitted|Read-only file system|Network is unreachable|cannot find name for"
    r"|No space left on device|Function not implemented|Cannot allocate memory"
    r"|: (permission denied|read-only file system|no space left on device|dis[ck] quota exceeded)$"
    r"|failed to initialize build cache|build cache is (required|disabled)|go: creating work dir"
)
"""Matches a line of a build's output that shows that the machine lacks something."""
_BUILD_TOOLS: Final = ("cargo", "go", "make", "mvn", "gradle", "npm", "npx")
_SANITIZER: Final = re.compile(rb"__(?:a|t|m|l|hwa)san_init\b")


def with_student_paths(output: str, code: Path, copy: SourceFiles, submission: Path) -> str:
    """Return a build's output without colours, and with paths that the student can open.

    The build has run on `copy`, in the folder `code`. Its paths are replaced by those in the folder `submission`.
    """
    own = {name.as_posix(): name for name in copy.files if (submission / name).is_file()}
    # A compiler that runs in a subfolder prints only the end of a path. So list the files under each of their endings.
    endings: dict[str, list[Path]] = {}
    for name in own.values():
        for skipped in range(len(name.parts)):
            endings.setdefault("/".join(name.parts[skipped:]), []).append(name)

    def own_path(match: re.Match[str]) -> str:
        path = re.sub(r"^(\.\.?/)+", "", match[0])
        # Go may put the folder of an overlay before the path, or repeat the folder of the package.
        while path.endswith(".go") and path not in own and not path.startswith("kit/"):
            if not re.match(r"[^/]+/[^/]+/", path):
                break
            path = path.partition("/")[2]
        names = [own[path]] if path in own else endings.get(path, [])
        return display_path(submission / names[0]) if len(names) == 1 else match[0]

    text = _ANSI_ESCAPE.sub("", output)
    text = text.replace(f"{code}/", "").replace(str(code), ".").replace("\r\n", "\n")
    text = given_files.original_paths(_LOCATION_PATH.sub(own_path, text))
    lines = [_cut(line) for line in text.strip().split("\n")]
    return printable("\n".join(line for line in lines if not re.fullmatch(r"# labs/\S+", line)))


def _cut(line: str) -> str:
    return line[:MAX_LINE_LENGTH] + "…" if len(line) > MAX_LINE_LENGTH else line


def excerpt(output: str) -> str:
    """Return about a screen of the output: the first errors with the lines around them, and the end."""
    lines = output.split("\n")
    if len(lines) <= MAX_EXCERPT_LINES:
        return truncate_middle(output)
    shown = []
    next_number = 0
    for number in _numbers_to_show(lines):
        if number > next_number:
            shown.append(f"… {pluralize(number - next_number, 'line')} left out")
        shown.append(lines[number])
        next_number = number + 1
    return truncate_middle("\n".join(shown))


def _numbers_to_show(lines: list[str]) -> list[int]:
    """Return the numbers of the lines for an excerpt. If no line shows an error, take the first and last lines."""
    numbers = range(len(lines))
    near_errors: set[int] = set()
    for number, line in enumerate(lines):
        if _ERROR.search(line) and not _QUOTED_SOURCE.match(line):
            start = max(0, number - _LINES_BEFORE_ERROR)
            near_errors.update(numbers[start : number + _LINES_AFTER_ERROR + 1])
    if not near_errors:
        half = MAX_EXCERPT_LINES // 2
        return [*numbers[:half], *numbers[-half:]]
    first = sorted(near_errors)[: MAX_EXCERPT_LINES - _TAIL_LINES]
    return sorted({*first, *numbers[-_TAIL_LINES:]})


def environment_error(status: int, output: str) -> str:
    """Return the line which shows that the build might work on another machine, or ""."""
    lines = [line.strip() for line in output.split("\n") if not _QUOTED_SOURCE.match(line)]
    for number, line in enumerate(lines):
        if _ENVIRONMENT_ERROR.search(line):
            return lines[number - 1] if line.endswith("Error 127") else line  # make names the program a line earlier
    if status == EXIT_NOT_FOUND and lines:
        return lines[-1] or "a program was not found"
    return ""


def explain_external_imports(output: str) -> str:
    """Explain a build with the Go kit that has failed because it imports other modules. Otherwise return ""."""
    imports = re.findall(r"^(.*)no required module provides package ([^\s;:]+)", output, re.MULTILINE)
    lines = [f"{place}{path} is not one of your packages." for place, path in imports]
    advice = "Use only Go's standard library and your own packages. Other modules are not built, even from vendor/."
    return truncate_middle("\n".join([*lines, advice])) if lines else ""


def explain_role_mismatch(output: str) -> str:
    """Explain a failed Go build whose errors are all in `kit/main`. Return "" for any other output.

    The files in `kit/main` are ours, and call the student's code. So an error there means that this code does not have
    the names or types that they expect.
    """
    errors = re.findall(r"^(\S+\.go):\d+(?::\d+)?: (.*(?:\n\t.*)*)", output, re.MULTILINE)
    if not errors or not all(file.startswith("kit/main/") for file, _ in errors):
        return ""
    reasons = dict.fromkeys(f"  {reason}" for _, reason in errors if reason != "too many errors")
    heading = (
        "your code lacks a name or a type that the tests use (docs/languages/go.md lists them). The compiler says:"
    )
    return truncate_middle("\n".join([heading, *reasons]))


def explain_crlf_script(copy: SourceFiles, words: Sequence[str], output: str) -> str:
    """Name a script of this failed build that has Windows line endings, or return ""."""
    mentioned = " ".join([*words, output])
    for name, content in copy.scripts(words).items():
        if b"\r\n" not in content:
            continue
        needs_unix_line_endings = content.startswith(b"#!") or name.suffix == ".sh"
        shows_carriage_return = re.search(r"\w\\r\W", output)
        if (needs_unix_line_endings and name.name in mentioned) or shows_carriage_return:
            return crlf_message(name)
    return ""


def crlf_message(script: Path) -> str:
    """Return the message for a script that was saved on Windows."""
    return f"{printable_line(str(script))} has Windows line endings (CRLF). Save it with Unix line endings (LF)."


def explain_excluded_files(copy: SourceFiles, output: str) -> str:
    """If the build's output complains about files that we left out of the copy, say so. Otherwise return ""."""
    complaints = [line for line in output.split("\n") if re.search(r"(?i)no such|no rule|can.?t|cannot", line)]
    words = set(re.findall(r"[\w.+-]+", " ".join(complaints)))
    missing = [str(name) for name in copy.left_out if name.name in words]
    names = printable_line(", ".join(missing[:_MAX_MISSING_FILES]))
    return f"The build runs in a copy without links and old build artifacts. So it lacks {names}." if names else ""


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
            return crlf_message(Path(name))
        if content.startswith(b"#!") and name in program.words:
            mentioned = set(re.findall(r"\w[\w./-]*", content[:_MAX_SCRIPT_BYTES].decode("latin-1")))
            names.extend(mentioned - set(names))
        elif b"san_init" in content and _SANITIZER.search(content):
            return (
                f"{printable_line(str(Path(name)))} is built with a sanitizer. It cannot start in the sandbox "
                "of the grader, and gets no points there. "
                "Remove -fsanitize or -race from the build before you hand it in."
            )
    return ""


def _content(folder: Path, name: str) -> bytes:
    file = folder / name
    if not os.path.isfile(file) or not file.resolve().is_relative_to(folder):
        return b""
    with file.open("rb") as opened:
        return opened.read(_MAX_PROGRAM_BYTES)
