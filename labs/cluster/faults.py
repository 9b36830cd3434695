"""The probabilities that a message is lost, delayed, duplicated or reordered.

In both worlds, this module uses the seed to decide what happens to each message. A tap or the simulated network then
carries out that decision.
"""

from dataclasses import asdict, dataclass, field
from random import Random
from typing import Any, ClassVar, Final, NamedTuple

from labs.support.moved_names import add_old_names

REORDER_WINDOW: Final = 0.05
"""The default of `Faults.reorder_window`."""


class MessageFate(NamedTuple):
    """What happens to one request and its reply."""

    copies: tuple[float, ...]
    """The delay in seconds of each copy that reaches the server. Empty if the request is lost."""
    reply_lost: bool
    reply_delay: float
    """The delay of the reply, in seconds."""


def _share(probability: float) -> str:
    return "all" if probability >= 1 else f"{100 * probability:.3g}% of"


@dataclass(frozen=True, slots=True)
class Faults:
    """The probabilities of faults on one link, from 0 to 1. They apply to each request independently.

    If a request or reply is lost, the caller is told at once that no reply will come, as if a connection had closed. It
    cannot know which of the two was lost. If `silent` is true, the caller is told nothing, and waits for its timeout.
    """

    request_lost: float = 0.0
    """The probability that the request is lost."""
    reply_lost: float = 0.0
    """The probability that the reply is lost, if the request arrived."""
    duplicate: float = 0.0
    """The probability that the server gets the request twice. The caller gets the first reply."""
    reorder: float = 0.0
    """The probability that a request is delayed by up to `reorder_window` seconds. It also applies to each reply."""
    delay: float = 0.0
    """Seconds added to every request."""
    copy_delay: float = 0.0
    """If a request is duplicated, the second copy arrives this many seconds after the first."""
    silent: bool = False
    """Whether the caller hears nothing of a loss."""
    reorder_window: float = field(default=REORDER_WINDOW, repr=False)  # the digests of saved runs contain the repr
    """The longest delay of a reordered message, in seconds. Later messages can overtake it in this time."""

    def draw(self, random: Random) -> MessageFate:
        """Choose at random what happens to the next request on this link."""
        if random.random() < self.request_lost:
            return REQUEST_LOST
        delays = self._delays(is_duplicated=random.random() < self.duplicate)
        return MessageFate(
            tuple(delay + self._held_back(random) for delay in delays),
            random.random() < self.reply_lost,
            self._held_back(random),
        )

    @property
    def simplest(self) -> MessageFate:
        """Return what happens to a request if only those faults occur whose probability is 1, and the fixed delay."""
        if self.request_lost >= 1.0:
            return REQUEST_LOST
        delays = self._delays(is_duplicated=self.duplicate >= 1.0)
        return MessageFate(delays, reply_lost=self.reply_lost >= 1.0, reply_delay=0.0)

    def _delays(self, is_duplicated: bool) -> tuple[float, ...]:
        """Return the delay of each copy of a request, without reordering."""
        return (self.delay, self.delay + self.copy_delay) if is_duplicated else (self.delay,)

    @property
    def _is_harmless(self) -> bool:
        """Whether every message passes as on a link without a tap."""
        return not (self.request_lost or self.reply_lost or self.duplicate or self.reorder or self.delay)

    def in_words(self) -> str:
        """Describe these faults in words. Leave out faults that never happen."""
        phrases = []
        if self.request_lost:
            phrases.append(f"{_share(self.request_lost)} requests lost")
        if self.reply_lost:
            phrases.append(f"{_share(self.reply_lost)} replies lost")
        if self.silent:
            phrases.append("callers are not told of a loss")
        if self.duplicate:
            later = f" after {self.copy_delay:.3g} s" if self.copy_delay else ""
            phrases.append(f"{_share(self.duplicate)} requests duplicated{later}")
        if self.reorder:
            phrases.append(f"{_share(self.reorder)} messages up to {self.reorder_window:.3g} s late")
        if self.delay:
            phrases.append(f"requests delayed by {self.delay:.3g} s")
        return ", ".join(phrases) or "no faults"

    def as_dict(self) -> dict[str, Any]:
        """Return the fields as JSON. A default `reorder_window` is left out, so that saved runs keep their digests."""
        fields = asdict(self)
        if self.reorder_window == REORDER_WINDOW:
            del fields["reorder_window"]
        return fields

    def _held_back(self, random: Random) -> float:
        """Draw the delay that reorders a message, in seconds. Return 0 if the message is not reordered."""
        return random.random() * self.reorder_window if random.random() < self.reorder else 0.0


@dataclass(slots=True)
class Slowdown:
    """Delays each request and each reply on some links by at least 10 ms.

    Once `is_over` is set, the messages that have not arrived yet are lost, and so are all later ones.
    """

    delay: ClassVar[float] = 0.01
    is_over: bool = False


def as_json(fate: MessageFate) -> list[Any]:
    """Convert the faults of one request to a JSON value."""
    return [list(fate.copies), fate.reply_lost, fate.reply_delay]


REQUEST_LOST: Final = MessageFate((), False, 0.0)
"""The request is lost."""
NONE: Final = Faults()
"""No faults. A tap with this setting only counts requests."""
OBSERVE_ONLY: Final = Faults()
"""No faults, like `NONE`. But for a tap with `OBSERVE_ONLY`, the simulation does not call `draw`.

For a tap with `NONE`, it must call `draw`, because saved runs depend on the random numbers that this uses up.
"""
UNRELIABLE: Final = Faults(request_lost=0.1, reply_lost=0.2)
"""The unreliable network of the original course: 10 % of requests are lost, then 20 % of the remaining replies."""
EVIL: Final = Faults(request_lost=0.1, reply_lost=0.2, duplicate=0.1, reorder=0.2)
"""Like `UNRELIABLE`, and requests may also arrive twice or late. The original course did not test this."""


add_old_names(globals())
