"""Check a failure's message and its subject against the trace. This uses none of the code that wrote them."""

import math
import re
from dataclasses import dataclass

import msgspec

ROUNDING = 0.00051
"""Messages give times in milliseconds."""
VALUE = r'"[^"]*"(?: \(\d+ characters\))?'
OPERATION = re.compile(
    rf"(?P<method>Get|Put|Append)\((?P<key>{VALUE})(?:, (?P<value>{VALUE}|…))?\) by (?P<client>[\w-]+)"
    rf"(?: \((?P<began>[\d.]+) s to (?:(?P<ended>[\d.]+) s|no answer yet)\))?"
    rf"(?: (?:gave|had given|was answered with) (?P<result>{VALUE}))?"
)


@dataclass
class TracedCall:
    """An operation of a clerk, or a request of the test."""

    name: str
    method: str
    body: object
    began: float
    ended: float = math.inf
    result: object = None


def check_reasons(trace):
    """Raise `AssertionError` unless all that the verdict quotes and claims has happened."""
    verdict, message = msgspec.to_builtins(trace[-1].body), trace[-1].text
    subject = verdict.get("subject", {})
    if verdict.get("symptom") not in ("wrong", "hang") or any("events were left out" in each.text for each in trace):
        return
    operations = calls_in(trace, "call", "answer")
    requests = calls_in([each for each in trace if each.src == "the harness"], "request", "reply")
    named_operations = look_up(subject.get("operations", ()), operations)
    named_requests = look_up(subject.get("requests", ()), requests)
    if subject.get("asked"):
        assert subject["asked"] in [each.name for each in named_operations + named_requests], subject
    if subject.get("is_computation"):
        assert named_requests, subject
    if not subject.get("request"):  # a probe sends its Get as a request of the test
        check_quotes(message, named_operations, operations.values())
    if named_operations and named_operations[0].method == "get":
        check_expected(message, *named_operations)
        check_token(message, *named_operations)
        check_order(message, named_operations)
    check_decisions(message, named_requests, trace)
    check_replies(message, named_requests)


def calls_in(trace, begins, ends):
    calls = {}
    for event in trace:
        if event.kind == begins:
            calls[event.id] = TracedCall(event.dst or event.src, event.method, event.body, event.t)
        elif event.kind == ends:
            calls[event.id].ended, calls[event.id].result = event.t, event.body
    return calls


def look_up(ids, calls):
    assert len(set(ids)) == len(ids), ids
    assert set(ids) <= calls.keys(), ids
    return [calls[each] for each in ids]


def uncut(traced):
    """Return the beginning of a text that the trace has kept, and the length of the whole."""
    cut = re.fullmatch(r"(.*)… \((\d+) (?:characters|bytes)\)", traced, re.DOTALL)
    return (cut[1], int(cut[2])) if cut else (traced, len(traced))


def fits(quoted, traced):
    """Whether a value in a message may be this text of the trace. Either may be shortened."""
    if quoted in (None, "…"):
        return True
    if not isinstance(traced, str):
        return False
    text, length = uncut(traced)
    part, stated = re.fullmatch(r'"(.*)"(?: \((\d+) characters\))?', quoted, re.DOTALL).groups()
    if not text and length:  # the trace has only the size of a huge value
        return True
    if stated and int(stated) != length and not traced.endswith("bytes)"):
        return False
    if part.startswith("…"):
        return part.strip("…") in text or len(text) < length
    return text.startswith(part[:-1][: len(text)]) if part.endswith("…") else text == part


def is_quoted(quote, call):
    if (quote["method"].lower(), quote["client"]) != (call.method, call.name):
        return False
    for stated, time in ((quote["began"], call.began), (quote["ended"], call.ended)):
        if stated and abs(float(stated) - time) > ROUNDING:
            return False
    values = {"key": call.body["key"], "value": call.body.get("value"), "result": call.result}
    return all(fits(quote[field], traced) for field, traced in values.items())


def check_quotes(message, named, everything):
    """Each quoted operation has happened. The first one, and those with times, are in the subject."""
    for quote in OPERATION.finditer(message):
        candidates = named if quote["began"] else everything
        if quote.start() == 0:
            candidates = named[:1]
        found = [each for each in candidates if is_quoted(quote, each)]
        assert found, f"{quote[0]} is not among {named}"
        if message.startswith(" was not answered", quote.end()):
            assert found[-1].ended == math.inf, quote[0]


