"""Add the story and the state table to the failure that a screen shows."""

from pathlib import Path

from msgspec.structs import replace

from labs.course import Course
from labs.scoring.results import Failure
from labs.story import printed_lines, table_text
from labs.story.build_story import story_of
from labs.story.lines import rows_of
from labs.story.printed_lines import Prints, prints_of
from labs.traces import events
from labs.traces.events import Event, Header
from labs.traces.field_names import named_run


def recorded_run(failure: Failure, course: Course | None) -> tuple[Header, list[Event]] | None:
    """Return the trace of a failure, with the names of its messages. Return None if it cannot be read."""
    try:
        header, trace = events.read(Path(failure.folder) / events.FILE)
    except OSError, events.UnreadableTrace:
        return None
    return header, named_run(trace, course)


def explain(
    failure: Failure, header: Header, trace: list[Event], course: Course | None, width: int, show_output: bool = False
) -> tuple[Failure, Prints | None]:
    """Return the failure with the story and the state table of its `recorded_run`, at most `width` characters wide.

    Also return what the servers printed, or None for real processes, whose prints have no exact times. With
    `show_output`, these lines stand between those of the story.
    """
    story = story_of(header, trace, course)
    table = []
    if not story.subject.is_memory:
        table = table_text.table_at_failure(header, trace, story.end, course, width, story.subject, story.servers)
    prints = prints_of(trace, story.lines, failure.message) if header.world == "sim" else None
    rows = prints.between(story.lines, width) if prints and show_output else rows_of(story.lines, width)
    heading = story.heading if story.lines else printed_lines.HEADING
    return replace(failure, story=[f"{heading}:", *rows] if rows else [], table=table), prints
