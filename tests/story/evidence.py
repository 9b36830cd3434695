"""Compare a story with its trace. This reads the words of each line, and shares no code with `labs.story`."""

import json
import re

import pytest

from labs.traces.event_text import content, format_value
from labs.traces.events import HARNESS
from labs.traces.field_names import named_run

QUOTED = r'"(?:[^"\\]|\\.)*"'
TIME = r"(\d+\.\d{4}) s"
FOR_A_VALUE = re.compile(r": [\w.]+( for instance \d+)?: ")
"""Matches the line of the messages that carry one value."""


def names_in(text):
    """Expand a list such as `kv-0,1 and vs`."""
    names = []
    for word in re.split(", | and ", text):
        first, *numbers = word.split(",")
        names += [first, *(re.sub(r"\d+$", number, first) for number in numbers)]
    return names


def times_of(events, *kinds):
    return {f"{event.t:.4f}" for event in events if event.kind in kinds}


def check_lines(story, events):
    """Assert that each line repeats the event that it points to, and claims nothing that the trace lacks."""
    tried = [fault for fault in events[-1].body.get("faults", ()) if fault.get("is_needed")]
    if not story.lines:
        return
    whole_run = named_run(events)
    events = whole_run[: story.lines[-1].event + 1]
    assert [line.event for line in story.lines] == sorted(line.event for line in story.lines)
    calls = {}
    for event in events:
        if event.dst and event.method:
            calls.setdefault(event.id, []).append(event)
    later = whole_run[len(events) :]
    for line in story.lines:
        assert {*line.needed} <= {fault["text"] for fault in tried}, line
        if line.text in line.needed:
            continue
        event = events[line.event]
        assert line.time == event.t, line
        if line.kind == "message":
            _message(line, event, events, calls, [each for each in later if each.dst and each.id in line.calls])
            _counts(line, event, calls)
        elif line.kind == "summary":
            _held_messages(line, events, calls)
        elif late_answer := re.search(f"answered only at {TIME}$", line.text):
            assert late_answer[1] in times_of([each for each in later if each.id == event.id], "answer"), line
        else:
            {"fault": _fault, "death": _fault, "failure": _failure}.get(line.kind, _other)(line, event, events)
    _check_order(story, events)
    _check_held(story, events, calls)


def held_back(events):
    """Return the kind of event with which each held message arrives, by the id of its call."""
    held = {}
    for event in events:
        if event.subkind == "hold message":
            held.setdefault(event.data.call, "return" if event.data.is_reply else "arrive")
    return held


def _check_held(story, events, calls):
    """Each message that a trap has held between the story's servers is in a line, and so is its arrival."""
    names = {name for line in story.lines for name in (line.src, *line.dst)}
    for number, kind in held_back(events).items():
        if number not in calls or calls[number][0].dst not in names:  # it may belong to another cluster
            continue
        lines = [line for line in story.lines if number in line.calls or _is_among_repeats(line, calls[number][0])]
        assert lines, calls[number][0]
        if arrivals := times_of(calls[number], kind):
            shown_times = {time for line in lines for time in re.findall(f"arrives at {TIME}", line.text)}
            assert arrivals & shown_times or any(line.fate == "late" for line in lines), lines


def _is_among_repeats(line, request):
    return " times until " in line.text and min(line.calls) < request.id < max(line.calls) and line.src == request.src


def _held_messages(line, events, calls):
    """Count the messages of the line again."""
    own = [calls[number] for number in line.calls]
    assert events[line.event] in [each for call in own for each in call], line
    words = re.sub(QUOTED, '""', line.text)
    for method, count in re.findall(r"(\w+) \((\d+) times\)(?:,| until| →| from)", words.replace(" reply", "_reply")):
        assert int(count) <= sum(method.removesuffix("_reply") in repr(call[0]) for call in own), line
    if arrived := re.match(r"(\d+) (?:of \d+ )?held messages", words):
        assert int(arrived[1]) == len(own), line
    if line.fate == "late":
        assert all(times_of(call, "arrive") for call in own), line
    for until in re.findall(f"until {TIME}", words):
        assert any(until in times_of(call, "request", "reply", "arrive", "return") for call in own), line


