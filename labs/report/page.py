"""Write the page of a report: tables in plain HTML, and scripts that draw the pictures.

The traces are embedded as compressed base64 text.
"""

import gzip
import re
from base64 import b64encode
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec

from labs.course import Course
from labs.report.collect_results import ReportedRun, ReportedTest
from labs.report.columnar_trace import columns, kinds_module, message_columns
from labs.report.sequence_diagram import Diagram, diagram_of
from labs.scoring.failure_headlines import headline, unimplemented_headline
from labs.scoring.results import HINT_PREFIX, rules_line
from labs.scoring.server_errors import with_server_error
from labs.story.build_story import Story, story_of
from labs.support import compressed, explanation_errors, shell_words
from labs.support.html import render
from labs.support.paths import HARNESS_FOLDER, command, display_path
from labs.traces import deferred, events, inside_record, state_table_builder
from labs.traces.events import Event, Header
from labs.traces.field_names import named_run

SCRIPT_MODULES: Final = (
    "kinds",
    "dom",
    "model",
    "labels",
    "painter",
    "list",
    "details",
    "diagram",
    "table",
    "timeline",
    "sequence",
    "source",
    "variables",
    "inside",
    "report",
)
"""The modules of the script. Each comes after the modules that it imports."""
MAX_TOTAL_TRACE_BYTES: Final = 48 * 1024**2
"""The maximum size of all traces in one page, in bytes on disk. Failures are added first."""
MAX_PASSED_TRACE_BYTES: Final = 8 * 1024**2
"""The trace of a run that passed is added only if all traces then have at most this size, in bytes on disk."""
GZIP_LEVEL: Final = 6
"""The level of gzip, from 1 (fastest) to 9 (smallest)."""
STATUS_SYMBOLS: Final = {"passed": "✓", "failed": "✗", "error": "✗", "inconclusive": "?", "skipped": "·"}
WORLD_LABELS: Final = {"process": "real processes", "sim": "the simulation", "both": "both worlds"}

_IMPORT: Final = re.compile(r'^import (\{[^}]*\}) from "\./(\w+)\.js";', re.MULTILINE)
_EXPORT: Final = re.compile(r"^export (?=(?:async )?(?:const|class|function) (\w+))", re.MULTILINE)


@dataclass(slots=True)
class Section:
    """The part of the page for one run of one test.

    It has either the packed trace (`data`), or the reason why there is none (`problem`). A `command` shows a trace that
    is deferred, or for which the page has no room.
    """

    number: int
    name: str
    reported: ReportedTest
    data: str = ""
    problem: str = ""
    command: str = ""
    heading: str = ""
    diagram: Diagram | None = None
    """The sequence diagram of the story, if the run has one."""
    decisive_fault: str = ""
    """A random delay or fault without which the run passes."""
    inside: str = ""
    """The view inside the servers, packed like `data`."""
    inside_problem: str = ""
    inside_command: str = ""
    """Why a simulated failure has no such view, and the command that gives it one."""
    explanation_errors: list[str] = field(default_factory=list)
    """The tracebacks of errors in making the story or the state table."""


def page(run: ReportedRun, course: Course | None = None) -> str:
    """Return the report as HTML. Traces of earlier releases lack the names of messages, so `course` supplies them."""
    return page_with(run, list(sections_of(run.reported_tests, course)))


def page_with(run: ReportedRun, sections: list[Section]) -> str:
    """Return the report, given the sections of its tests."""
    name = f"{run.result.lab}: {run.name}" if run.result else run.name
    counts = Counter[str](test.status for test in run.tests)
    first_sections: dict[tuple[str, str], int] = {}
    for section in sections:
        first_sections.setdefault((section.reported.suite, section.reported.title), section.number)
    return render(
        "report/page.html",
        title=f"Report of {name}",
        name=name,
        run=run,
        sections=sections,
        cards=_cards(run, sections),
        numbers=first_sections,
        counts=", ".join(
            f"{STATUS_SYMBOLS[status]} {counts[status]} {status}" for status in STATUS_SYMBOLS if counts[status]
        ),
        world=WORLD_LABELS.get(run.result.world, run.result.world) if run.result else "",
        signs=STATUS_SYMBOLS,
        rules_line=rules_line,
        hint_prefix=HINT_PREFIX,
        error_note=explanation_errors.NOTE,
        short=lambda folder: display_path(Path(folder)),
        script=_script(),
    )


def _cards(run: ReportedRun, sections: list[Section]) -> list[tuple[Section, str]]:
    """Return the failures that the overview lists, each with one line. Each piece of unwritten code is listed once."""
    cards: list[tuple[Section, str]] = []
    for section in sections:
        if failure := section.reported.failure:
            finding = with_server_error(failure.finding, failure.message)  # a trace or an old run has only the message
            stub = unimplemented_headline(finding.unwritten, run.result.submission if run.result else None)
            if not stub or all(line != stub for _, line in cards):
                cards.append((section, stub or headline(failure.message)))
    return cards


