"""Which hand-in counts. This module has no clock and no IO.

A hand-in is identified by its files, and by the attempt number and time that the platform gave it. Invariants:

* A hand-in that is known already replaces nothing, unless the student has put it back in place of other work.
* A hand-in never replaces a later one. Nor does it replace one that contains a graded lab that it lacks itself.
* Old files may turn up again because staff repeat a download, or because the student has gone back to them. If we
  cannot tell which, nothing changes, and staff are asked.
"""

from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import Final, NamedTuple

from msgspec.structs import replace

from labs.grade.ledger.facts import Work


class Objection(NamedTuple):
    """Why a hand-in does not replace the one that counts."""

    reason: str
    is_certain: bool = True
    """If this is False, staff are asked whether the hand-in should count after all."""


SAME_FILES: Final = Objection("has the same files")


def are_same(one: Work, other: Work) -> bool:
    """Whether nothing tells two hand-ins apart."""
    if one.content != other.content:
        return False
    if one.unknown_origin or other.unknown_origin:
        return True
    return (one.attempt, one.time) == (other.attempt, other.time)


def number_of(work: Work, history: Sequence[Work]) -> int:
    """Return the number of a hand-in, from 1, or 0 if it is new."""
    for number, known in enumerate(history, 1):
        if are_same(known, work):
            return number
    return 0


def as_known(work: Work, history: Sequence[Work]) -> Work:
    """Return `work` without its time and attempt number if the history has it in that form, and otherwise unchanged.

    A hand-in must not look new only because the time in its name could not be read when it was first found.
    """
    timeless = replace(work, attempt=0, time="")
    is_known = work.part and any(each.part == work.part and are_same(each, timeless) for each in history)
    return timeless if is_known else work


def objection(new: Work, current: Work, history: Sequence[Work], places: Mapping[str, Work]) -> Objection | None:
    """Return why `new` does not replace `current`, or None if it does.

    `history` has all hand-ins of the student. `places` has the last one from each source (a folder or an archive).
    """
    if are_same(new, current):
        return None
    if new.source in places and are_same(places[new.source], new):
        return Objection("is unchanged")
    if not new.digest or not current.digest:
        return None
    if new.content == current.content:  # the earlier upload counts, so that a second one cannot make the work late
        return None if _is_earlier(new, current) else SAME_FILES
    if lacks := _lacks(new, current):
        return lacks
    if new.attempt and any(are_same(new, each) or _is_earlier(new, each) for each in history):
        return Objection("is older")
    if new.source in places:
        return None
    is_known = number_of(new, history) > 0
    has_moved = any(_ending(source) == _ending(new.source) and are_same(new, each) for source, each in places.items())
    is_download_after_mail = new.platform and not current.platform  # a platform knows nothing of mailed work
    if is_known and (has_moved or is_download_after_mail):
        return Objection("is unchanged")
    if is_known and _is_earlier(current, new):  # staff have chosen the earlier one
        return Objection("is unchanged")
    if is_known or _is_earlier(new, current):
        return Objection("is earlier work, to which the student may have gone back", is_certain=False)
    return None


def newest(attempts: Sequence[Work]) -> Work:
    """Return the attempt that would count if each had been graded in its turn."""
    counting = attempts[0]
    for attempt in attempts[1:]:
        would_lose_files = counting.digest and not attempt.digest
        if not objection(attempt, counting, [counting], {}) and not would_lose_files:
            counting = attempt
    return counting


def upload_order(work: Work) -> tuple[str, bool, int]:
    """Return a key by which the earliest upload to one platform comes first. A punctual one beats a late one."""
    return work.time, work.late, work.attempt


def _lacks(new: Work, current: Work) -> Objection | None:
    """Object if `new` lacks a graded lab that `current` has or may have."""
    if new.labs is None or current.labs == ():
        return None
    if not new.labs:
        return Objection("has nothing of this lab", is_certain=new.has_other_lab)
    missing = sorted(set(current.labs or ()) - set(new.labs))
    return Objection(f"lacks {missing[0]}", is_certain=False) if missing else None


def _is_earlier(one: Work, other: Work) -> bool:
    """Whether a platform has received `one` before `other`, from the same student or team."""
    if not one.platform or one.platform != other.platform:
        return False
    class_list_has_changed_team = one.team != other.team and not (one.team_platform or other.team_platform)
    if class_list_has_changed_team and one.by != other.by:
        return False
    return (one.attempt, one.time) < (other.attempt, other.time)


def _ending(source: str) -> tuple[str, ...]:
    """Return the part of a path that stays when staff move the folder of their course."""
    return PurePath(source).parts[-2:]
