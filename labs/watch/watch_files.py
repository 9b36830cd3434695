"""The files that `lab test --watch` follows, and their changes.

It polls, because events of the file system get lost: on WSL, in a folder that git has replaced, and when an editor has
used up the user's inotify watches. A lab has few files, so polling is cheap.
"""

import os
import re
import time
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from labs.catalogue.graded_item import GradedItem
from labs.course import helper_imports, lab_files
from labs.course.given_files import files_in
from labs.course.submission import CONFIG_FILE, has_python
from labs.runner.options import TestOptions
from labs.support.files import glob_files
from labs.support.paths import display_path

MIN_LISTING_INTERVAL: Final = 0.5
"""Seconds between two searches for new files."""
MAX_LISTING_SHARE: Final = 0.02
"""In a large folder, the searches are rarer, so that they take at most this share of the time."""
PYTHON_SUFFIX: Final = ".py"
_EDITOR_FILE: Final = re.compile(r".*\.(tmp|temp|sw[n-p]|crswap|save|rej|old|backup)[.\d]*|.*___jb_\w+___|4913")
"""Drafts and backups that `lab_files` does not leave out. Vim makes the file 4913 to see whether it may write."""


class _Listing(NamedTuple):
    """The files in the folders in which a new test or source may appear."""

    tests: set[Path]
    sources: set[Path]


class WatchedFiles:
    """The files on which some tests depend: their own files with their helpers, and the sources of their labs."""

    def __init__(self, options: TestOptions, tests: Collection[GradedItem]) -> None:
        self._course = options.course
        self._submission = options.submission
        self._untouched: set[Path] = set()
        """The files that all runs of the last finished plan have left alone. So they are no output of a server."""
        self._written: set[Path] = set()
        """The files that have changed during a run of the current plan."""
        self._versions: dict[Path, tuple[int, int]] = {}
        self._next_listing = 0.0
        self.follow(options.targets, tests)

    def follow(self, targets: Iterable[str], tests: Collection[GradedItem]) -> None:
        """From now on, watch the files of these tests, which `targets` have selected."""
        self._packages = {test.suite.package for test in tests}
        self._tests = _TestFiles(targets, tests)
        self._listing = self._list()
        self.test_files = self._tests.with_helpers(self._course.helper_folders)
        self.files = self.test_files | self._sources()
        # A file keeps its old version, so that a save during the selection of the tests is not lost.
        self._versions = {file: self._versions.get(file, new) for file, new in _versions(self.files).items()}

    def changes(self, is_running: bool, lists_now: bool = False) -> list[Path]:
        """Return the files that were saved, added or deleted since the last call.

        Unless `lists_now` is true, a new file may be found only by a later call. During a run, a server may write
        files beside its code. So then only code counts, and files that the previous runs have not written.
        """
        old, old_listing = self._versions, self._listing
        is_saved = _versions(self.files) != old
        if is_saved or lists_now or time.monotonic() >= self._next_listing:
            self._listing = self._list()
        if not is_saved and self._listing == old_listing:
            return []
        new = self._choose_again(has_new_modules=self._listing.tests != old_listing.tests)
        changed = _different(old, new)
        if is_running:
            data = {file for file in changed if not lab_files.CODE_SUFFIX.fullmatch(file.suffix)}
            changed -= data - self._untouched
            self._untouched -= data
            self._written |= data
        return sorted(changed, key=lambda file: (file not in new, file not in old, file))

    def runs_have_finished(self) -> None:
        """Note that all runs after a change have come to their end."""
        self._untouched = self.files - self._written
        self._written = set()

    def _choose_again(self, has_new_modules: bool) -> dict[Path, tuple[int, int]]:
        """Choose the files again, because imports may have changed. Return their versions."""
        saved = _different(self._versions, _versions(self.files))
        if saved & self.test_files or has_new_modules:
            self.test_files = self._tests.with_helpers(self._course.helper_folders) | (saved & self.test_files)
        self.files = self.test_files | self._sources()
        self._versions = _versions(self.files)
        return self._versions

    def _list(self) -> _Listing:
        began = time.monotonic()
        listing = _Listing(tests=self._tests.neighbours(), sources=set())
        for folder in (*self._references(), *filter(None, [self._submission])):
            listing.sources.update(files_in(folder).values())
        now = time.monotonic()
        self._next_listing = now + max(MIN_LISTING_INTERVAL, (now - began) / MAX_LISTING_SHARE)
        return listing

    def _sources(self) -> set[Path]:
        files: set[Path] = set()
        for folder in self._references():
            files.update(file for name, file in files_in(folder).items() if lab_files.may_be_source(name))
        if self._submission:
            files.add(self._submission / CONFIG_FILE)
            for package in self._packages:
                files.update(lab_files.sources(self._course, self._submission, package).values())
        return {Path(os.path.abspath(file)) for file in files if not _EDITOR_FILE.fullmatch(file.name)}

    def _references(self) -> list[Path]:
        """Return the packages of the reference solution that the tests may use."""
        folders = {lab.solution / lab.package for each in self._packages for lab in self._course.used_labs(each)}
        if submission := self._submission:
            borrowed = (folder for folder in folders if folder.name not in self._packages)
            folders = {folder for folder in borrowed if not has_python(submission / folder.name)}
        return sorted(filter(Path.is_dir, folders))


