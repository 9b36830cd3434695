"""The shards of one group, and how they move. This is lab 3 in its simplest form, and knows nothing of locks."""

from typing import Literal

from msgspec import Struct, field

from common.protocol import NOBODY, Config, Done, Shard, Shards, shard_of
from transactions.messages import Give, Given, Refused, Result


class Holding(Struct):
    """What a group has of one shard."""

    state: Literal["serving", "arriving", "leaving", "gone"] = "gone"
    since: int = 0
    values: dict[str, str] = field(default_factory=dict)
    executed: dict[int, tuple[int, Result]] = field(default_factory=dict)
    """For each client, the number and result of its last operation whose smallest key is in this shard."""


class Store(Struct):
    """A group's configuration and shards."""

    gid: int
    config: Config = field(default_factory=lambda: Config(0, [], {}))
    holdings: list[Holding] = field(default_factory=list)

    def owner(self, key: str) -> int:
        """Return the group of a key in the current configuration."""
        return self.config.shards[shard_of(key, len(self.holdings))] if self.holdings else NOBODY

    def holding(self, key: str) -> Holding:
        """Return the shard of a key."""
        return self.holdings[shard_of(key, len(self.holdings))] if self.holdings else Holding()

    def read(self, keys: list[str]) -> dict[str, str]:
        """Return the values of these keys."""
        return {key: self.holding(key).values.get(key, "") for key in keys}

    def write(self, keys: list[str], writes: dict[str, str]) -> None:
        """Carry out those of the writes that go to these keys."""
        for key in keys:
            if key in writes:
                self.holding(key).values[key] = writes[key]

    def is_settled(self) -> bool:
        """Whether no shard is on its way to or from this group."""
        return all(each.state in ("serving", "gone") for each in self.holdings)

    def adopt(self, config: Config) -> None:
        """Go on to the next configuration. If it has no groups, the shards stay where they are."""
        if config.num != self.config.num + 1 or not self.is_settled():
            return
        if not config.groups:
            config = Config(config.num, self.config.shards, self.config.groups)
        self.holdings = self.holdings or [Holding() for _ in config.shards]
        for holding, owner in zip(self.holdings, config.shards, strict=True):
            if owner == self.gid and holding.state == "gone":
                holding.state, holding.since = "arriving" if self.config.groups else "serving", config.num
            elif owner != self.gid and holding.state == "serving":
                holding.state, holding.since = "leaving", config.num
        self.config = config

    def take(self, give: Give) -> Done | Refused:
        """Install a shard, unless it comes too early or has come before."""
        if give.num > self.config.num:
            return Refused()
        if give.num == self.config.num and self.holdings[give.shard].state == "arriving":
            self.holdings[give.shard] = Holding("serving", give.num, dict(give.values), dict(give.executed))
        return Done()

    def delete(self, given: Given) -> None:
        """Delete a shard that has moved."""
        if given.num == self.config.num:
            self.holdings[given.shard] = Holding("gone", given.num)

    def report(self) -> Shards:
        """Answer `GetShards`."""
        shards = [Shard(shard, each.state, each.since, len(each.values)) for shard, each in enumerate(self.holdings)]
        return Shards(self.config.num, shards)
