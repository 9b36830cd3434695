"""The hints that the keys of `lab test --watch` show: that of the failed test, then those of its stage."""

import re
from pathlib import Path
from typing import ClassVar, Final, NamedTuple

from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import Markdown, MarkdownElement, TableElement
from rich.table import Table
from rich.text import Text
from rich.theme import Theme

from labs.catalogue.course_overrides import condition_facts, course_tests, left_out_titles
from labs.course import Course, assignment_passages
from labs.course.assignment_hints import FoldedHint, hints_of_stage
from labs.course.assignment_pages import official_texts, own_page
from labs.course.submission import commands
from labs.scoring.results import HINT_PREFIX
from labs.support.exit_status import BadUsage
from labs.support.markdown import apply
from labs.support.page_languages import Language, in_language
from labs.support.paths import command
from labs.watch.watch_plan import Stage

MAX_WIDTH: Final = 100
"""Longer lines are hard to read, even in a wide terminal."""
_THEME: Final = Theme({"markdown.code": "cyan"})
"""The default has a black background, which looks wrong in a light terminal."""
_PICTURE: Final = re.compile(r"!\[([^]]*)]\([^)]*\)")
_SUMMARY: Final = re.compile(r"(?:<details\b[^>]*>\s*)?<summary>(.*?)</summary>|</details>")


class FailureHint(NamedTuple):
    """What a failed test looks for."""

    title: str
    """The test's title."""
    catches: str


class Topic(NamedTuple):
    """What the student can ask for hints about."""

    stage: Stage | None
    failure: FailureHint | None = None


Hint = FailureHint | FoldedHint


class WatchHints:
    """The hints of each topic, and which of them the student has seen."""

    def __init__(self, course: Course, submission: Path | None = None) -> None:
        self._course = course
        self._submission = submission
        self._pages: dict[str, str] = {}
        self._seen: list[Hint] = []
        """The oldest comes first."""

    def of(self, topic: Topic) -> list[Hint]:
        """Return all hints of a topic, in the order in which the student gets them."""
        of_stage = self._of_stage(topic.stage) if topic.stage else []
        return [topic.failure, *of_stage] if topic.failure else [*of_stage]

    def _of_stage(self, stage: Stage) -> list[FoldedHint]:
        """Return all hints of a stage, after those of an earlier stage that has no tests left but is tested here."""
        if not (self._course.settings.hints and stage.number):
            return []
        if stage.lab not in self._pages:
            try:
                language = _language_of(self._course, self._submission, stage.lab)
                self._pages[stage.lab] = in_language(_official_page(self._course, stage.lab), language)
            except BadUsage:  # a file of tests has an error, which the next run reports
                return []
        current_name = course_tests(self._course).current_name
        numbers = [n for n in range(1, stage.number + 1) if current_name(Stage(stage.lab, n).target) == stage.target]
        return [hint for number in numbers for hint in hints_of_stage(self._pages[stage.lab], number)]

    def seen(self, topic: Topic) -> list[Hint]:
        """Return the hints of a topic that the student has asked for. The newest comes first."""
        hints = self.of(topic)
        return [hint for hint in reversed(self._seen) if hint in hints]

    def reveal_next(self, topic: Topic) -> None:
        """Add a hint to those that are `seen`, if there is one left."""
        self._seen += [hint for hint in self.of(topic) if hint not in self._seen][:1]

    def note(self, topic: Topic) -> str:
        """Say how many hints are left, and what the keys do."""
        hints = self._of_stage(topic.stage) if topic.stage else []
        if not (topic.stage and hints):
            return "This failure has no other hint. h shows it again."
        if len(self.seen(topic)) == len(self.of(topic)):
            return f"You have seen all hints of stage {topic.stage.number}. h shows them again."
        if topic.failure and topic.failure not in self._seen:
            return "h shows what this test looks for, and H only the hints that you have seen."
        following = 1 + sum(hint in self._seen for hint in hints)
        return f"h shows the stage's hint {following} of {len(hints)}, and H only the hints that you have seen."

    def render(self, topic: Topic) -> str:
        """Return the hints that are `seen`, with colours. The newest comes first, because a pager opens at the top."""
        console = Console(highlight=False, theme=_THEME)
        console.width = min(console.width, MAX_WIDTH)
        with console.capture() as text:
            console.print(Text(self._heading(topic), "bold"))
            for hint in self.seen(topic):
                console.print()
                if isinstance(hint, FailureHint):
                    console.print(Text(hint.title, "bold yellow"))
                    console.print(Text(f"{HINT_PREFIX} {hint.catches}"))
                else:
                    of_stage = "" if topic.stage and hint.stage == topic.stage.number else f" (stage {hint.stage})"
                    console.print(Text(hint.title + of_stage, "bold yellow"))
                    console.print(_TerminalMarkdown(hint.body))
        return text.get()

    def _heading(self, topic: Topic) -> str:
        if not (topic.stage and topic.stage.number):
            return "Hint"
        lab, number = topic.stage
        return f"Stage {number}: {self._course.known[lab].stages[number - 1].title}"


def _language_of(course: Course, submission: Path | None, name: str) -> Language:
    """Return the language for a lab's hints. Raises `BadUsage`."""
    command = commands(course, submission).get(course.known[name].package) if submission else None
    return "go" if command and command.language == "go" else "python"


def _official_page(course: Course, name: str) -> str:
    """Return a lab's own page, without the rules and tests that the course lacks. Raises `BadUsage`."""
    lab = course.known[name]
    text = official_texts(course, lab, condition_facts(course, lab)).get(own_page(course, lab), "")
    changes = assignment_passages.without_tests(text, left_out_titles(course, [lab]))
    for rule in course.dropped_rules(lab):
        changes += assignment_passages.without_rule(text, rule)
    return apply(text, changes).replace("./lab ", f"{command()} ")


class _WrappedTable(TableElement):
    """A table whose cells may take several lines. Its rows stand apart, and no long word is cut off."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for table in super().__rich_console__(console, options):
            if isinstance(table, Table):
                table.show_lines, table.show_edge = True, False
                for column in table.columns:
                    column.overflow = "fold"
            yield table


class _TerminalMarkdown(Markdown):
    """The body of a hint for a terminal, which can show no picture and fold nothing."""

    elements: ClassVar[dict[str, type[MarkdownElement]]] = Markdown.elements | {"table_open": _WrappedTable}

    def __init__(self, body: str) -> None:
        body = _PICTURE.sub(r"(The assignment has a picture here: \1)", body)
        body = _SUMMARY.sub(lambda tag: f"\n**{tag[1]}**\n" if tag[1] else "", body)
        super().__init__(body, code_theme="ansi_light", hyperlinks=False)
