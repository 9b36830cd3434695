"""The state table of lab 3: shards by the servers of each group, with their configurations."""

from collections.abc import Iterable
from typing import Any, Final

from common.protocol import NOBODY, GetShards
from common.wire import Request
from labs.testing import Cell, SeenCall, StateTable, records_in

WORDS: Final = {"serving": "on", "arriving": "in", "leaving": "out", "gone": "-"}


class Shards(StateTable):
    """The newest configuration that each server has seen, and the states of its shards if it reports them."""

    title = "Shards"
    legend = (
        "seen: the newest configuration in the server's messages. Under each shard: its owner in that one,"
        " or what the server reports (on: serving, in: arriving, out: leaving, -: gone)."
    )
    facts = ("seen", "applied")

    def __init__(self) -> None:
        super().__init__()
        self._seen: dict[str, int] = {}
        self._gids: dict[str, int] = {}

    def questions(self, server: str) -> Iterable[Request[Any]]:
        return [GetShards()] if self.roles[server] == "shardkv" else []  # a Query would add to the masters' log

    def forget(self, server: str) -> None:
        super().forget(server)
        self._seen.pop(server, None)

    def sent(self, call: SeenCall) -> None:
        self._search(call.src, call.request)

    def answered(self, call: SeenCall) -> None:
        match call.method, call.reply:
            case "GetShards", {"num": int(number), "shards": list(shards)}:
                self._reported(call.dst, number, shards)
            case _:
                self._search(call.dst, [call.request, call.reply])

    def returned(self, call: SeenCall) -> None:
        self._search(call.src, call.reply)

    def _reported(self, server: str, number: int, shards: list[Any]) -> None:
        self.put(server, "applied", Cell(str(number), number))
        for each in shards:
            match each:
                case {"shard": int(shard), "state": str(state), "keys": int(keys)} if state in WORDS:
                    cell = Cell(
                        WORDS[state],
                        None if state == "gone" else self._gids.get(server),
                        "strong" if state == "serving" else "faint" if state == "gone" else "",
                        f"{state}, {keys} keys",
                    )
                    self.put(server, shard, cell)

    def _search(self, server: str, message: Any) -> None:
        for record in records_in(message) if server in self.roles else ():
            match record:
                case {"num": int(number), "shards": [int(), *_] as owners, "groups": groups}:
                    if number > self._seen.get(server, 0):
                        self._note_groups(groups)
                        self._sees(server, number, owners)

    def _note_groups(self, groups: Any) -> None:
        for gid, names in groups.items() if isinstance(groups, dict) else ():
            if str(gid).isdecimal() and isinstance(names, list):
                self._gids |= dict.fromkeys(map(str, names), int(gid))

    def _sees(self, server: str, number: int, owners: list[Any]) -> None:
        self._seen[server] = number
        self.label(server, f"configuration {number}")
        if self.roles[server] == "clerk":
            return
        self.put(server, "seen", Cell(str(number), number))
        if number <= self.number(server, "applied"):
            return
        self.put(server, "applied", None)  # its last report is about to become false
        for shard, gid in enumerate(owners):
            if isinstance(gid, int):
                is_foreign = self.roles[server] == "shardkv" and gid != self._gids.get(server)
                detail = f"configuration {number} gives it to {'nobody' if gid == NOBODY else f'group {gid}'}"
                self.put(server, shard, Cell(str(gid), gid or None, "faint" if is_foreign else "", detail))


TABLE: Final = Shards
