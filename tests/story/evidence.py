"""Compare a story with its trace. This reads the words of each line, and shares no code with `labs.story`.

These checks show that a story is true, but not that it is helpful. To measure that, put new mistakes into solutions of
each lab, some of them in Go. For each failure, have a model pick one to three decisive messages from the code and the
trace, without seeing the story. Then have another model look for them in the output of `lab test --world sim`. Measure
before you tune any rule on these mistakes, and use several sets, because sets of 24 differ widely.
"""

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
        _arrows(line, calls)
        if line.kind in ("message", "reply"):
            _message(line, event, events, calls, [each for each in later if each.dst and each.id in line.calls])
            _counts(line, event, calls)
        elif line.kind == "summary":
            _held_messages(line, events, calls)
        elif late_answer := re.search(f"answered only at {TIME}$", line.text):
            assert late_answer[1] in times_of([each for each in later if each.id == event.id], "answer"), line
        else:
            checks = {"fault": _fault, "death": _fault, "loss": _losses, "failure": _failure}
            checks.get(line.kind, _other)(line, event, events)
    _check_late_replies(story, events, calls)
    story = story._replace(lines=[line for line in story.lines if line.kind != "reply"])
    _check_order(story, events)
    _check_held(story, events, calls)


def _arrows(line, calls):
    """Each end of an arrow says what the trace has about one of the line's calls on that link."""
    for src, dst, fate in line.paths:
        forward = [calls[number] for number in line.calls if (calls[number][0].src, calls[number][0].dst) == (src, dst)]
        back = [calls[number] for number in line.calls if (calls[number][0].src, calls[number][0].dst) == (dst, src)]
        if line.kind == "summary":
            assert forward or any(times_of(call, "reply") for call in back), line
            continue
        kinds = {event.kind for event in forward[0]}
        assert fate == "held" or ("arrive" in kinds) == (fate != "lost"), line
        assert fate != "held" or "lose request" not in kinds or "arrive" in kinds, line
        assert fate == "held" or ("lose reply" in kinds) == (fate == "reply lost"), line
        assert fate != "reply held" or "reply" in kinds, line


