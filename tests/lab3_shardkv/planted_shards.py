"""Replica groups with planted mistakes. Each class breaks one rule of the protocol for moving shards."""

from collections.abc import Iterator
from copy import copy
from typing import Final, Literal

import msgspec

from common.protocol import Config, Done, Shard, Value, shard_of
from lab3_shardkv.shardkv.core import Group, Handover, cut
from lab3_shardkv.shardkv.messages import (
    Awaited,
    Begin,
    Forget,
    NotYet,
    Op,
    Part,
    Settled,
    TooLong,
    Withdrawn,
    WrongGroup,
)


class ServesWhatIsLeaving(Group):
    """A group that serves a shard until it has handed over the data, although the shard already has a new owner."""

    def execute(self, op: Op) -> Value | Done | TooLong | WrongGroup:
        holding = self.holdings[shard_of(op.key, len(self.holdings))]
        if holding.state != "leaving":
            return super().execute(op)
        holding.state = "serving"
        reply = super().execute(op)
        holding.state = "leaving"
        return reply


class ServesWhatIsArriving(Group):
    """A group that serves a shard before all of its data has arrived."""

    def execute(self, op: Op) -> Value | Done | TooLong | WrongGroup:
        holding = self.holdings[shard_of(op.key, len(self.holdings))]
        if holding.state != "arriving":
            return super().execute(op)
        holding.state = "serving"
        reply = super().execute(op)
        holding.state = "arriving"
        return reply


class RemembersWhatItRefused(Group):
    """A group that adds a write to its duplicate table although it refused the write."""

    def execute(self, op: Op) -> Value | Done | TooLong | WrongGroup:
        reply = super().execute(op)
        if isinstance(reply, WrongGroup) and op.kind != "get":
            self.holdings[shard_of(op.key, len(self.holdings))].newest[op.client] = op.seq
        return reply


class FollowsWhileShardsArrive(Group):
    """A group that applies the next configuration although shards are still arriving."""

    def can_follow(self, config: Config) -> bool:
        return config.num == self.config.num + 1


class TakesBackWhatIsBegun(Group):
    """A group that takes a shard back although its handover has begun."""

    def can_follow(self, config: Config) -> bool:
        return config.num == self.config.num + 1 and all(holding.state != "arriving" for holding in self.holdings)


class FollowsOldConfigurations(Group):
    """A group that applies a configuration twice if it is in the log twice."""

    def can_follow(self, config: Config) -> bool:
        if config.num > self.config.num:
            return super().can_follow(config)
        return all(holding.state != "arriving" for holding in self.holdings)


class StartsEmpty(Group):
    """A group that serves every new shard at once, without waiting for the data of the previous owner."""

    def _set(self, shard: int, state: Literal["serving", "arriving", "leaving"]) -> None:
        super()._set(shard, "serving" if state == "arriving" else state)


class ServesAfterTheFirstPart(Group):
    """A group that serves a shard as soon as its first part has arrived."""

    def _take(self, part: Part) -> None:
        super()._take(part)
        if self.awaits(part.num, part.shard):
            self._set(part.shard, "serving")


class TakesPartsOfAnyMove(Group):
    """A group that accepts parts of any handover while a shard is arriving, even those of an earlier one."""

    def _take(self, part: Part) -> None:
        part.num = self.holdings[part.shard].since
        super()._take(part)

    def answer(self, gid: int, num: int, shard: int) -> NotYet | Awaited | Settled:
        return super().answer(gid, self.holdings[shard].since if num <= self.config.num else num, shard)


class TakesPartsThatAreLate(Group):
    """A group that overwrites newer values when a part of a shard arrives again."""

    def _take(self, part: Part) -> None:
        holding = self.holdings[part.shard]
        if (holding.state, holding.since) == ("serving", part.num):
            holding.state = "arriving"
            super()._take(part)
            holding.state = "serving"
        else:
            super()._take(part)


class LeavesTheDuplicateTableBehind(Group):
    """A group that sends the values of a shard without its duplicate table."""

    def parts(self, handover: Handover) -> Iterator[Part]:
        holding = copy(self.holdings[handover.shard])
        holding.newest = {}
        return cut(handover.num, handover.shard, holding)


class SaysTooEarlyThatItHasAll(Group):
    """A group that confirms a shard as soon as it has received some of the values."""

    def answer(self, gid: int, num: int, shard: int) -> NotYet | Awaited | Settled:
        answer = super().answer(gid, num, shard)
        return Settled() if isinstance(answer, Awaited) and self.holdings[shard].values else answer


class GivesWithoutBeginning(Group):
    """A group that sends a shard without writing Begin into its log first."""

    def handovers(self) -> list[Handover]:
        return [Handover(each.num, each.shard, each.to, True) for each in super().handovers()]

    def parts(self, handover: Handover) -> Iterator[Part]:
        return cut(handover.num, handover.shard, self.holdings[handover.shard])

    def _begin(self, entry: Begin) -> None:
        pass

    def _forget(self, entry: Forget) -> None:
        holding = self.holdings[entry.shard]
        holding.begun = holding.state == "leaving" and holding.since == entry.num
        super()._forget(entry)


class BelievesWhoWaits(Group):
    """A group that stops waiting for a shard because another group also waits for it.

    The shard may have to pass through both groups.
    """

    def waits_in_vain(self, other: Shard) -> bool:
        return super().waits_in_vain(msgspec.structs.replace(other, state="gone"))


class GivesUpWhatIsComing(Group):
    """A group that stops waiting for a shard although another group is about to send it."""

    def waits_in_vain(self, other: Shard) -> bool:
        return other.state != "arriving" and other.since == self.config.num and other.shard in self.arriving()


class DoesNotSeek(Group):
    """A group that never finds out that a shard will not arrive."""

    def waits_in_vain(self, other: Shard) -> bool:
        return False


class WaitsForWhatDoesNotCome(Group):
    """A group that continues to wait for a shard after Withdrawn is in its log."""

    def _wait_no_longer(self, entry: Withdrawn) -> None:
        pass


class DeletesNothing(Group):
    """A group that keeps the data of shards after it has handed them over."""

    def _forget(self, entry: Forget) -> None:
        pass


class TakesItsNumberForItself(Group):
    """A group that recognises itself only by its number. So it mistakes a new group with the same number for itself."""

    def _is_ours(self, config: Config, shard: int) -> bool:
        return config.shards[shard] == self.gid


ALL: Final = (
    *(ServesWhatIsLeaving, ServesWhatIsArriving, RemembersWhatItRefused, FollowsWhileShardsArrive),
    *(TakesBackWhatIsBegun, FollowsOldConfigurations, StartsEmpty, ServesAfterTheFirstPart, TakesPartsOfAnyMove),
    *(TakesPartsThatAreLate, LeavesTheDuplicateTableBehind, SaysTooEarlyThatItHasAll, GivesWithoutBeginning),
    *(BelievesWhoWaits, GivesUpWhatIsComing, DoesNotSeek, WaitsForWhatDoesNotCome),
    *(DeletesNothing, TakesItsNumberForItself),
)
