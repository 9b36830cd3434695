"""Compare a story with its trace. This reads the words of each line, and shares no code with `labs.story`."""

import json
import re

from labs.traces.events import EPISODE_BEGINS, HARNESS
from labs.traces.naming import named_run
from labs.traces.wording import LINKS, content, format_value


def names_in(text):
    """Expand a list such as `kv-0,1 and vs`."""
    names = []
    for word in re.split(", | and ", text):
        first, *numbers = word.split(",")
        names += [first, *(re.sub(r"\d+$", number, first) for number in numbers)]
    return names


def check_lines(story, events):
    """Assert that each line repeats the event that it points to, and claims nothing that the trace lacks."""
    events = named_run(events)
    assert [line.event for line in story.lines] == sorted(line.event for line in story.lines)
    for line in story.lines:
        event = events[line.event]
        assert line.time == event.t, line
        check = {"message": _message, "fault": _fault, "death": _fault, "failure": _failure}.get(line.kind, _other)
        check(line, event, events)
    _check_order(story, events)


def _check_order(story, events):
    """A slow request has a line of its own for its arrival if the story tells something else before that."""
    told = [line.event for line in story.lines if events[line.event].kind not in LINKS]
    sent = {event.id: (index, event) for index, event in enumerate(events) if event.kind == "request"}
    arrived = {event.id: (index, event) for index, event in reversed([*enumerate(events)]) if event.kind == "arrive"}
    late = {call for line in story.lines if line.fate == "late" for call in line.calls}
    for line in (line for line in story.lines if line.kind == "message"):
        for call in {*line.calls} & arrived.keys() - late:
            (began, request), (ended, arrival) = sent[call], arrived[call]
            is_passed = any(began < index < ended <= story.lines[-1].event for index in told)
            assert arrival.t <= request.t + 0.003 or not is_passed, line


def _message(line, event, events):
    own = [each for each in events if each.dst and each.method and each.id in line.calls]
    kinds = {each.kind for each in own}
    assert event in own, line
    assert event.method in line.text or content(own[0]).name in line.text, line
    callers, callees = {each.src for each in own}, {each.dst for each in own}
    ends = ({*line.dst}, {line.src}) if event.kind == "return" else ({line.src}, {*line.dst})
    assert ends == (callers, callees), line
    words = re.sub(r'"(?:[^"\\]|\\.)*"', '""', line.text)
    for claim, kind in {
        r"[→:] lost": "lose request",
        "reply is lost": "lose reply",
        "gives up|gave up": "fail",
    }.items():
        assert not re.search(claim, words) or kind in kinds, line
    assert "episode stops the reply" not in words or any(
        f"{EPISODE_BEGINS} the reply" in each.text for each in events
    ), line
    assert "episode" not in words or any(each.text.startswith(EPISODE_BEGINS) for each in events), line
    assert " arrives at " not in words or "arrive" in kinds, line
    if times := re.search(r", (\d+) times until ([\d.]+) s", words):
        first = own[0]
        same = [each for each in events if (each.kind, each.src, each.dst) == ("request", first.src, first.dst)]
        same = [each for each in same if each.body == first.body and first.t <= each.t <= float(times[2]) + 1e-4]
        assert len(same) >= int(times[1]), line
    bodies = " ".join(f"{format_value(content(each))} {each.text}" for each in own)
    for text in re.findall(r'"(?:[^"\\]|\\.)*"', line.text.partition(" with ")[0]):
        assert "…" in text or "\\" in text or " ".join(text.split()) in " ".join(bodies.split()), (text, line)


def _fault(line, event, events):
    if event.kind in ("cut", "join", "hold", "release"):
        kinds = ("cut", "join") if event.kind in ("cut", "join") else ("hold", "release")
        state = {(each.src, each.dst): each.kind for each in events[: line.event + 1] if each.kind in kinds}
        for sources, arrow, targets in re.findall(r"[:;] (.+?) ([↔→]) ([^;]+)", line.text.partition(", after")[0]):
            links = [(src, dst) for src in names_in(sources) for dst in names_in(targets)]
            links += [link[::-1] for link in links] if arrow == "↔" else []
            assert all(state.get(link) == kinds[0] for link in links) or "…" in line.text, line
        return
    words = {"kill": "killed", "crash": "ends by itself", "start": "restarted", "pause": "paused", "tap": "faults|reli"}
    assert re.search(words.get(event.kind, re.escape(event.text)), line.text), line
    for name in line.dst:
        assert any((each.kind, each.src) == (event.kind, name) and abs(each.t - event.t) < 0.1 for each in events), line


def _failure(line, event, events):
    assert event.kind in ("answer", "return", "crash", "verdict"), line
    if event.kind == "answer" and isinstance(event.body, str) and event.body.isascii() and len(event.body) < 40:
        assert json.dumps(event.body) in line.text, line
    if line.src and HARNESS not in line.dst:
        replies = [each for each in events[: line.event] if (each.kind, each.src) == ("return", line.dst[0])]
        assert line.src in {each.dst for each in replies}, line


def _other(line, event, events):
    if " writes: " in line.text:
        assert line.text == f"{event.src} writes: {event.text}", line
    elif owner := re.match(r"configuration (\d+) gives shard (\d+) to (?:group (\d+)|no group)", line.text):
        owners = re.search(
            rf'num"?[=:]{owner[1]}, ?"?shards"?[=:]\[([^]]*)\]', format_value(content(event)), re.IGNORECASE
        )
        assert owners[1].split(", ")[int(owner[2])] == (owner[3] or "0"), line
    elif silence := re.match(r"from here to [\d.]+ s, (.+) send each other (.+)", line.text):
        servers = {*names_in(silence[1])}
        later = [
            each for each in events[line.event + 1 :] if each.kind == "request" and {each.src, each.dst} <= servers
        ]
        assert not [each for each in later if silence[2] == "nothing" or each.method in silence[2].split()], line
