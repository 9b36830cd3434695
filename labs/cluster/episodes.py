"""The episodes of a sweep: their names, their description in words, and their order.

An episode has three parts: a *step* (a kind of message that the solution sends), a *trap* that stops this step, and a
*meanwhile* (a function that runs while the step is stopped). The name of an episode contains all three parts, so the
name is enough to run the episode again.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from functools import lru_cache
from hashlib import sha256
from typing import Final, NamedTuple

import msgspec

TRAP_DESCRIPTIONS: Final = {
    "held": "{message} is held back while {meanwhile}",
    "lost": "{message} is lost, and so is each retry, while {meanwhile}",
    "late": "{caller} gives up on {message}, which arrives after {meanwhile}",
    "copied": "a copy of {message} arrives after {meanwhile}",
    "caller_stalls": "at {message}, {caller} stalls while {meanwhile}",
    "callee_stalls": "at {message}, {callee} stalls while {meanwhile}",
}
"""Each trap, with the sentence that describes its episodes."""
STALL_DESCRIPTION: Final = ". All messages between this server and its group are held back until then"
"""This is added to the description of an episode in which a server stalls."""
OUTAGE_MEANWHILE: Final = "the_caller_is_cut_off_for_ten_seconds"
"""The name of the meanwhile that drops the stopped message. Only the trap "held" uses it: others would add nothing."""
MAX_WORD_LENGTH: Final = 60
_NAME: Final = re.compile(r"([^:]+):([^:]+):([^:]+):(request|reply):([1-9]\d{0,5}):(?P<trap>\w+):(\w+)")
"""The name of an episode: caller, callee, method, direction, number, trap and meanwhile."""


@lru_cache(maxsize=256)  # a sweep asks for the same few words with each message
def shell_safe_word(text: str) -> str:
    """Turn the name of a role or a request into a word that needs no quotes in a shell."""
    return re.sub(r"[^A-Za-z0-9.-]", "_", text[:MAX_WORD_LENGTH]) or "_"


class Step(NamedTuple):
    """A kind of message that the solution sends. A sweep learns the steps in a first run without faults."""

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
    """One run of a sweep: a step, the trap that stops it, and the meanwhile that runs while it is stopped."""

    step: Step
    """The message that is stopped."""
    trap: str
    """One of held, lost, late, copied, caller_stalls and callee_stalls."""
    meanwhile: str
    """The name of the function that runs while the step is stopped, such as `the_primary_restarts`."""

    @classmethod
    def named(cls, name: str) -> Episode:
        """Return the episode with this name. Raises `ValueError`."""
        parts = _NAME.fullmatch(name)
        if parts is None or parts["trap"] not in TRAP_DESCRIPTIONS:
            raise ValueError(f"{name!r} does not name a fault. Copy the name from the command that repeats a failure.")
        caller, callee, method, direction, number, trap, meanwhile = parts.groups()
        return cls(Step(caller, callee, method, direction == "reply", int(number)), trap, meanwhile)

    @property
    def name(self) -> str:
        """The name for `--episode`."""
        caller, callee, method, is_reply, number = self.step
        direction = "reply" if is_reply else "request"
        return f"{caller}:{callee}:{method}:{direction}:{number}:{self.trap}:{self.meanwhile}"

    @property
    def is_outage(self) -> bool:
        """Whether the caller is cut off for ten seconds. It then retries more often than in any other episode."""
        return self.meanwhile == OUTAGE_MEANWHILE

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
        caller = step.caller.replace("_", " ")
        callee = step.callee.replace("_", " ")
        meanwhile = self.meanwhile.replace("_", " ")
        meanwhile = re.sub(r"(with the [\w ]+)s vote$", r"\1's vote", meanwhile)  # a function's name has no apostrophe
        # The slow server is the replica whose step is stopped. If that is "a peer", it becomes "that peer".
        slow = callee if self.trap == "callee_stalls" or caller.startswith("ck-") else caller
        slow_name = re.sub("^an? ", "that ", slow)
        meanwhile = meanwhile.replace("the slow server", slow_name)
        ordinal = {1: "the", 2: "the second", 3: "the third"}.get(step.number, f"number {step.number} of the")
        message = f"{ordinal} {step.method} from {caller} to {callee}"
        if step.is_reply:
            message = f"the reply to {message}"
        if self.is_outage:
            return f"{message} is lost, and then {caller} cannot reach {callee} for ten seconds"
        sentence = TRAP_DESCRIPTIONS[self.trap].format(
            message=message, caller=caller, callee=callee, meanwhile=meanwhile
        )
        if self.trap.endswith("stalls"):
            sentence = sentence.replace(f"{slow} stalls while {slow_name} ", f"{slow} stalls, and then ")
            sentence += STALL_DESCRIPTION
        return sentence


def background_steps(
    of_action: Collection[Step], idle: Collection[Step], is_needed: Callable[[Step], bool]
) -> set[Step]:
    """Return the steps that are only background traffic, such as Pings.

    `of_action` has the steps that were seen during the sweep's action, and `idle` those seen while the service was
    idle.

    A race decides whether a background message is sent during the action, and which of several replicas sends it. So a
    request is routine for all roles if any server has sent it while the service was idle.

    There is one exception. In some solutions, idle replicas agree on empty operations, with the same requests as for
    real operations. So all steps between two roles may look like background traffic, although the action needs one role
    to call the other. `is_needed` says whether it does. If so, these steps are not routine.
    """
    idle_methods = {step.method for step in idle}
    steps = {*of_action, *idle}
    routine = {step for step in steps if step.method in idle_methods}
    pairs_of_action = {(step.caller, step.callee) for step in steps - routine}
    return {step for step in routine if (step.caller, step.callee) in pairs_of_action or not is_needed(step)}


def order_by_weight(weights: Mapping[Episode, float], title: str) -> list[Episode]:
    """Return the episodes in the order in which a sweep runs them, highest weight first. Leave out those of weight 0.

    Of the episodes with the same step and trap, the first keeps its weight, the second keeps 2/3 of its weight, the
    third 2/4, and so on. So every step gets an episode early in the order.

    With real processes, one run may learn a step that another run does not. That never reorders the other episodes,
    because ties are broken by a checksum of the name. The checksum includes the test's `title`, so that similar sweeps
    begin with different episodes.
    """

    def sort_key(episode: Episode, weight: float) -> tuple[float, bytes]:
        return -weight, sha256(f"{episode.name} {title}".encode()).digest()

    by_step_and_trap: defaultdict[tuple[Step, str], list[Episode]] = defaultdict(list)
    for episode in sorted(weights, key=lambda each: sort_key(each, weights[each])):
        if weights[episode] > 0:
            by_step_and_trap[episode.step, episode.trap].append(episode)
    scores = {}
    for group in by_step_and_trap.values():
        for rank, episode in enumerate(group):
            scores[episode] = weights[episode] / (2 + rank)  # 1/2, 1/3, 1/4, … are in the ratio 1, 2/3, 2/4, …
    return sorted(scores, key=lambda each: sort_key(each, scores[each]))


class EpisodeCounts(msgspec.Struct, frozen=True):
    """The episodes that one sweep has run."""

    known: int = 0
    """The number of episodes that the sweep has learned."""
    ran: frozenset[str] = frozenset()
    missed: frozenset[str] = frozenset()
    """The episodes that were tried, but never triggered."""

    def __add__(self, other: EpisodeCounts) -> EpisodeCounts:
        """Return the episodes of two seeds together."""
        ran = self.ran | other.ran
        return EpisodeCounts(max(self.known, other.known), ran, (self.missed | other.missed) - ran)

    def ran_few(self, size: int) -> bool:
        """Whether a sweep of `size` episodes has run none, or has missed so many that it ran less than half."""
        if not self.ran:
            return True
        planned = min(size, self.known)
        return bool(self.missed) and 2 * len(self.ran) < planned
