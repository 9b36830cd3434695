"""Run the commands of the guides in `PAGES`, and check that their output is what the page shows.

A `console` block contains commands, each after a `$`, with their output. A line `…` matches any number of lines, and
`…` within a line matches any text. In a session of `lab debug`, the input follows the prompt. After a comment
`<!-- mine: lab1, NAME -->`, the submission `mine` has the mistake with this name.

Times and the numbers of steps and messages may differ, because every change of the reference solution changes them.

This prints the commands whose output differs in other ways. With `--write`, it also updates the numbers on the page:

    python -m tests.docs.transcripts
"""

import os
import re
import shlex
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from labs.course import inherited_course
from labs.course.mistakes import load_all, plant
from tests import commands
from tests.commands import ROOT

PAGE: Final = ROOT / "docs/students/debugging.md"
PAGES: Final = (PAGE, ROOT / "docs/students/failing-test.md")
WIDTH: Final = 100

_PART: Final = re.compile(r"<!-- mine: (\w+), (.+?) -->|^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_LOOSE: Final = re.compile(
    r"#\d+\b|\b\d+\.\d{3,}\b|^ *\d+(?= +\d+\.\d{4} s  )|^\d+/\d+(?= \d+\.\d{4} s> )|(?<=moment )\d+"
)
"""Matches numbers that may be different in each run, such as times."""
_PROMPT: Final = re.compile(r"^\d+/\d+ [\d.]+ s> ", re.MULTILINE)


class Transcript(NamedTuple):
    """One command with the output that the page shows."""

    lab: str
    mistake: str
    """The name of the mistake in the submission `mine`."""
    command: str
    typed: list[str]
    expected: str

    @property
    def pattern(self) -> re.Pattern[str]:
        """The pattern that the output must match. Each number that may differ is a group in the pattern."""
        return re.compile("".join(map(_line, self.expected.rstrip("\n").split("\n"))))

    def updated(self, came: re.Match[str]) -> str:
        """Return the text for the page: the expected output, but with the times and numbers of this run."""
        numbers = iter(came.groups())
        return "".join(
            f"{_LOOSE.sub(lambda _: next(numbers), line)}\n" for line in self.expected.rstrip("\n").split("\n")
        )


def _line(line: str) -> str:
    """Return the pattern for one line."""
    if line.strip() == "…":
        return r"(?:.*\n)*?"
    parts, end = [], 0
    for loose in _LOOSE.finditer(line):
        parts += [_words(line[end : loose.start()]), f"({re.sub(r'[0-9]+', '[0-9]+', re.sub('^ +', ' *', loose[0]))})"]
        end = loose.end()
    return "".join([*parts, _words(line[end:]), r"\n"])


def _words(text: str) -> str:
    return ".*".join(map(re.escape, text.split("…")))


def read(page: Path = PAGE) -> Iterator[Transcript]:
    """Yield the transcripts of the page in their order."""
    lab = mistake = ""
    for part in _PART.finditer(page.read_text()):
        if part[3] is None:
            lab, mistake = part[1], part[2]
            continue
        for block in re.split(r"^\$ ", part[3], flags=re.MULTILINE)[1:]:
            command, _, expected = block.partition("\n")
            typed = [line[line.index("> ") + 2 :] for line in expected.splitlines() if _PROMPT.match(line)]
            yield Transcript(lab, mistake, command, typed, expected.rstrip("\n") + "\n")


class Desk:
    """A folder in which the commands are run, one after the other."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._planted = ("", "")

    def play(self, transcript: Transcript) -> str:
        """Run the command. Return its output without the paths of this machine."""
        self._plant(transcript.lab, transcript.mistake)
        _, *words = shlex.split(transcript.command)
        done = commands.lab(*words, folder=self.folder, typed="\n".join(transcript.typed), COLUMNS=str(WIDTH))
        script = os.path.relpath(ROOT / "lab", self.folder)
        came = (done.stdout + done.stderr).replace(script, "./lab")
        for place in (f"{self.folder}/", f"{ROOT}/"):
            came = came.replace(place, "")
        return "\n".join(line.rstrip() for line in came.splitlines()) + "\n"

    def _plant(self, lab: str, mistake: str) -> None:
        if self._planted == (lab, mistake):
            return
        (meant,) = (each for each in load_all(inherited_course())[lab] if each.name == mistake)
        package = next(suite.package for suite in inherited_course().main_suites if suite.lab == lab)
        shutil.rmtree(self.folder / "mine", ignore_errors=True)
        plant(meant, ROOT / package, self.folder / "mine")
        self._planted = lab, mistake


def main(page: Path) -> int:
    """Run all commands of a page. Return 1 if the output of any command differs."""
    wrong = 0
    text = page.read_text()
    with tempfile.TemporaryDirectory() as folder:
        desk = Desk(Path(folder).resolve())
        for transcript in read(page):
            came = desk.play(transcript)
            matches = transcript.pattern.fullmatch(came)
            if matches:
                text = text.replace(transcript.expected, transcript.updated(matches))
            else:
                wrong += 1
                print(f"$ {transcript.command}\n{came}")
    if "--write" in sys.argv:
        page.write_text(text)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(max(map(main, PAGES)))