def _check_order(story, events):
    """A single slow request has a line of its own for its arrival if the story tells something else before that."""
    told = [line.event for line in story.lines if events[line.event].kind != "cut" and line.text not in line.needed]
    sent = {event.id: (index, event) for index, event in enumerate(events) if event.kind == "request"}
    arrived = {event.id: (index, event) for index, event in reversed([*enumerate(events)]) if event.kind == "arrive"}
    late = {call for line in story.lines if line.fate == "late" for call in line.calls}
    for line in (line for line in story.lines if line.kind == "message" and " times until " not in line.text):
        for call in {*line.calls} & arrived.keys() - late:
            (began, request), (ended, arrival) = sent[call], arrived[call]
            is_passed = any(began < index < ended and events[index].id not in line.calls for index in told)
            has_its_time = FOR_A_VALUE.search(line.text) and f"arrives at {arrival.t:.4f} s" in line.text
            assert arrival.t <= request.t + 0.003 or not is_passed or has_its_time, line


def _message(line, event, events, calls, later):
    own = [each for call in line.calls for each in calls[call]] + later
    kinds = {each.kind for each in own}
    assert event in own, line
    callers, callees = {each.src for each in own}, {each.dst for each in own}
    ends = ({*line.dst}, {line.src}) if event.kind == "return" else ({line.src}, {*line.dst})
    if FOR_A_VALUE.search(line.text):
        assert {line.src, *line.dst} <= callers | callees, line
    else:
        assert ends == (callers, callees), line
    words = re.sub(QUOTED, '""', line.text)
    claims = {r"[→:] (lost|dropped)": "lose request", "reply is lost": "lose reply", "gives up|gave up": "fail"}
    for claim, kind in claims.items():
        assert not re.search(claim, words) or kind in kinds, line
    if "held back" in words:
        notes = [each for each in events if each.data.call in line.calls or each.info.state.endswith(" held")]
        assert (
            any(each.data.is_reply or each.subkind == "hold replies" for each in notes) or "reply is held" not in words
        )
        assert notes, line
    if re.search(r"[→:] no reply(;|$)", words) and len(line.calls) == 1:
        assert "reply" not in kinds or "fail" in kinds, line
    of_links = [each for each in events if each.src in callers and each.dst in callees]
    moments = {
        "arrives (?:again )?at": times_of(own, "arrive", "return" if "held back" in words else "arrive"),
        "but only at": times_of(own, "reply"),
        "back at": times_of(own, "return"),
        "of": times_of(own, "request") | _times_of_broadcast(own[0], events),
        "no link (?:since|from)": times_of(of_links, "cut"),
        "s to": times_of(of_links, "join"),
    }
    for claim, times in moments.items():
        assert {*re.findall(f" {claim} {TIME}", words)} <= times, line
    for claim, kind in {r"[)}\]\"] after": "reply", "gave up after": "fail", "no reply within": "fail"}.items():
        spans = [each.t - calls[each.id][0].t for each in own if each.kind == kind]
        for seconds in re.findall(rf"{claim} ([\d.]+) s", words):
            assert pytest.approx(float(seconds), rel=1e-3, abs=1e-5) in spans, line
    bodies = " ".join(f"{format_value(content(each))} {each.text}" for each in own)
    for text in re.findall(QUOTED, line.text.partition(" with ")[0]):
        assert "…" in text or "\\" in text or " ".join(text.split()) in " ".join(bodies.split()), (text, line)


def _times_of_broadcast(request, events):
    """In real processes, a line has the time of the first of some equal requests."""
    just_before = [each for each in events if request.t - 0.003 <= each.t <= request.t]
    return times_of([each for each in just_before if (each.src, each.body) == (request.src, request.body)], "request")


def _result(call):
    """Return what became of a call, given its events."""
    replies = [(each.body, each.text) for each in call if each.kind == "reply"]
    return replies[:1], {each.kind for each in call} - {"fail"}


