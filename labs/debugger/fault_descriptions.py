"""Describe the random faults and delays of a run for its story: what happened, when, and to which call."""

from collections.abc import Sequence
from typing import Any, Final

from msgspec.structs import replace

from labs.cluster.choices import DELAY_PREFIX, DISK_PREFIX, FATE_PREFIX, LOCK_PREFIX, Choice
from labs.cluster.disks import DiskFaults
from labs.cluster.faults import Faults
from labs.cluster.outcome import Outcome
from labs.debugger.schedule_files import TEST_STEP_KIND, is_timing, kind_of, outcome_of, subject_of
from labs.traces.events import TIME_DIGITS, TIME_RESOLUTION, Event, RandomFault

MAX_DELAYS: Final = 5
"""If a run has more ordinary delays than this, only the needed ones are described."""
EVENT_OF_FAULT: Final = {"kill": "kill", "lose disk": "kill", "pause": "pause", "disk": "disk fault"}
"""A storm or an attack skips these faults if they are impossible. Otherwise the trace has this kind of event."""


def faults_of_run(outcome: Outcome, needed: Sequence[Choice], trace: Sequence[Event]) -> list[RandomFault]:
    """Like `random_faults`, for the choices that a run has made before its end."""
    choices = [choice for choice in outcome.sim.choices if choice.time <= outcome.sim.virtual_seconds]
    return random_faults(choices, needed, trace)


def random_faults(choices: Sequence[Choice], needed: Sequence[Choice], trace: Sequence[Event]) -> list[RandomFault]:
    """Describe the choices of the run that has recorded `trace`, in order of time.

    Leave out test steps, and faults that have not taken place, such as the loss of a reply that was never sent.
    """
    needed_keys = {choice.key for choice in needed}
    has_many_delays = sum(map(is_timing, choices)) > MAX_DELAYS
    reply_times = {event.id: event.t for event in trace if event.kind == "reply"}
    faults = []
    for choice in choices:
        is_needed, is_delay = choice.key in needed_keys, is_timing(choice)
        if (
            kind_of(choice) == TEST_STEP_KIND
            or (is_delay and has_many_delays and not is_needed)
            or _is_skipped(choice, trace)
        ):
            continue
        if choice.of.startswith(FATE_PREFIX):
            fault = _message_fault(choice, reply_times.get(choice.call))
        else:
            fault = RandomFault(choice.time, _clause(choice))
        if fault is not None:
            time = round(fault.time, TIME_DIGITS)
            faults.append(replace(fault, time=time, call=choice.call, is_needed=is_needed))
    return sorted(faults, key=lambda fault: fault.time)


def _is_skipped(choice: Choice, trace: Sequence[Event]) -> bool:
    if choice.of not in ("storm", "attack") or choice.value[0] not in EVENT_OF_FAULT:
        return False
    kind = EVENT_OF_FAULT[choice.value[0]]
    return not any(event.kind == kind and abs(event.t - choice.time) < TIME_RESOLUTION for event in trace)


def _clause(choice: Choice) -> str:
    if choice.of.startswith(DELAY_PREFIX):
        return f"{_message(choice)} {outcome_of(choice)}"
    if choice.of.startswith(LOCK_PREFIX):
        return f"{subject_of(choice)} {outcome_of(choice)}"
    if choice.of.startswith(DISK_PREFIX):
        return _disk_event(choice)
    if choice.of == "attack":
        kind, _seconds, *details = choice.value
        return _server_or_link_fault([kind, *details])
    return _server_or_link_fault(choice.value)


def _message(choice: Choice) -> str:
    src, _, dst = subject_of(choice).partition(" > ")
    if choice.leg == "reply":
        return f"the reply to {choice.method} from {dst} to {src}"
    if choice.leg == "failure":
        return f"the error for the failed {choice.method} from {dst} to {src}"
    return f"{choice.method} from {src} to {dst}"


def _message_fault(choice: Choice, reply_time: float | None) -> RandomFault | None:
    """Describe the fate of a call. `reply_time` is None if the server has not replied."""
    copies, is_reply_lost, reply_delay = choice.value
    of_reply = ""
    if reply_time is not None and (is_reply_lost or reply_delay):
        of_reply = "is lost" if is_reply_lost else f"is held back {_milliseconds(reply_delay)}"
    if copies != choice.simplest[0]:
        text = f"{_message(choice)} {_fate_of_request(copies)}"
        return RandomFault(choice.time, f"{text}, and its reply {of_reply}" if of_reply else text)
    if reply_time is not None and of_reply:
        return RandomFault(reply_time, f"the reply to {_message(choice)} {of_reply}")
    return None


def _fate_of_request(copies: list[float]) -> str:
    if not copies:
        return "is lost"
    if len(copies) == 1:
        return f"is held back {_milliseconds(copies[0])}"
    return f"is duplicated, with one copy held back {_milliseconds(max(copies))}" if any(copies) else "is duplicated"


def _milliseconds(seconds: float) -> str:
    return f"{1000 * seconds:.1f} ms"


def _disk_event(choice: Choice) -> str:
    disk = f"the {choice.of.rpartition(', ')[0]}"
    if is_timing(choice):
        return f"a sync of {disk} {outcome_of(choice)}"
    if choice.of.endswith(", bit"):
        return f"a bit of {choice.value[0]} flips on {disk}"
    if choice.value == ["lost"]:
        return f"{disk} loses a change that was not synced"
    return f"{disk} loses the end of a write that was not synced"


def _server_or_link_fault(fault: list[Any]) -> str:
    match fault:
        case ["kill", name, *_]:
            return f"{name} is killed"
        case ["pause", name, *_]:
            return f"{name} is paused"
        case ["lose disk", name]:
            return f"{name} is killed, and loses its disk"
        case ["disk", name, faults]:
            return f"the disk of {name} becomes faulty ({DiskFaults(**faults).in_words()})"
        case ["partition", *groups]:
            sides = [", ".join(group) for group in groups if group]
            return f"the network splits into {' | '.join(sides)}" if len(sides) > 1 else "the network heals"
        case ["cut", src, dst]:
            return f"{_links(src, dst)} is cut"
        case ["hold", src, dst]:
            return f"{_links(src, dst)} holds its messages back"
        case ["disturb", src, dst, faults]:
            return f"{_links(src, dst)} becomes unreliable{_fixed_delay(faults)}"
        case ["weather", faults]:
            return f"the network becomes unreliable{_fixed_delay(faults)}"
    return " ".join(map(str, fault))


def _links(src: str, dst: str) -> str:
    """Name the links from `src` to `dst`. An empty name stands for every server and clerk."""
    if src and dst:
        return f"the link from {src} to {dst}"
    if src:
        return f"every link from {src}"
    return f"every link to {dst}" if dst else "every link"


def _fixed_delay(faults: dict[str, Any]) -> str:
    """Only the delay hits every request. Each loss or duplicate is a choice of its own."""
    delay = Faults(**faults).delay
    return f", and delays each request by {_milliseconds(delay)}" if delay else ""
