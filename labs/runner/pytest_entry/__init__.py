"""Load the plugin for graded tests, but only if pytest is about to collect one.

Pytest imports this module in every project that shares an environment with the labs. Such a project may have its own
`common`, `labs` or `--seed`. So this module adds no options, imports nothing of ours, and is installed outside of the
package `labs` (see setup.cfg).

The plugin's options must exist before pytest imports any test, so graded tests are recognised by their text. If yours
are not recognised, run pytest with `-p labs.runner.pytest_plugin`.
"""

import glob
import os
import re
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final

import pytest

GRADED_TEST_PATTERN: Final = re.compile(
    rb"^(from|import) labs\.(testing|cluster\.grading|graded)\b|@(\w+\.)*graded\(\s*(part|points|within)\s*=",
    re.MULTILINE,
)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config, parser: pytest.Parser, args: list[str]) -> None:
    """Load the plugin if the command line leads to a graded test."""
    targets = _targets(early_config, parser, args)
    is_named = any(target.startswith(("labs.graded", "labs.tutorial")) for target in targets)  # with --pyargs
    files = (file for target in targets for file in _test_files(target, early_config))
    if is_named or any(_is_graded(file) for file in files):
        early_config.pluginmanager.import_plugin("labs.runner.pytest_plugin")
        # Pytest looks for conftest.py in these paths. Until now, it has mistaken the `sim` of `--world sim` for a path.
        early_config.known_args_namespace.file_or_dir = parser.parse_known_args(args).file_or_dir


def _targets(config: pytest.Config, parser: pytest.Parser, args: list[str]) -> list[str]:
    """Return the files and folders in which pytest may look for tests."""
    known, unknown = parser.parse_known_and_unknown_args(args)
    options = {word for word in unknown if word.startswith("-")}
    words = [word for word in (*known.file_or_dir, *unknown) if word not in options]
    # A word after an unknown option may be its value, as in `--submission mine`.
    possible_values = {word for before, word in pairwise(args) if before in options and "=" not in before}
    if possible_values.issuperset(words):  # perhaps no word is a path, so add the places where pytest looks by default
        patterns = config.getini("testpaths") if config.invocation_params.dir == config.rootpath else []
        test_paths = [path for pattern in patterns for path in glob.glob(pattern, recursive=True)]
        words += test_paths or ["."]
    return [word.partition("::")[0] for word in words]


def _test_files(target: str, config: pytest.Config) -> Iterator[Path]:
    """Yield the files that pytest collects in `target`."""
    ignored = {os.path.abspath(path) for path in config.known_args_namespace.ignore or ()}

    def is_searched(folder: Path) -> bool:
        is_environment = os.path.exists(folder / "pyvenv.cfg") or os.path.exists(folder / "conda-meta")
        if is_environment or str(folder) in ignored:
            return False
        return not any(folder.match(pattern) for pattern in config.getini("norecursedirs"))

    if target.endswith(".py"):
        yield Path(target)
    for parent, folders, names in os.walk(os.path.abspath(target)):
        folders[:] = [name for name in folders if is_searched(Path(parent, name))]
        files = (Path(parent, name) for name in names if name.endswith(".py"))
        for file in files:
            if any(file.match(pattern) for pattern in config.getini("python_files")):
                yield file


def _is_graded(file: Path) -> bool:
    try:
        return GRADED_TEST_PATTERN.search(file.read_bytes()) is not None
    except OSError:  # pytest reports this, if it needs the file
        return False
