"""The inputs of a build, and the verdict on its result."""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from common import platforms
from labs.building import diagnosis, source_copy
from labs.course.submission import CONFIG_FILE, SubmissionCommand
from labs.go import go_build, go_submission, installation
from labs.support import shell_words
from labs.support.exit_status import BadUsage

LOCALE: Final = "C.UTF-8" if platforms.LINUX else "en_US.UTF-8"
"""Compilers take the encoding of the source and the language of their messages from the locale."""


class BuildFailed(BadUsage):
    """The submission cannot be built. The message has the compiler's output."""


class NotBuilt(BadUsage):
    """The machine could not run the build. This says nothing about the submission."""


@dataclass(frozen=True)
class Build:
    """The inputs of one build."""

    command: SubmissionCommand
    words: tuple[str, ...]
    environment: Mapping[str, str]
    copy: source_copy.SourceFiles
    announcement: str
    """The line that the user sees while the build runs."""
    uses_kit: bool = True
    """Whether the copy contains our kit for Go (`labs.go`)."""
    flags: tuple[str, ...] = ()
    """Further flags for the kit's `go build`, which the user need not see."""
    installed_go: installation.GoInstallation | None = None
    """The Go to use, if the command is `go`."""

    @classmethod
    def of(cls, command: SubmissionCommand, race: bool = False, is_trusted: bool = False) -> Build:
        """Return the build of a submission. Raises `BuildFailed` and `NotBuilt`.

        `race` turns on Go's race detector. Only a trusted submission may choose its Go.
        """
        words = go_build.build_command(race) if command.kit else command.build
        environment = {"LC_ALL": LOCALE, **(go_build.BUILD_ENVIRONMENT if command.kit else {})}
        announcement = f"Building with: {shell_words.join(words)}"
        installed = None
        if words[0] == "go":
            if missing := command.missing_program(is_trusted):
                raise NotBuilt(f"the build needs {missing}, which this machine lacks")
            installed = installation.find(command.go_chosen_in(is_trusted))
        try:
            copy = source_copy.read(command)
            flags = (
                go_submission.language_flags(command.kit, command.folder, installed.minor)
                if command.kit and installed
                else ()
            )
        except BadUsage as error:
            raise BuildFailed(str(error)) from None
        return cls(command, words, environment, copy, announcement, bool(command.kit), flags, installed)

    @property
    def full_argv(self) -> tuple[str, ...]:
        """The command with its further flags."""
        return (*self.words[:2], *self.flags, *self.words[2:])

    @property
    def version(self) -> str:
        """A hash that changes with the source, the command and the compiler."""
        path = self.installed_go.environment()["PATH"] if self.installed_go else None
        compiler = None if "/" in self.words[0] else shutil.which(self.words[0], path=path)
        compiler_identity = (os.path.realpath(compiler), os.stat(compiler).st_mtime_ns) if compiler else None
        facts = (self.full_argv, compiler_identity, self.copy.digest())
        return hashlib.sha256(ascii(facts).encode()).hexdigest()[:16]

    def check(self, code: Path, status: int, output: str) -> None:
        """Judge the build that has run in `code`.

        Raises `BuildFailed` and `NotBuilt`. Their message has only an excerpt of the output, and their cause has all.
        """
        try:
            self._judge(code, status, output)
        except BadUsage as error:
            raise error from subprocess.CalledProcessError(status, self.words, output)

    def _judge(self, code: Path, status: int, output: str) -> None:
        program = self.command.words[0]
        if status == 0 and ("/" not in program or shutil.which(code / program)):
            return
        output = diagnosis.with_student_paths(output, code, self.copy, self.command.folder)
        if script := diagnosis.explain_crlf_script(self.copy, self.words, output):
            raise BuildFailed(f"the build failed. {script}\n{diagnosis.excerpt(output)}")
        if self.command.kit and (outside := diagnosis.explain_external_imports(output)):
            raise BuildFailed(f"the build failed:\n{outside}")
        explanations = [diagnosis.excerpt(output), diagnosis.explain_excluded_files(self.copy, output)]
        details = "\n".join(text for text in explanations if text)
        if machine_error := diagnosis.environment_error(status, output):
            message = f"the build could not finish: {machine_error}"
            if details != machine_error:
                message += f"\n{details}"
            raise NotBuilt(message)
        if self.command.kit and (mismatch := diagnosis.explain_role_mismatch(output)):
            raise BuildFailed(mismatch)
        if status != 0:
            details = details or f"{self.words[0]} exited with status {status}"
            raise BuildFailed(f"the build failed:\n{details}")
        advice = f"Correct `build` or `command` in {CONFIG_FILE}."
        raise BuildFailed(f"the build has made no program {program}. {advice}\n{details}".strip())
