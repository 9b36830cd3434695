"""Let ruff find the undefined names in a solution, even in code that no test has run."""

import ast
import os
import re
import subprocess
import sys
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Final

import msgspec

from labs.presubmit import CheckFailed, Discrepancy, last_line
from labs.presubmit.import_graph import SourceModule

_UNDEFINED: Final = "F821"
_UNDEFINED_OR_FROM_STAR: Final = "F405"
_ONLY_FOR_TYPE_CHECKING: Final = "TC004"
_OPTIONS: Final = (
    *("--isolated", "--ignore-noqa"),  # the student's settings do not change what the grader can run
    *("--no-cache", "--exit-zero", "--output-format=json", "--target-version=py315"),
    f"--select={_UNDEFINED},{_UNDEFINED_OR_FROM_STAR},{_ONLY_FOR_TYPE_CHECKING}",
)
_NAME_ADVICE: Final = "Import or define it first."


class _Location(msgspec.Struct):
    row: int
    column: int


class _Diagnostic(msgspec.Struct):
    code: str | None
    message: str
    filename: str
    location: _Location


def problems(folder: Path, files: Collection[str], names: Mapping[str, Collection[str]]) -> Iterator[Discrepancy]:
    """Check `files`, which this Python can parse. `names` is `ImportReport.names`. Raises `CheckFailed`."""
    folder = folder.resolve()
    by_file: dict[str, list[_Diagnostic]] = {}
    for diagnostic in _run_ruff(folder, files) if files else []:
        by_file.setdefault(os.path.relpath(diagnostic.filename, folder), []).append(diagnostic)
    for file, diagnostics in by_file.items():
        for line, text in _in_file(folder / file, diagnostics, names.get(file)):
            yield Discrepancy(f"{file}:{line}", text)


def _run_ruff(folder: Path, files: Collection[str]) -> list[_Diagnostic]:
    command = [sys.executable, "-P", "-m", "ruff", "check", *_OPTIONS, *(str(folder / file) for file in files)]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RUFF_")}
    done = subprocess.run(command, env=environment, capture_output=True, check=False)
    try:
        return msgspec.json.decode(done.stdout, type=list[_Diagnostic])
    except msgspec.DecodeError as error:
        raise CheckFailed(last_line(done.stderr.decode(errors="replace")) or f"ruff: {error}") from None


def _in_file(file: Path, diagnostics: list[_Diagnostic], defined: Collection[str] | None) -> Iterator[tuple[int, str]]:
    """Yield the line and description of each diagnostic that matters. `defined` is None if the import has failed."""
    lines = file.read_text(encoding="utf-8-sig", errors="replace").split("\n")
    uses = _evaluated_names(SourceModule(file))
    skipped = set(defined or ())
    for each in diagnostics:
        line = each.location.row
        name = re.split(r"\W", lines[line - 1][each.location.column - 1 :])[0]
        is_undefined = each.code == _UNDEFINED or (each.code == _UNDEFINED_OR_FROM_STAR and defined is not None)
        if name in skipped or name not in uses:
            continue
        if each.code == _ONLY_FOR_TYPE_CHECKING:
            yield min(uses[name]), f"{name} is imported only for type checking. {_NAME_ADVICE}"
        elif is_undefined and line in uses[name]:
            skipped.add(name)  # one missing import gets one warning
            yield line, f"{name} is not defined here. {_NAME_ADVICE}"


def _evaluated_names(module: SourceModule) -> dict[str, list[int]]:
    """Return the lines in which a server may look up each name. Ruff also reports names that only type checkers see."""
    annotations = [getattr(node, field, None) for node in module.nodes for field in ("annotation", "returns")]
    ignored = {node for annotation in annotations if annotation for node in ast.walk(annotation)}
    lines: dict[str, list[int]] = {}
    for node in module.nodes:
        if isinstance(node, ast.Name) and node not in ignored:
            lines.setdefault(node.id, []).append(node.lineno)
    return lines