def _check_late_replies(story, events, calls):
    """If a line says when a reply was back, one arrow leads from the server to the caller at that time."""
    for line in story.lines:
        for time in re.findall(f"(?:back at|[)}}], held back, arrives at) {TIME}", re.sub(QUOTED, '""', line.text)):
            returns = [each for number in line.calls for each in calls.get(number, ()) if each.kind == "return"]
            for event in (each for each in returns if f"{each.t:.4f}" == time):
                rows = [(other.src, other.dst) for other in story.lines if events[other.event] is event]
                assert rows.count((event.dst, (event.src,))) == 1, line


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
    of_links = [line for line in story.lines if events[line.event].kind == "cut" or line.kind == "loss"]
    told = [line.event for line in story.lines if line not in of_links and line.text not in line.needed]
    sent = {event.id: (index, event) for index, event in enumerate(events) if event.kind == "request"}
    arrived = {event.id: (index, event) for index, event in reversed([*enumerate(events)]) if event.kind == "arrive"}
    late = {call for line in story.lines if line.fate == "late" for call in line.calls}
    for line in (line for line in story.lines if line.kind == "message" and " times until " not in line.text):
        for call in {*line.calls} & arrived.keys() - late:
            (began, request), (ended, arrival) = sent[call], arrived[call]
            between = [events[index] for index in told if began < index < ended and events[index].id not in line.calls]
            is_passed = any((each.src, each.body) != (request.src, request.body) for each in between)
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
    if left_out := re.search(r"\((\d+) (?:equal|other)(?:, (\d+) other)? calls? not shown\)", words):
        earlier = [each for each in events[: line.event] if (each.kind, each.src) == ("request", line.src)]
        assert sum(map(int, left_out.groups("0"))) <= sum(each.dst in line.dst for each in earlier), line
    if "held back" in words:
        notes = [each for each in events if each.data.call in line.calls or each.info.state.endswith(" held")]
        assert (
            any(each.data.is_reply or each.subkind == "hold replies" for each in notes) or "reply is held" not in words
        )
        assert notes, line
    if re.search(r"[→:] no reply(;|$)", words) and len(line.calls) == 1:
        assert "reply" not in kinds or "fail" in kinds, line
    moments = {
        "arrives (?:again )?at": times_of(own, "arrive", "return" if "held back" in words else "arrive"),
        "but only at": times_of(own, "reply"),
        "back at": times_of(own, "return"),
        "of": times_of(own, "request") | _times_of_broadcast(own[0], events),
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
        first, last = min(ids), max(ids)
        series = [call for call in equal if first <= call[0].id <= last]
        result = _result(series[0])
        same = [call for call in series if _result(call) == result]
        others = [call for call in series if _result(call) != result]
        assert all(_result(call)[1] & {"lose request", "lose reply"} for call in others), line
        counts.append(len(same))
        ends.append(same[-1][0].t)
    assert min(counts) == int(claim[2]), line
    assert claim[1] or max(counts) == int(claim[3] or claim[2]), line
    assert f"{max(ends):.4f}" == claim[4], line


def links_in(text):
    """Expand each list of links in a line, such as `a and b → c; d ↔ e`."""
    links = set()
    for part in re.split("[:;] ", text):
        if found := re.fullmatch(r"([^(]+) ([↔→]) (.+)", part):
            one_way = {(src, dst) for src in names_in(found[1]) for dst in names_in(found[3])}
            links |= one_way | ({link[::-1] for link in one_way} if found[2] == "↔" else set())
    return links


def _cuts(line, event, events):
    """Each link is cut as long as the line says. If the line counts cuts, they all lie in its period."""
    changes = [each for each in events[:-1] if each.kind in ("cut", "join")]
    if several := re.match(rf"\d+ cuts until {TIME}", line.text):
        during = [each for each in changes if event.t <= each.t and round(each.t, 4) <= float(several[1])]
        for kind in ("cut", "join"):
            assert links_in(line.text) <= {each.target for each in during if each.kind == kind}, line
        return
    before = [each for each in events[: line.event + 1] if each.kind == "cut" and each.t >= event.t - 0.1]
    for part in re.split("; (?=cut)", line.text):
        until = re.match(f"cut until {TIME}", part)
        for link in links_in(part):
            assert link in {each.target for each in before}, line
            cut = [each for each in before if each.target == link][-1]
            place = next(place for place, each in enumerate(changes) if each is cut)
            ends = [each.t for each in changes[place:] if (each.kind, each.target) == ("join", link)]
            assert ends[:1] == ([pytest.approx(float(until[1]), abs=0.1)] if until else []), line


def _losses(line, event, events):
    """Count the lost messages or the refused Dials again."""
    links = links_in(line.text.partition(": ")[0])
    if event.subkind == "refused dial":
        own = [each for each in events[line.event :] if each.subkind == event.subkind and each.data.link in links]
        own = [each for each in own if each.data.reason == event.data.reason]
        assert len(own) == 1 or f"Dial, {len(own)} times" in line.text, line
        assert ("no link" in line.text) == (event.data.reason == "no link"), line
    else:
        own = [each for each in events if each.kind.startswith("lose") and each.id in line.calls]
        assert {(each.src, each.dst) for each in own} == links, line
        for kind, word in {"lose request": "request", "lose reply": "repl"}.items():
            claimed = re.findall(rf"(\d+) {word}", line.text.partition(": ")[2])
            assert sum(map(int, claimed)) == sum(each.kind == kind for each in own), line
    assert re.findall(f"until {TIME}", line.text) in ([], [f"{own[-1].t:.4f}"]), line


def _fault(line, event, events):
    if event.kind == "cut":
        _cuts(line, event, events)
        return
    end = re.search(f"(?:until|restarted at) {TIME}", line.text)
    later = [each for each in events[line.event + 1 :] if (each.src, each.dst) == (event.src, event.dst)]
    ends = [each for each in later if each.exact_kind in event.info.ended_by and each is not events[-1]]
    if end:
        assert end[1] == f"{ends[0].t:.4f}", line
    else:
        assert bool(ends) == ("and restarted" in line.text), line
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
