"""The state table of lab 3: shards by the servers of each group, with their configurations."""

from collections.abc import Collection, Iterable
from typing import Any, Final

from common.protocol import NOBODY, GetShards
from common.wire import Request
from labs.testing import Cell, SeenCall, StateTable, records_in

WORDS: Final = {"serving": "on", "arriving": "in", "leaving": "out", "gone": "-"}


class Shards(StateTable):
    """The newest configuration that each server has seen, and the states of its shards if it reports them."""

    title = "Shards"
    facts = ("seen", "applied")
    numbered_by = "shard"

    def __init__(self) -> None:
        super().__init__()
        self._seen: dict[str, int] = {}
        self._gids: dict[str, int] = {}
        self._has_reports = False

    def questions(self, server: str) -> Iterable[Request[Any]]:
        return [GetShards()] if self.roles[server] == "shardkv" else []  # a Query would add to the masters' log

    def row_group(self, server: str) -> str:
        """Return the group of a key/value server. The tests call the servers of group 100 kv-100-0, and so on."""
        return server.rpartition("-")[0] if self.roles.get(server) == "shardkv" else ""

    def shows_row(self, server: str, story: Collection[str]) -> bool:
        """Also show each group that has the failure's shard."""
        shard, group = self.failure_subject.shard, self.row_group(server)
        if shard is not None and group:
            cells = (self.row(name).get(shard) for name in self.roles if self.row_group(name) == group)
            if any(cell and cell.mark != "faint" for cell in cells):
                return True
        return super().shows_row(server, story)

    def legend_for(self, shown: Collection[tuple[str | int, Cell]]) -> str:
        texts = {cell.text for column, cell in shown if isinstance(column, int)}
        states = ", ".join(
            f"{word}{'*' if state == 'serving' else ''}: {state}" for state, word in WORDS.items() if word in texts
        )
        parts = [f"{states}."] if states else []
        if texts - set(WORDS.values()):
            parts.append("Numbers: owners in the configuration seen.")
        return " ".join(parts)

    def why_incomplete(self) -> str:
        servers = [name for name, role in self.roles.items() if role == "shardkv"]
        is_known = self._has_reports or any(name in self._seen for name in servers)
        return "Answer GetShards to see your groups here." if servers and not is_known else ""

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
        self._has_reports = True
        self.put(server, "applied", Cell(str(number), number))
        if number >= self.number(server, "seen"):
            self.put(server, "seen", None)  # it adds nothing, and would keep equal servers in separate rows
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
        self.label(server, f"has seen configuration {number}")
        if self.roles[server] == "clerk" or number <= self.number(server, "applied"):
            return
        self.put(server, "seen", Cell(str(number), number))
        self.put(server, "applied", None)  # its last report is about to become false
        for shard, gid in enumerate(owners):
            if isinstance(gid, int):
                is_foreign = self.roles[server] == "shardkv" and gid != self._gids.get(server)
                detail = f"configuration {number} gives it to {'nobody' if gid == NOBODY else f'group {gid}'}"
                self.put(server, shard, Cell(str(gid), gid or None, "faint" if is_foreign else "", detail))


TABLE: Final = Shards
