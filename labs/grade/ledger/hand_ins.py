"""Which hand-in counts. This module has no clock and no IO.

A hand-in is known by its content and by what the platform says of it. Invariants:

* A hand-in that is known already replaces nothing, unless the student has put it back in place of other work.
* A hand-in replaces no later one, and none that has a lab which it lacks.
* If we cannot tell a repeated download from a student who goes back, nothing changes, and staff are asked.
"""

from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import NamedTuple

from msgspec.structs import replace

from labs.grade.ledger.facts import Work


class Objection(NamedTuple):
    """Why a hand-in does not replace the one that counts."""

    reason: str
    is_certain: bool = True


def are_same(one: Work, other: Work) -> bool:
    """Whether nothing tells two hand-ins apart. Earlier releases did not record what the platform said."""
    if one.content != other.content:
        return False
    return None in (one.platform, other.platform) or (one.attempt, one.time) == (other.attempt, other.time)


def number_of(work: Work, history: Sequence[Work]) -> int:
    """Return the number of a hand-in, from 1, or 0 if it is new."""
    return next((number for number, each in enumerate(history, 1) if are_same(each, work)), 0)


def as_known(work: Work, history: Sequence[Work]) -> Work:
    """Return a hand-in as the history has it. An earlier release may have been unable to read the time in its name."""
    timeless = replace(work, attempt=0, time="")
    is_known = work.part and any(each.part == work.part and are_same(each, timeless) for each in history)
    return timeless if is_known else work


def objection(new: Work, now: Work, history: Sequence[Work], places: Mapping[str, Work]) -> Objection | None:
    """Return why `new` does not replace `now`, or None if it does. `places` has the last hand-in from each source."""
    if are_same(new, now):
        return None
    if new.source in places and are_same(places[new.source], new):
        return Objection("is unchanged")
    if not new.digest or not now.digest:
        return None
    if new.content == now.content:  # so a second upload of the same files is not late
        return Objection("has the same files") if not _is_earlier(new, now) else None
    if lacks := _lacks(new, now):
        return lacks
    if new.attempt and any(are_same(new, each) or _is_earlier(new, each) for each in history):
        return Objection("is an earlier attempt")
    if new.source in places:
        return None
    is_known = number_of(new, history) > 0
    has_moved = any(_ending(source) == _ending(new.source) and are_same(new, each) for source, each in places.items())
    if is_known and (has_moved or (new.platform and not now.platform)):  # a platform knows nothing of mailed work
        return Objection("is unchanged")
    if is_known and _is_earlier(now, new):  # staff have chosen the earlier one
        return Objection("is unchanged")
    if is_known or _is_earlier(new, now):
        return Objection("is earlier work, to which the student may have gone back", is_certain=False)
    return None


def _lacks(new: Work, now: Work) -> Objection | None:
    if new.labs is None or now.labs == ():
        return None
    if not new.labs:
        return Objection("has nothing of this lab", is_certain=new.has_other_lab)
    missing = sorted(set(now.labs or ()) - set(new.labs))
    return Objection(f"lacks {missing[0]}", is_certain=False) if missing else None


def _is_earlier(one: Work, other: Work) -> bool:
    """Whether a platform has received `one` before `other`, from the same student or team."""
    is_regrouped = one.team != other.team and not (one.team_platform or other.team_platform)
    if not one.platform or one.platform != other.platform or (is_regrouped and one.by != other.by):
        return False
    return (one.attempt, one.time) < (other.attempt, other.time)


def _ending(source: str) -> tuple[str, ...]:
    """Return the part of a path that stays when staff move the folder of their course."""
    return PurePath(source).parts[-2:]
