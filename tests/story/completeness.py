"""Check that a story leaves out no fault, and that its events are short. This shares no rule with `labs.story`."""

import re
from collections import Counter
from itertools import permutations

from labs.story.lines import in_terminal, rows_of, texts_of
from labs.traces.event_text import NamedMessage, content
from labs.traces.events import HARNESS
from labs.traces.field_names import named_run
from tests.story.evidence import FOR_A_VALUE, links_in

COLUMNS = 78
OUR_WORDS = re.compile(r"\b(sweep|episode|storm|role|simplest)s?\b(?![=(\"])", re.IGNORECASE)


def check_rows(story):
    """An event or a remark takes at most two rows, and has none of the words that only the harness's authors know."""
    rows = rows_of(story.lines, COLUMNS)
    assert all(len(row) <= COLUMNS for row in rows), rows
    starts = "".join("S" if re.match(r" *(\d+\.\d{4}  |\^ The test)", row) else "-" for row in rows)
    assert "--" not in starts, "\n".join(rows)
    assert not OUR_WORDS.search("\n".join([story.heading, *rows])), "\n".join(rows)


def check_differences(story, trace):
    """If two requests of one type differ in only one or two fields, the terminal shows these fields."""
    events = named_run(trace)
    requests = []
    lines = in_terminal(story.lines)
    for line, text in zip(lines, texts_of(lines, COLUMNS), strict=True):
        request = content(events[line.event])
        is_written_out = line.kind == "message" and line.fate != "late" and not FOR_A_VALUE.search(line.text)
        if is_written_out and isinstance(request, NamedMessage):
            requests.append((request, text))
    for (one, text), (other, _) in permutations(requests, 2):
        different = [name for name, value in one.fields.items() if other.fields.get(name) != value]
        if one.name != other.name or len(different) > 2 or f"{one.name}(as above)" in text:
            continue
        for name in different:
            is_plain = isinstance(name, str) and isinstance(one.fields[name], int | str)
            assert not is_plain or f"{name}=" in text or one.name.lower().endswith(name.lower()), (name, text)


def check_faults(story, trace):
    """Each kill, restart, cut and lost reply of a process is in the story, in its place among that process's lines."""
    if not story.lines:
        return
    events = trace[: story.lines[-1].event]
    others = [line for line in in_terminal(story.lines) if line.kind not in ("fault", "death", "loss")]
    others = [line for line in others if not is_step(line)]
    processes = {name for line in others for name in (line.src, *line.dst)} - {"", HARNESS}
    servers = {event.src for event in events if event.kind == "start" and not event.text.endswith("clerk")}

    def concerns(src, dst, at):
        if src in servers:
            return dst in servers and {src, dst} & processes
        return dst in servers and any(at < line.event and src in (line.src, *line.dst) for line in others)

    for name in processes:
        _check_kills(story, events, name, name in servers)
    for at, event in enumerate(events):
        if event.kind == "cut" and concerns(event.src, event.dst, at):
            _check_cut(story, events, at, others)
        elif event.kind == "lose reply" and at > others[0].event and concerns(event.src, event.dst, at):
            assert any(_has_lost_reply(line, event) for line in story.lines), event
        elif event.subkind == "refused dial" and at > others[0].event and concerns(*event.data.link, at):
            dials = [line for line in story.lines if line.kind == "loss" and ": Dial" in line.text]
            assert any(line.event <= at and event.data.link in links_in(line.text) for line in dials), event


def is_step(line):
    return line.text.startswith(("step ", "all faults end"))


def _check_kills(story, events, name, is_server):
    """Between two messages of a process, the story counts as many kills as the trace has."""
    messages_at = [line.event for line in story.lines if line.kind == "message" and name in (line.src, *line.dst)]
    last_start = max((at for at, each in enumerate(events) if (each.kind, each.src) == ("start", name)), default=0)
    kills = [at for at, each in enumerate(events) if each.kind in ("kill", "crash") and each.src == name]
    expected = Counter(sum(each < at for each in messages_at) for at in kills if is_server or at < last_start)
    told = Counter()
    for line in story.lines:
        if line.kind == "death" and name in line.dst:
            count = re.search(r"the last of (\d+)", line.text)
            told[sum(each < line.event for each in messages_at)] += int(count[1]) if count else 1
            killed_at = max(at for at in kills if at <= line.event)
            assert ("restarted" in line.text) == (killed_at < last_start), line
    assert told == expected, name


def _check_cut(story, events, at, others):
    link = events[at].src, events[at].dst
    joins = (index for index in range(at, len(events)) if (events[index].kind, events[index].target) == ("join", link))
    restored_at = next(joins, None)
    if restored_at and (restored_at < others[0].event or events[restored_at].t == events[at].t):
        return
    cuts = [line for line in story.lines if events[line.event : line.event + 1] and events[line.event].kind == "cut"]
    places = [line.event for line in cuts if link in links_in(line.text)]
    assert any(not any(min(at, place) < line.event < max(at, place) for line in others) for place in places), events[at]


def _has_lost_reply(line, loss):
    is_repeat = " times until " in line.text and line.src == loss.src and min(line.calls) < loss.id < max(line.calls)
    return (loss.id in line.calls or is_repeat) and re.search("lost|dropped", line.text)