def check_order(message, named):
    """An operation that "had been answered" before or since another one has such times."""
    quotes = [each for each in OPERATION.finditer(message) if each["began"]]
    calls = [next(each for each in named if is_quoted(quote, each)) for quote in quotes]
    for index, (quote, call) in enumerate(zip(quotes, calls, strict=True)):
        claim = re.match(r"(?: had been answered)? (before|since)( Get| Put| Append)?", message[quote.end() :])
        if claim and claim[1] == "since":
            assert calls[index + 1].ended <= call.began, message
            assert call.ended <= named[0].ended, message
        elif claim:
            assert call.ended <= (calls[index + 1] if claim[2] else named[0]).began, message


def check_expected(message, read, *others):
    """One of the other operations accounts for the expected value, or for the text that is too much."""
    claim = re.search(rf"gave {VALUE}, expected (?:for example )?({VALUE})(?=[,:\n]|$)(.*)", message)
    if not claim or claim[1] == '""' or re.match("value from nowhere|applied twice", message) or "no order" in claim[2]:
        return
    assert others, f"no operation accounts for this: {message}"
    assert all(each.began <= read.ended for each in others), message
    if "…" in claim[1] or any(each.method in ("txn", "swap") for each in others):
        return
    expected = claim[1][1:-1]
    sources = [each for each in others if is_part(each, expected)]
    if claim[2].startswith(", because"):
        quotes = list(OPERATION.finditer(claim[2]))
        assert any(is_quoted(quote, each) for quote in quotes for each in sources), message
    else:
        assert sources or (read.result.startswith(expected) and is_part(others[0], read.result)), message
    if re.search(r"that Put was answered|Appends were answered|it was written", claim[2]):
        assert any(each.method != "get" and each.ended <= read.began for each in sources), message


def is_part(call, value):
    if call.method == "append":
        return call.body["value"] in value
    return value.startswith(call.result if call.method == "get" else call.body["value"])


def check_token(message, read, *others):
    """A token that is missing or repeated was appended, and the result has it as often as the message says."""
    if claim := re.search(r'"(x \d+ \d+ y)" (?:is missing|appears (\d+) times)', message):
        (append,) = others
        assert append.body == {"key": read.body["key"], "value": claim[1]}, message
        assert claim[2] or append.ended <= read.began, message
        text, length = uncut(read.result)
        assert len(text) < length or text.count(claim[1]) == int(claim[2] or 0), message


def check_decisions(message, named, trace):
    """Two decisions that differ are the two replies to Status in the subject."""
    claim = re.search(rf"(\S+) decided ({VALUE}) for instance (\d+), but (\S+) had decided ({VALUE})", message)
    if not claim:
        return
    new, old = named
    for call, name, value in ((new, claim[1], claim[2]), (old, claim[4], claim[5])):
        assert (call.name, call.method, call.body) == (name, "Status", [int(claim[3])]), message
        assert fits(value, call.result[1]), message
    assert old.ended <= new.ended, message
    has_restarted = any(each.kind == "start" and each.src == old.name and each.t >= old.ended for each in trace)
    assert has_restarted == ("before its restart" in message), message


def check_replies(message, named):
    """The numbers, views and configurations that the message quotes are the replies in the subject."""
    if claim := re.match(r"(Min|Max)\(\) at (\S+) gave (-?\d+)(?: after it had given (-?\d+))?", message):
        assert (named[0].method, named[0].name, named[0].result[-1]) == (claim[1], claim[2], int(claim[3])), message
        assert not claim[4] or named[1].result[-1] == int(claim[4]), message
    if claim := re.match(r"Submit\(.* gave index (\d+), which already belongs", message):
        assert [each.result[-1] for each in named] == 2 * [int(claim[1])], message
    view = r"(?:^|gave |followed by |and then )View\(viewnum=(\d+), primary='(.*?)', backup='(.*?)'\)"
    for number, primary, backup in re.findall(view, message):
        assert [int(number), primary, backup] in [each.result for each in named], message
    if claim := re.search(r"(?:^|^in |gave )configuration (\d+)", message):
        assert (named[0].method, named[0].result[0]) == ("Query", int(claim[1])), message
    if claim := re.search(r"group (\d+) has (\d+) shards and group (\d+) has (\d+)", message):
        shards = named[0].result[1]
        assert [shards.count(int(claim[1])), shards.count(int(claim[3]))] == [int(claim[2]), int(claim[4])], message
