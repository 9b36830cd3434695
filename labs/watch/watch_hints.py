"""The hints that the keys of `lab test --watch` show: those of a stage, one more at a time."""

import re
from collections import Counter
from typing import ClassVar, Final

from rich.console import Console, ConsoleOptions, RenderResult
from rich.markdown import Markdown, MarkdownElement, TableElement
from rich.table import Table
from rich.theme import Theme

from labs.catalogue.course_overrides import condition_facts, course_tests, left_out_titles
from labs.course import Course, assignment_passages
from labs.course.assignment_hints import FoldedHint, hints_of_stage
from labs.course.assignment_pages import official_texts, own_page
from labs.support.exit_status import BadUsage
from labs.support.paths import command
from labs.watch.watch_plan import Stage

MAX_WIDTH: Final = 100
"""Longer lines are hard to read, even in a wide terminal."""
_THEME: Final = Theme({"markdown.code": "cyan"})
"""The default has a black background, which looks wrong in a light terminal."""
_PICTURE: Final = re.compile(r"!\[([^]]*)]\([^)]*\)")
_SUMMARY: Final = re.compile(r"(?:<details\b[^>]*>\s*)?<summary>(.*?)</summary>|</details>")


class WatchHints:
    """The hints of each stage, and how many of them the student has seen."""

    def __init__(self, course: Course) -> None:
        self._course = course
        self._pages: dict[str, str] = {}
        self._seen: Counter[Stage] = Counter()

    def of(self, stage: Stage) -> list[FoldedHint]:
        """Return all hints of a stage, after those of an earlier stage that has no tests left but is tested here."""
        if not (self._course.settings.hints and stage.number):
            return []
        if stage.lab not in self._pages:
            try:
                self._pages[stage.lab] = _official_page(self._course, stage.lab)
            except BadUsage:  # a file of tests has an error, which the next run reports
                return []
        current_name = course_tests(self._course).current_name
        numbers = [n for n in range(1, stage.number + 1) if current_name(Stage(stage.lab, n).target) == stage.target]
        return [hint for number in numbers for hint in hints_of_stage(self._pages[stage.lab], number)]

    def seen(self, stage: Stage) -> list[FoldedHint]:
        """Return the hints of a stage that the student has asked for."""
        return self.of(stage)[: self._seen[stage]]

    def reveal_next(self, stage: Stage) -> None:
        """Add a hint to those that are `seen`, if there is one left."""
        self._seen[stage] += 1

    def note(self, stage: Stage) -> str:
        """Return one row that says how many hints are left, and what the keys do."""
        seen, total = len(self.seen(stage)), len(self.of(stage))
        if seen == total:
            return f"That was the last hint of stage {stage.number}. h shows {'it' if total == 1 else 'all'} again."
        return f"That was hint {seen} of {total}. h shows the next one, and H only those you have seen."

    def render(self, stage: Stage) -> str:
        """Return the hints that are `seen`, with colours. The newest comes first, because a pager opens at the top."""
        console = Console(highlight=False, theme=_THEME)
        console.width = min(console.width, MAX_WIDTH)
        title = self._course.known[stage.lab].stages[stage.number - 1].title
        with console.capture() as text:
            console.print(f"Stage {stage.number}: {title}", style="bold", markup=False)
            for hint in reversed(self.seen(stage)):
                console.print()
                of_stage = "" if hint.stage == stage.number else f" (stage {hint.stage})"
                console.print(hint.title + of_stage, style="bold yellow", markup=False)
                console.print(_TerminalMarkdown(hint.body))
        return text.get()


def _official_page(course: Course, name: str) -> str:
    """Return a lab's own page, without the rules and tests that the course lacks. Raises `BadUsage`."""
    lab = course.known[name]
    text = official_texts(course, lab, condition_facts(course, lab)).get(own_page(course, lab), "")
    changes = assignment_passages.without_tests(text, left_out_titles(course, [lab]))
    for rule in course.dropped_rules(lab):
        changes += assignment_passages.without_rule(text, rule)
    return assignment_passages.apply(text, changes).replace("./lab ", f"{command()} ")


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
