"""The episodes of a sweep: their names, their description in words, and their order.

An episode is one choice from each of three lists: a step of the solution, a trap for it, and what happens meanwhile.
Its name has all three, so the name is enough to play it again.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from hashlib import sha256
from typing import Final, NamedTuple

TRAPS: Final = {
    "held": "{message} is held back while {meanwhile}",
    "lost": "{message} is lost, and so is each retry, while {meanwhile}",
    "late": "{caller} gives up on {message}, which arrives after {meanwhile}",
    "copied": "a copy of {message} arrives after {meanwhile}",
    "caller_stalls": "at {message}, {caller} stalls while {meanwhile}",
    "callee_stalls": "at {message}, {callee} stalls while {meanwhile}",
}
"""Each trap, with the sentence that describes its episodes."""
STALLED: Final = ". All messages between this server and its group are held back until then"
OUTAGE: Final = "the_caller_is_cut_off_for_ten_seconds"
"""The meanwhile that drops the held step. Other traps would add nothing to it."""
LONGEST_WORD: Final = 60
_NAME: Final = re.compile(r"([^:]+):([^:]+):([^:]+):(request|reply):([1-9]\d{0,5}):(\w+):(\w+)")


def word(text: str) -> str:
    """Turn the name of a role or a request into a word that needs no quotes in a shell."""
    return re.sub(r"[^A-Za-z0-9.-]", "_", text[:LONGEST_WORD]) or "_"


class Step(NamedTuple):
    """A kind of message, as a run without faults has shown it."""

    caller: str
    """The role of the caller, with `_` for each space."""
    callee: str
    """The role of the server that is called."""
    method: str
    """The name of the request."""
    is_reply: bool
    """Whether the step is the reply to this request."""
    number: int = 1
    """1 for the first such message on a link, 2 for the second, and so on."""


class Episode(NamedTuple):
    """A step, the trap that stops it, and what happens meanwhile."""

    step: Step
    """The message that is stopped."""
    trap: str
    """One of held, lost, late, copied, caller_stalls and callee_stalls."""
    meanwhile: str
    """The name of a function, which reads as a sentence."""

    @classmethod
    def named(cls, name: str) -> "Episode":
        """Return the episode with this name. Raises `ValueError`."""
        parts = _NAME.fullmatch(name)
        if parts is None or parts[6] not in TRAPS:
            raise ValueError(f"{name!r} is not the name of an episode. Copy one from the command below a failed sweep.")
        caller, callee, method, way, number, trap, meanwhile = parts.groups()
        return cls(Step(caller, callee, method, way == "reply", int(number)), trap, meanwhile)

    @property
    def name(self) -> str:
        """The name for `--episode`."""
        caller, callee, method, is_reply, number = self.step
        return f"{caller}:{callee}:{method}:{'reply' if is_reply else 'request'}:{number}:{self.trap}:{self.meanwhile}"

    @property
    def is_outage(self) -> bool:
        """Whether the caller is cut off for ten seconds. It then retries more often than in any other episode."""
        return self.meanwhile == OUTAGE

    @property
    def catches(self) -> str:
        """The mistakes that this trap is there to catch, whatever happens meanwhile."""
        if self.trap in ("late", "copied"):
            return "an old request that takes effect after newer ones."
        if self.trap == "lost":
            return "a caller that gives up, or a retry that takes effect again."
        return "code that waits for a message, and then relies on what it knew before."

    def in_words(self) -> str:
        """Describe the episode in a sentence."""
        step = self.step
        caller, callee, meanwhile = (each.replace("_", " ") for each in (step.caller, step.callee, self.meanwhile))
        which = {1: "the", 2: "the second", 3: "the third"}.get(step.number, f"number {step.number} of the")
        message = f"{which} {step.method} from {caller} to {callee}"
        if step.is_reply:
            message = f"the reply to {message}"
        if self.is_outage:
            return f"{message} is lost, and then {caller} cannot reach {callee} for ten seconds"
        said = TRAPS[self.trap].format(message=message, caller=caller, callee=callee, meanwhile=meanwhile)
        return said + STALLED * self.trap.endswith("stalls")


def routine_steps(of_action: Collection[Step], idle: Collection[Step], is_needed: Callable[[Step], bool]) -> set[Step]:
    """Return the steps that are only idle traffic, given those seen during the action and in the idle service.

    Whether an idle message falls into the action is a race, and so is which of several replicas sends it. So a request
    is routine for all roles if any server has sent it while the service was idle.

    But some idle replicas agree on empty operations, with the same requests as for real ones. `is_needed` says that the
    action cannot end unless a step's caller calls its callee. If all steps between these two look like idle traffic,
    they must be those of the action.
    """
    idle_methods = {step.method for step in idle}
    steps = {*of_action, *idle}
    routine = {step for step in steps if step.method in idle_methods}
    with_own_steps = {(step.caller, step.callee) for step in steps - routine}
    return {step for step in routine if (step.caller, step.callee) in with_own_steps or not is_needed(step)}


def in_order(weights: Mapping[Episode, float], title: str) -> list[Episode]:
    """Return the episodes, the most telling first. Leave out those whose weight is 0.

    Of the episodes with the same step and trap, the second counts two thirds, the third half, and so on. So the order
    soon reaches every step. Real processes may show a step more or less from run to run. That never reorders the other
    episodes, because ties are broken by a checksum of the name. It includes the test's `title`, so that similar sweeps
    begin with different episodes.
    """

    def first(episode: Episode, weight: float) -> tuple[float, bytes]:
        return -weight, sha256(f"{episode.name} {title}".encode()).digest()

    alike: defaultdict[tuple[Step, str], list[Episode]] = defaultdict(list)
    for episode in sorted(weights, key=lambda each: first(each, weights[each])):
        if weights[episode] > 0:
            alike[episode.step, episode.trap].append(episode)
    scores = {each: weights[each] / (2 + rank) for group in alike.values() for rank, each in enumerate(group)}
    return sorted(scores, key=lambda each: first(each, scores[each]))
