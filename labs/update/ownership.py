"""Decide which files of a repository belong to the student, so that an update leaves them as they are."""

import re
from pathlib import Path, PurePath

from labs.support.files import all_files
from labs.update import git
from labs.update.originals import HandedOut
from labs.update.release import SWITCHED_OFF_FILE, Release, content_of, package_of


class Ownership:
    """Compares a student's repository with the `new` release."""

    def __init__(self, repository: Path, new: Release, handed_out: HandedOut) -> None:
        self._repository = repository
        self._old = Release.read(repository)
        self._new = new
        self._handed_out = handed_out
        files = [str(file.relative_to(repository)) for file in all_files(repository / "mine")]
        self._code = {name for name in files if self.is_code(name)}
        skeleton = {name for name in self._old.digests if self.is_code(name)}
        changed = {name for name in self._code if self.is_changed(name)}
        self.begun = {package_of(name) for name in changed | (skeleton - self._code)}
        """The packages in which the student has changed, added or deleted code."""
        self._protected = self.begun | {package_of(name) for name in self._code & git.added_or_committed(repository)}
        self._deleted = self.begun - {package_of(name) for name in files}
        self._known = {package_of(name) for name in handed_out.names}
        self._withdrawn = self._protected - {package_of(name) for name in new.digests}

    def is_code(self, name: str) -> bool:
        """Whether a file is a part of the student's solution."""
        return (self._new if name in self._new.digests else self._old).is_student_code(name)

    def is_changed(self, name: str) -> bool:
        """Whether the student has changed or added this file."""
        content = content_of(self._repository / name)
        return content is not None and not self._handed_out.has(name, content)

    def keeps(self, name: str) -> bool:
        """Whether a file stays as it is. If it is missing, it then stays missing."""
        if self._old.is_official(name) or self._new.is_official(name):
            return False
        package = package_of(name)
        if not (self._repository / name).exists():
            if package not in self._known:  # the student may have begun it early, but cannot have deleted this file
                return False
            if name in self._old.digests and (name in self._new.given or name in self._new.read_only):
                return not self._is_needed(name)
        if self.is_code(name):
            return package in self._protected
        return package in self._deleted or package in self._withdrawn or self.is_changed(name)

    def _is_needed(self, name: str) -> bool:
        """Whether the student's code needs a missing given file. Students also delete such files on purpose."""
        path = PurePath(name)
        if path.suffix in (".go", ".mod"):
            return any(each.endswith(".go") for each in self._code)
        neighbours = [each for each in self._code if each.startswith(f"{path.parent}/")]
        if path.suffix != ".py":
            return bool(neighbours)
        if not any(each.endswith(".py") for each in neighbours):
            return False
        if path.name == "__init__.py" and str(path.with_name(SWITCHED_OFF_FILE)) in self._code:
            return False
        package = package_of(name)
        if path.name == "roles.py":  # it would make the tests run the lab in Python
            return not self._may_have_other_language(package)
        return path.name == "__init__.py" or not self.is_changed(f"{package}/roles.py") or self._is_imported(path)

    def _may_have_other_language(self, package: str) -> bool:
        has_chosen_go = "mine/go.mod" in self._code and "mine/go.mod" not in self._old.digests
        commands = content_of(self._repository / "mine/lab.toml") or b""
        return has_chosen_go or PurePath(package).name.encode() in commands

    def _is_imported(self, module: PurePath) -> bool:
        """Whether any code names the module, as in `paxos.server` or `paxos import server`."""
        mention = re.compile(rf"\b{re.escape(module.parent.name)}(\.| import .*\b){re.escape(module.stem)}\b".encode())
        return any(
            mention.search((self._repository / each).read_bytes()) for each in self._code if each.endswith(".py")
        )