class _TestFiles:
    """The files of the selected tests, and those that may get a selected test with their next save."""

    def __init__(self, targets: Iterable[str], tests: Collection[GradedItem]) -> None:
        self._files = {test.file for test in tests}
        paths = {Path(os.path.abspath(target.partition("::")[0])) for target in targets}
        self._folders = {path for path in paths if any(path in file.parents for file in self._files)}
        self._files |= {path for path in paths if path.suffix == PYTHON_SUFFIX}
        self._suites = {test.suite for test in tests if not test.is_own()}
        self._unselected = self._of_suites() - self._files

    def _of_suites(self) -> set[Path]:
        return {file for suite in self._suites for file in suite.files}

    def _in_folders(self) -> set[Path]:
        files = set()
        for folder in self._folders:
            for file in glob_files(folder, ["**/test_*.py"]).values():
                with suppress(OSError):
                    if b"SUITE" in file.read_bytes():  # the others are unit tests, which `lab test` leaves out
                        files.add(file)
        return files

    def with_helpers(self, helper_folders: Collection[Path]) -> set[Path]:
        """Return the files of tests, and the modules that they import."""
        files = self._files | self._in_folders() | (self._of_suites() - self._unselected)
        unread = list(files)
        while unread:
            file = unread.pop()
            folders = list(helper_folders) if file.parent in helper_folders else [*helper_folders, file.parent]
            with suppress(OSError, ImportError, SyntaxError, ValueError, RecursionError):  # a run reports the error
                helpers = set(helper_imports.imported_by(file, folders)) - files
                files |= helpers
                unread += helpers
        return files

    def neighbours(self) -> set[Path]:
        """Return the modules beside the tests. A change of this set may bring a new test or helper."""
        folders = {file.parent for file in self._files}
        modules = {module for folder in folders for module in folder.glob("*.py") if not module.match("test_*")}
        return modules | self._in_folders() | self._of_suites()


def _different(old: dict[Path, tuple[int, int]], new: dict[Path, tuple[int, int]]) -> set[Path]:
    return {file for file, _ in old.items() ^ new.items()}


def _versions(files: Iterable[Path]) -> dict[Path, tuple[int, int]]:
    """Return the time and the size of those of these files that exist."""
    versions = {}
    for file in files:
        with suppress(OSError):
            status = file.stat()
            versions[file] = (status.st_mtime_ns, status.st_size)
    return versions


def syntax_errors(files: Iterable[Path]) -> Iterator[str]:
    """Describe each syntax error in these files. The code is not executed."""
    for file in sorted(files):
        if file.suffix == PYTHON_SUFFIX:
            try:
                lab_files.parse(file)
            except SyntaxError as error:
                text = error.text or ""
                offset = error.offset or 1  # Python counts from 1
                column = len(text[: max(0, offset - 1)].expandtabs())
                line = text.rstrip("\n").expandtabs()
                yield f"{display_path(file)}, line {error.lineno}: {error.msg}\n    {line}\n    {' ' * column}^"
            except (ValueError, RecursionError, MemoryError) as error:
                yield f"{display_path(file)}: {str(error) or type(error).__name__}"
            except OSError:
                continue  # the file was just deleted, which counts as the next change