def _counts(line, event, calls):
    """Count the equal calls with the same result again."""
    sent = [call for call in calls.values() if (call[0].kind, call[0].src) == ("request", event.src)]
    sent = [call for call in sent if call[0].method == event.method]
    if similar := re.search(rf"one of (?:at least )?(\d+) calls of (\S+) since {TIME}", line.text):
        named = [call[0] for call in sent if similar[2] in f"{event.method} {format_value(content(call[0]))}"]
        assert len([each for each in named if round(each.t, 4) >= float(similar[3])]) == int(similar[1]), line
    claim = re.search(rf", (at least )?(\d+)(?: to (\d+))? times until {TIME}", line.text)
    if not claim or re.search(r"; (then|at [\d.]+ s,) ", line.text):  # the later steps of a value have other requests
        return
    counts, ends = [], []
    for dst in line.dst:
        ids = [number for number in line.calls if calls[number][0].dst == dst]
        equal = [call for call in sent if (call[0].dst, call[0].body) == (dst, event.body)]
        series = [call for call in equal if min(ids) <= call[0].id <= max(ids)]
        same = [call for call in series if _result(call) == _result(series[0])]
        assert all(call in same or _result(call)[1] & {"lose request", "lose reply"} for call in series), line
        counts.append(len(same))
        ends.append(same[-1][0].t)
    assert min(counts) == int(claim[2]), line
    assert claim[1] or max(counts) == int(claim[3] or claim[2]), line
    assert f"{max(ends):.4f}" == claim[4], line


def _fault(line, event, events):
    end = re.search(f"(?:until|restarted at) {TIME}", line.text)
    later = [each for each in events[line.event + 1 :] if (each.src, each.dst) == (event.src, event.dst)]
    ends = [each for each in later if each.exact_kind in event.info.ended_by and each is not events[-1]]
    if end:
        assert end[1] == f"{ends[0].t:.4f}", line
    else:
        assert bool(ends) == ("and restarted" in line.text), line
    if event.kind == "cut":
        state = {(each.src, each.dst): each.kind for each in events[: line.event + 1] if each.kind in ("cut", "join")}
        for sources, arrow, targets in re.findall(r"[:;] (.+?) ([↔→]) ([^;]+)", line.text):
            links = [(src, dst) for src in names_in(sources) for dst in names_in(targets)]
            links += [link[::-1] for link in links] if arrow == "↔" else []
            assert all(state.get(link) == "cut" for link in links), line
        return
    assert {"kill": "killed", "pause": "paused"}.get(event.kind, event.text) in line.text, line
    for name in line.dst:
        assert any((each.kind, each.src) == (event.kind, name) and abs(each.t - event.t) < 0.1 for each in events), line


def _failure(line, event, events):
    assert event.kind in ("answer", "return", "crash", "verdict"), line
    if event.kind == "answer" and isinstance(event.body, str) and event.body.isascii() and len(event.body) < 40:
        assert json.dumps(event.body) in line.text, line
    if line.src and HARNESS not in line.dst:
        replies = [each for each in events[: line.event] if (each.kind, each.src) == ("return", line.dst[0])]
        assert line.src in {each.dst for each in replies}, line
    if since := re.search(f"has waited for .* since {TIME}$", line.text):
        answered = {each.id for each in events if each.kind == "answer"}
        waiting = [each for each in events if each.src in line.dst and each.id not in answered]
        assert since[1] in times_of(waiting, "call"), line


def _other(line, event, events):
    if " writes: " in line.text:
        assert line.text == f"{event.src} writes: {event.text}", line
    elif owner := re.match(r"configuration (\d+) gives shard (\d+) to (?:group (\d+)|no group)", line.text):
        owners = re.search(
            rf'num"?[=:]{owner[1]}, ?"?shards"?[=:]\[([^]]*)\]', format_value(content(event)), re.IGNORECASE
        )
        assert owners[1].split(", ")[int(owner[2])] == (owner[3] or "0"), line
    elif line.kind == "operation":
        answers = times_of([each for each in events if each.id == event.id], "answer")
        assert {*re.findall(f" at {TIME}$", line.text)} == answers, line
    elif absent := re.fullmatch(f"until now, no message with ({QUOTED}) has reached (.+)", line.text):
        arrived = {each.id for each in events if (each.kind, each.dst) == ("arrive", absent[2])}
        bodies = [format_value(content(each)) for each in events if each.kind == "request" and each.id in arrived]
        assert not any(f"value={absent[1]}" in body for body in bodies), line
