"""Check that a story has its failing operation and its subject, and says only what the trace shows."""

import re

import msgspec

from labs.course import inherited_course
from labs.story import build_story
from labs.story.lines import in_terminal, texts_of
from labs.traces import events
from tests.story.completeness import COLUMNS, check_differences, check_faults, check_rows
from tests.story.evidence import check_lines
from tests.story.reasons import check_reasons


def check_story(header, trace):
    """Check the story of a trace, and return its text for a snapshot."""
    story = build_story.story_of(header, trace, inherited_course())
    check_against_trace(story, trace)
    return text_of(story)


def text_of(story):
    """Return the story in the words of a terminal. It is not wrapped, so that a diff has one row for each event."""
    rows = [story.heading]
    lines = in_terminal(story.lines)
    for line, text in zip(lines, texts_of(lines, COLUMNS), strict=True):
        rows += [f"{line.time:.4f}  {text}", *(f"        ^ {remark}" for remark in line.remarks)]
    return "\n".join(rows)


def check_against_trace(story, trace):
    verdict = msgspec.convert(trace[-1].body, events.RunVerdict)
    subject, text = verdict.subject, "\n".join(line.text for line in story.lines)
    check_lines(story, trace)
    check_rows(story)
    check_differences(story, trace)
    check_faults(story, trace)
    check_reasons(trace)
    if not story.lines:
        assert subject.is_memory or not subject.asked
        return
    if verdict.symptom == "stop":
        assert all(f"{name} exits unexpectedly" in story.lines[-1].text for name in subject.servers)
        return
    if subject.asked:
        assert subject.asked in story.lines[-1].text
        assert subject.requests or (subject.request or quoted_key(subject)) in story.lines[-1].text
    if re.match(r'(\w+ \w+: )?(Get|Put|Append)\("', trace[-1].text):
        assert subject.asked
        assert subject.key
    if subject.key and any(event.text == "shardkv" for event in trace):
        assert f"of shard {subject.shard}" in story.heading
        assert subject.shard is not None
    assert all(str(number) in story.heading for number in (subject.instance, subject.shard) if number is not None)
    told = {call for line in story.lines for call in line.calls}
    clerks = {event.src for event in trace if event.kind == "start" and event.text.endswith("clerk")}
    senders = {line.src for line in story.lines} & clerks  # a clerk's own call may stand for the test's request to it
    compared = [event for event in trace if event.kind == "request" and event.id in subject.requests]
    assert all(event.id in told or event.dst in senders for event in compared), text
    stopped = {event.data.call for event in trace[: story.lines[-1].event] if event.subkind == "stop message"}
    assert subject.is_computation or told >= stopped, text


def quoted_key(subject):
    return msgspec.json.encode(subject.key).decode()[:20]
