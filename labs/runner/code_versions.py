"""The version of the code that decides a test's result. If two runs have the same version, nothing was edited."""

import hashlib
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from labs.catalogue.graded_item import GradedItem
from labs.course import Course, helper_imports, lab_files
from labs.course.given_files import files_in
from labs.course.manifest import Suite
from labs.support.paths import HANDOUT_CHECKSUMS, root


class CodeVersions:
    """Reads each file once. So ask for a test's version before the test runs: the user may save a file meanwhile."""

    def __init__(self, course: Course, submission: Path | None) -> None:
        self._course = course
        self._submission = submission
        self._sources: dict[str, dict[Path, Path]] = {}
        self._hashes: dict[Path, bytes] = {}
        self._versions: dict[tuple[Suite, Path], str] = {}

    def of(self, test: GradedItem) -> str:
        """Return a hash of the service's code, of the test and its helpers, and of the handout's release."""
        key = test.suite, test.file
        if key not in self._versions:
            sources = self.sources_of(test.suite).values()
            self._versions[key] = self._hash([*sources, *self._files_of(test), root() / HANDOUT_CHECKSUMS])
        return self._versions[key]

    def _files_of(self, test: GradedItem) -> Iterable[Path]:
        """Return the test's file and its helpers. For a lab's tests, it would take too long to follow the imports."""
        if test.is_own():
            return helper_imports.needed_by([test.file], [test.file.parent])
        folders = [lab.folder for lab in self._course.used_labs(test.suite.package)]
        modules = sorted(file for folder in folders for file in folder.glob("*.py"))
        return [test.file, *(file for file in modules if not file.name.startswith("test_"))]

    def sources_of(self, suite: Suite) -> dict[Path, Path]:
        """Return the user's sources by their names in the lab, without the folders of the services that use this one.

        So work on `kvpaxos` leaves the results of `paxos` valid.
        """
        if suite.package not in self._sources:
            self._sources[suite.package] = self._find_sources(suite.package)
        above = {other.name for other in self._course.suites if suite in self._course.suites_below(other)}
        sources = sorted(self._sources[suite.package].items())
        return {name: file for name, file in sources if above.isdisjoint(name.parts)}

    def _find_sources(self, package: str) -> dict[Path, Path]:
        if self._submission:
            return lab_files.sources(self._course, self._submission, package)
        files = {}
        for lab in self._course.used_labs(package):
            for name, file in files_in(lab.solution / lab.package).items():
                if lab_files.may_be_source(name):
                    files[lab.package / name] = file
        return files

    def _hash(self, files: Iterable[Path]) -> str:
        total = hashlib.sha256()
        for file in files:
            if file not in self._hashes:
                self._hashes[file] = b""
                with suppress(OSError):
                    self._hashes[file] = hashlib.sha256(file.read_bytes()).digest()
            total.update(self._hashes[file])
        return total.hexdigest()[:12]