def sections_of(reported_tests: Iterable[ReportedTest], course: Course | None) -> Iterator[Section]:
    """Make the sections of the page, with as many traces as fit."""
    used_bytes = 0
    for number, reported in enumerate(reported_tests):
        section = Section(number, _name(reported), reported)
        size = compressed.size(reported.trace) if reported.trace else 0
        limit = MAX_TOTAL_TRACE_BYTES if reported.failure else MAX_PASSED_TRACE_BYTES
        if reported.deferred:
            section.problem = "There is no diagram yet. If your code has not changed since this run, you can make one:"
            section.command = f"{command()} show {shell_words.quote(display_path(reported.deferred))}"
        elif reported.trace is None:
            section.problem = "There is no diagram, because this run left no trace."
        elif used_bytes + size > limit:
            section.command = f"{command()} show {shell_words.quote(display_path(reported.trace))}"
        else:
            used_bytes += size
            try:
                _fill(section, reported.trace, course)
                if section.diagram and reported.trace.name == events.FILE:
                    _add_inside(section, reported.trace.parent)
            except (events.UnreadableTrace, OSError, msgspec.DecodeError) as error:
                section.problem = f"The trace cannot be shown: {error}"
        yield section


def _fill(section: Section, trace: Path, course: Course | None) -> None:
    """Add a trace and its story to a section. Raises `UnreadableTrace` and `OSError`."""
    header, recorded = events.read(trace)
    recorded = named_run(recorded, course)
    story, table = Story(recorded[-1].t if recorded else 0.0), None
    with explanation_errors.caught(section.explanation_errors.append):
        story = story_of(header, recorded, course)
        if story.lines:
            section.heading = story.heading
            section.diagram = diagram_of(story.lines, recorded)
            section.decisive_fault = recorded[-1].body.get("parting", "")
        history = state_table_builder.build_table_history(header, recorded, course, story.subject)
        table = history.for_page(story.servers) if history else None
    section.data = pack(header, recorded, story, table)


def _add_inside(section: Section, folder: Path) -> None:
    """Add the view inside the servers, or say why there is none. Raises `OSError`."""
    status = inside_record.status_in(folder)
    if status is None:
        if (folder / deferred.FILE).exists():
            section.inside_problem = "This command adds your code, variables and prints to each row:"
            section.inside_command = f"{command()} show {shell_words.quote(display_path(folder))}"
    elif status.problem:
        section.inside_problem = f"{status.problem} Run the test again:" if status.command else status.problem
        section.inside_command = status.command
    else:
        section.inside = b64encode(inside_record.for_report(folder)).decode()


def _name(reported: ReportedTest) -> str:
    seed = f"seed {reported.failure.seed}" if reported.failure else ""
    stage = f"stage {reported.stage}" if reported.stage else ""
    details = ", ".join(part for part in (stage, reported.suite, reported.world, seed) if part)
    return f"{reported.title} ({details})" if details else reported.title


def _script() -> str:
    """Join the modules into one script. Each module becomes a function that returns its exports."""
    parts = []
    for name in SCRIPT_MODULES:
        source = (
            kinds_module() if name == "kinds" else (HARNESS_FOLDER / "report" / "static" / f"{name}.js").read_text()
        )
        exported = ", ".join(_EXPORT.findall(source))
        body = _EXPORT.sub("", _IMPORT.sub(r"const \1 = \2_js;", source))
        parts.append(f"const {name}_js = (() => {{\n{body}\nreturn {{{exported}}};\n}})();\n")
    return '"use strict";\n{\n' + "".join(parts) + "}\n"


def _final_crash(recorded: list[Event], story: Story) -> int | None:
    """If the failure is the crash of a server, return the index of this event."""
    return next((index for index, event in enumerate(recorded) if event.kind == "crash" and event.t == story.end), None)


def pack(header: Header, recorded: list[Event], story: Story, table: dict[str, Any] | None) -> str:
    """Return a trace as base64 text, which is safe inside HTML."""
    lines = [
        {"t": line.time, "key": inside_record.key_of_row(line.event, line.calls, line.names), **line._asdict()}
        for line in story.lines
    ]
    data = {
        "header": header,
        "columns": columns(recorded) | message_columns(recorded),
        "story": {
            "end": story.end,
            "lines": lines,
            "crash": _final_crash(recorded, story),
            "values": story.subject.values,
        },
        "table": table,
    }
    compressed = gzip.compress(msgspec.json.encode(data), GZIP_LEVEL, mtime=0)
    return b64encode(compressed).decode()
