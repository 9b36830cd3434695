"""Find `subkind` and `data` for the events of traces that were saved before these fields existed.

Such traces have the same facts only in sentences. The patterns here match what those releases wrote, so they must not
change when today's sentences are reworded.
"""

import re
from typing import Any, Final

from labs.traces.kinds import FailReason, Kind, Subkind

_REASONS: Final[dict[FailReason, re.Pattern[str]]] = {
    "no link": re.compile(r"there is no link"),
    "not listening": re.compile(r"nobody listens there"),
    "died": re.compile(r"\S+ died"),
    "timeout": re.compile(r"no reply within \S+ s"),
    "lost": re.compile(r"the request or its reply was lost"),
    "dropped": re.compile(r"the (request|reply) was dropped"),
    "closed": re.compile(r"the connection was closed"),
}
_LASTING_DISK_FAULT: Final = re.compile(r"\S+ s slower|full at |syncs fail|loses ")


def parse_event_text(kind: Kind, text: str) -> tuple[Subkind, dict[str, Any]]:
    """Return the subkind and the fields of `EventData` that the text of an old event states."""
    match kind:
        case "note":
            return _facts_in_note(text)
        case "tap" if text in ("", "no faults"):
            return "untap", {}
        case "disk fault" if text == "no faults":
            return "sound disk", {}
        case "disk fault" if _LASTING_DISK_FAULT.match(text):
            return "faulty disk", {}
        case "fail":
            for reason, pattern in _REASONS.items():
                if pattern.fullmatch(text):
                    return "", {"reason": reason}
    return "", {}


def _facts_in_note(text: str) -> tuple[Subkind, dict[str, Any]]:
    if found := re.fullmatch(r"the replies of (\S+) to (\S+) are (held back|released)", text):
        return "release replies" if found[3] == "released" else "hold replies", {"link": (found[2], found[1])}
    if text.startswith("the episode begins at"):
        return "stop message", {}
    if text == "the stopped messages go on":
        return "release messages", {}
    if text == "the action waits for the stopped messages, so they go on":
        return "abandon episode", {}
    if found := re.fullmatch(r"\S+ comes (\d+\.\d) ms late to the Lock at (.*)", text):
        return "late lock", {"seconds": float(found[1]) / 1000, "place": found[2]}
    if found := re.match(r"(\d{1,18}) events were left out here", text):
        return "gap", {"count": int(found[1])}
    if re.fullmatch(r"storm: .*, \d+ deaths", text):
        return "storm", {}
    if found := re.match(r"(storm|attack): (lose disk|\w+)", text):
        return "storm" if found[1] == "storm" else "attack", {"fault": found[2]}
    return "", {}


def failed_in_fixture(message: str) -> bool:
    """Whether the message of an old verdict says that the test's own scenario had not begun."""
    return "could not reach the starting state" in message
