"""Find the lines of a solution in Go that need something which the grader lacks."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from labs.go.go_mod import LOOPVAR_GO_MINOR, GoModule
from labs.go.installation import GoInstallation
from labs.presubmit import SAME_PID_MESSAGE, Discrepancy
from labs.presubmit.python_sandbox_lint import missing_variable
from labs.sandbox.emulation import SPAWN_DENIED_MESSAGE

_RESTRICTED_CALLS: Final = {
    r"\bexec\.Command": f"{SPAWN_DENIED_MESSAGE}.",
    r"\b(os|syscall)\.Getpid\(": f"{SAME_PID_MESSAGE}.",
}
_WRITE_CALL: Final = re.compile(
    r'\b(os|ioutil)\.((Create|Mkdir)(Temp|All)?|OpenFile|WriteFile|TempFile)\((?!""|.*(DevNull|O_RDONLY))'
)
_STRING_OR_COMMENT: Final = re.compile(r"""("(?:\\.|[^"\\\n])*"|'\\?.'|`[^`]*`)|//[^\n]*|/\*.*?\*/""", re.DOTALL)


def differences(folder: Path, installed: GoInstallation) -> Iterator[Discrepancy]:
    """Check the Go files in `folder`. `installed` is the student's Go."""
    modules = [GoModule.parse(file.read_text(errors="replace")) for file in folder.rglob("go.mod")]
    if not modules and installed.minor >= LOOPVAR_GO_MINOR:
        text = "there is no go.mod, so the grader's version of Go decides what your `for` loops mean"
        yield Discrepancy("", f"{text}. Add one with `go mod init labs`.")
    language = max(module.language for module in (GoModule(), *modules))
    added = _added_after(language, installed)
    for file in sorted(folder.rglob("*.go")):
        source = file.read_text(errors="replace")
        if file.stem.endswith("_darwin") or re.search(r"^//go:build darwin\s*$", source, re.MULTILINE):
            yield Discrepancy(f"{file.relative_to(folder)}:1", "the grader runs Linux, so Go leaves this file out.")
        source = _STRING_OR_COMMENT.sub(_without_comment, source)
        imported = {name: minor for (path, name), minor in added.items() if f'"{path}"' in source}
        for number, line in enumerate(source.split("\n"), 1):
            place = f"{file.relative_to(folder)}:{number}"
            yield from (Discrepancy(place, text) for text in _problems(line, imported))
            if _WRITE_CALL.search(line) and "os.TempDir()" not in source:
                yield Discrepancy(place, "in grading, a server can write only in os.TempDir(). Use log.Printf instead.")


def _without_comment(match: re.Match[str]) -> str:
    return match[1] or "\n" * match[0].count("\n")


def _problems(line: str, added: dict[str, int]) -> Iterator[str]:
    yield from (text for pattern, text in _RESTRICTED_CALLS.items() if re.search(pattern, line))
    yield from filter(None, map(missing_variable, re.findall(r'\bos\.(?:Getenv|LookupEnv)\("(\w+)"', line)))
    for name in re.findall(r"\w+\.\w+", line):
        if minor := added.get(name):
            yield f"{name} needs Go 1.{minor}, which the grader may lack. Avoid it, or write `go 1.{minor}` in go.mod."


def _added_after(language: int, installed: GoInstallation) -> dict[tuple[str, str], int]:
    """Return the names that Go's library has got since 1.`language`, as in {("slices", "slices.Sort"): 21}."""
    added = {}
    for minor in range(language + 1, installed.minor + 1):
        file = installed.root / f"api/go1.{minor}.txt"
        text = file.read_text() if file.is_file() else ""
        for path, name, rest in re.findall(r"^pkg (\S+), (?:func|type|var|const) (\w+)(.*)", text, re.MULTILINE):
            is_old_name = "//deprecated" in rest or re.search(r" (struct|interface), ", rest)  # it has a new member
            if not is_old_name:
                package = path.removesuffix("/v2").rpartition("/")[2]
                added[path, f"{package}.{name}"] = minor
    return added
