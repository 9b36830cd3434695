"""The situations of lab 3.

The designs differ as follows:

* `plain_lab3` has no leader. The new group fetches a shard, and applies no configuration while one is arriving.
* `lab3_unseen` has no leader either, and also waits. But the old group sends the shard.
* `lab3_conversations` and `lab3_pulled_shards` have a leader, fetch their shards in parts, and apply each configuration
  at once. In the second, the other servers work on moves only now and then.
"""

from textwrap import dedent

from labs.testing import Edit
from tests.solutions.removals.situation import Removal, Situation

PLAIN = "plain_lab3"
PUSHED = "lab3_unseen"
TALKING = "lab3_conversations"
PULLED = "lab3_pulled_shards"

BALANCE = "shardmaster/balance.py"
MASTER = "shardmaster/server.py"
MASTER_CLERK = "shardmaster/clerk.py"
MASTER_CORE = "shardmaster/core.py"
MASTER_MACHINE = "shardmaster/machine.py"
CALLS = "calls.py"
CLERK = "shardkv/clerk.py"
CORE = "shardkv/core.py"
MACHINE = "shardkv/machine.py"
MESSAGES = "shardkv/messages.py"
MOVER = "shardkv/mover.py"
SERVER = "shardkv/server.py"


def removal(design, test, *edits):
    """Return a removal that this test notices. The test is one of `shardmaster` if the edits are only there."""
    suite = "shardmaster" if all(edit.file.startswith("shardmaster") for edit in edits) else "shardkv"
    return Removal(design, edits, f"{suite}::{test}")


def change(file, line, old, new):
    """Return an edit that replaces a part of a line."""
    assert old in line, line
    return Edit(file, line, line.replace(old, new))


def before(file, line, new):
    """Return an edit that puts some lines before a line."""
    return Edit(file, line, f"{dedent(new).strip()}\n{line}")


def after(file, line, new):
    """Return an edit that puts some lines after a line."""
    return Edit(file, line, f"{line}\n{dedent(new).strip()}")


# --- stage 2 ---------------------------------------------------------------------------------------------------------

PLAIN_NEW = "new = [gid if gid in gids else NOBODY for gid in shards]"
PUSHED_RANKING = "ranking = sorted(gids, key=lambda gid: (-shards.count(gid), gid))"
PULLED_ORDER = "order = sorted(groups, key=lambda gid: (-has[gid], gid))"
TALKING_ORDER = "most_first = sorted(gids, key=lambda gid: (-had[gid], gid))"

BALANCING = [
    Situation(
        2,
        "a third joins, three shards move",
        "divides all shards anew",
        removal(PLAIN, "test_fewest_moves", Edit(MASTER_CORE, PLAIN_NEW, "new = [NOBODY] * len(shards)")),
        removal(TALKING, "test_fewest_moves", Edit(BALANCE, "stays = room.get(gid, 0) > 0", "stays = False")),
    ),
    Situation(
        2,
        "Moves may have made the old shares uneven",
        "moves only the shards of the group that joins or leaves",
        removal(
            PLAIN,
            "test_fewest_moves_after_moves",
            Edit(
                MASTER_CORE,
                "groups[op.gid] = op.servers\nshards = rebalance(shards, sorted(groups))",
                """
                    groups[op.gid] = op.servers
                    while shards.count(op.gid) < len(shards) // len(groups):
                        richest = max(sorted(set(shards) - {op.gid}), key=shards.count)
                        shards[shards.index(richest)] = op.gid
                    """,
            ),
        ),
        removal(
            PUSHED,
            "test_fewest_moves_after_moves",
            Edit(
                MASTER,
                "del groups[op.gid]\nshards = balance(shards, groups)",
                """
                    del groups[op.gid]
                    while op.gid in shards:
                        shards[shards.index(op.gid)] = min(sorted(groups), key=shards.count, default=NOBODY)
                    """,
            ),
        ),
    ),
    Situation(
        2,
        "more groups than shards",
        "only the groups with the lowest numbers get a shard",
        removal(PLAIN, "test_more_groups_than_shards", before(MASTER_CORE, PLAIN_NEW, "gids = gids[: len(shards)]")),
        removal(
            PULLED,
            "test_more_groups_than_shards",
            change(BALANCE, PULLED_ORDER, "(groups,", "(sorted(groups)[: len(shards)],"),
        ),
    ),
    Situation(
        2,
        "the fewest moves in every case",
        "the larger shares go to the lowest numbers",
        removal(PUSHED, "test_fewest_moves", Edit(MASTER, PUSHED_RANKING, "ranking = sorted(gids)")),
        removal(TALKING, "test_fewest_moves", Edit(BALANCE, TALKING_ORDER, "most_first = sorted(gids)")),
    ),
    Situation(
        2,
        "the same result on every master",
        "has no rule for ties",
        Removal(
            TALKING,
            (change(BALANCE, TALKING_ORDER, "(-had[gid], gid)", "-had[gid]"),),
            still_correct="Ties then follow the order of the Joins, which a dictionary and its snapshot keep.",
        ),
        removal(
            PUSHED,
            "test_masters_break_ties_alike",
            change(MASTER, PUSHED_RANKING, "gid), gid)", "gid), balance.random())"),
            before(MASTER, "self.history = History(shards)", "balance.random = host.random.random"),
        ),
    ),
]

# --- stage 3 ---------------------------------------------------------------------------------------------------------

PLAIN_SUBMIT = "return await self.rsm.submit(op)"
PLAIN_IS_NEW = "if op.seq > self.executed.get(op.client, 0):"
PUSHED_IS_NEW = "if op.number > self.executed.get(op.client, 0):"
TALKING_IS_NEW = "if op.seq > self.newest.get(op.client, 0):"
RANDOM_ID = "self.client = host.random.getrandbits(62)"
ID_FROM_NAME = "self.client = int.from_bytes(host.name.encode()[-7:])"

RETRIES_AT_MASTERS = [
    Situation(
        3,
        "a master that has not yet heard of group 7's Join",
        "answers the Leave of an unknown group without the log",
        removal(
            PLAIN,
            "test_two_masters_propose_one_move",
            before(
                MASTER,
                PLAIN_SUBMIT,
                """
                    if op.kind == "leave" and op.gid not in self.state.configs[-1].groups:
                        return self.state.configs[-1]
                    """,
            ),
        ),
        removal(
            PULLED,
            "test_two_masters_propose_one_move",
            before(
                MASTER,
                "leader = self.rsm.leader",
                """
                    newest = self.configs.configs[-1]
                    if isinstance(request.op, RemoveGroup) and request.op.gid not in newest.groups:
                        return newest
                    """,
            ),
            Edit(MASTER, "", "from lab3_shardkv.shardmaster.messages import RemoveGroup"),
        ),
    ),
    Situation(
        3,
        "the first master gets back to the old request",
        "looks for a duplicate Leave only when it arrives",
        removal(
            PLAIN,
            "test_two_masters_propose_one_move",
            Edit(
                MASTER_CORE,
                f"{PLAIN_IS_NEW}\n    self.executed[op.client] = op.seq",
                """
                    if op.kind == "leave" or op.seq > self.executed.get(op.client, 0):
                        self.executed[op.client] = max(op.seq, self.executed.get(op.client, 0))
                    """,
            ),
            before(
                MASTER,
                PLAIN_SUBMIT,
                """
                    if op.kind == "leave" and op.seq <= self.state.executed.get(op.client, 0):
                        return self.state.configs[-1]
                    """,
            ),
        ),
        removal(
            TALKING,
            "test_two_masters_propose_one_move",
            Edit(
                MASTER_MACHINE,
                f"{TALKING_IS_NEW}\n    self.newest[op.client] = op.seq",
                """
                    if isinstance(op.action, RemoveGroup) or op.seq > self.newest.get(op.client, 0):
                        self.newest[op.client] = max(op.seq, self.newest.get(op.client, 0))
                    """,
            ),
            before(
                MASTER,
                "leader = self.rsm.leader",
                """
                    op = request.op
                    if isinstance(op.action, RemoveGroup) and op.seq <= self.configs.newest.get(op.client, 0):
                        return self.configs.find(-1)
                    """,
            ),
            Edit(MASTER, "", "from lab3_shardkv.shardmaster.messages import RemoveGroup"),
        ),
    ),
    Situation(
        3,
        "if the Leave had changed nothing",
        "does not record the Leave of an unknown group",
        removal(
            PUSHED,
            "test_late_retries_of_join_and_leave",
            before(
                MASTER,
                PUSHED_IS_NEW,
                """
                    if op.kind == "leave" and op.gid not in self.configs[-1].groups:
                        return Done()
                    """,
            ),
        ),
        removal(
            PULLED,
            "test_late_retries_of_join_and_leave",
            before(
                MASTER_MACHINE,
                PLAIN_IS_NEW,
                """
                    if isinstance(op, RemoveGroup) and op.gid not in self.configs[NEWEST].groups:
                        return self.configs[NEWEST]
                    """,
            ),
        ),
    ),
    Situation(
        3,
        "even if its clerk has restarted",
        "knows a clerk by its name",
        removal(PLAIN, "test_clerk_restarts", Edit(MASTER_CLERK, RANDOM_ID, ID_FROM_NAME)),
        removal(TALKING, "test_clerk_restarts", Edit(MASTER_CLERK, RANDOM_ID, ID_FROM_NAME)),
    ),
]

# --- stage 5 ---------------------------------------------------------------------------------------------------------

PLAIN_REFUSES = 'if self._state(shard) != "serving":\n    return WrongGroup()'
PUSHED_EXECUTES = "return WrongGroup() if store is None else store.apply(op)"
GID = "self.gid = gid"
PLAIN_LOOKS = "self._config = await self._masters.try_query() or self._config"
PUSHED_LOOKS = "self.config = await self.masters.try_query() or self.config"

ONE_GROUP = [
    Situation(
        5,
        "All three must agree on whether the group executes it",
        "each server applies the first configuration outside the log",
        removal(
            PLAIN,
            "test_nobody_serves_at_first",
            Edit(
                SERVER,
                "await self.rsm.submit(Configure(config))",
                "self.group.apply(Configure(config)) if num == 1 else await self.rsm.submit(Configure(config))",
            ),
        ),
        removal(
            TALKING,
            "test_nobody_serves_at_first",
            Edit(
                SERVER,
                "await self._decide(Configure(config))",
                "self.apply(Configure(config)) if num == 1 else await self._decide(Configure(config))",
            ),
        ),
    ),
    Situation(
        5,
        "now or when the clerk tries again",
        "remembers the refusal of a request",
        removal(
            PLAIN,
            "test_nobody_serves_at_first",
            after(CORE, GID, "self.refused = {}"),
            Edit(
                CORE,
                PLAIN_REFUSES,
                """
                    if self._state(shard) != "serving" or self.refused.get(op.client) == op.seq:
                        self.refused[op.client] = op.seq
                        return WrongGroup()
                    """,
            ),
        ),
        removal(
            PULLED,
            "test_nobody_serves_at_first",
            after(MACHINE, GID, "self.refused = {}"),
            before(
                MACHINE,
                PUSHED_EXECUTES,
                """
                    if store is None or self.refused.get(op.client) == op.seq:
                        self.refused[op.client] = op.seq
                        return WrongGroup()
                    """,
            ),
        ),
    ),
    Situation(
        5,
        "Perhaps the group has left and was switched off",
        "a clerk asks the masters only after a refusal",
        removal(
            PLAIN,
            "test_clerk_retries_without_masters",
            Edit(CLERK, PLAIN_LOOKS, f"if reply or gid == NOBODY:\n    {PLAIN_LOOKS}"),
        ),
        removal(
            PULLED,
            "test_clerk_retries_without_masters",
            Edit(
                CLERK,
                "await self._look_for_newer_config()",
                "if reply or not self._config.groups:\n    await self._look_for_newer_config()",
            ),
        ),
    ),
    Situation(
        5,
        "now it reaches the group again, but no master",
        "a clerk waits for the masters",
        removal(PUSHED, "test_clerk_retries_without_masters", change(CLERK, PUSHED_LOOKS, "try_query", "query")),
        removal(
            TALKING,
            "test_clerk_retries_without_masters",
            Edit(CLERK, "config = await self.masters.look()", "config = await self.masters.query()"),
        ),
    ),
]

# --- stage 6 ---------------------------------------------------------------------------------------------------------

PLAIN_FINDS_COPY = "_, data = self.group.leaving.get((request.num, request.shard), ([], NotYet()))"
PLAIN_FETCHES = "data = await ask_in_turn(self.host, servers, Fetch(num, shard))"
PLAIN_INSTALLS = "await self.rsm.submit(Install(num, shard, data))"
PLAIN_CONFIRMS = "waits = num < request.num or (num == request.num and request.shard in self.group.arriving)"
PUSHED_IS_EARLY = "if request.num > self.group.config.num:\n    return False"
PUSHED_DELIVERS = "if await self.dialer.once(servers, Deliver(shard, num, store)):"
PUSHED_EXPECTS = "return num == self.config.num and shard in self.arriving"
TALKING_ASKS = "answer = await self.host.call(self.host.random.choice(servers), request, timeout=ANSWER_TIMEOUT)"
HOST = "self.host = host"

PLAIN_TAKES_ALONE = change(SERVER, PLAIN_INSTALLS, "await self.rsm.submit", "self.group.apply")
PLAIN_SENDS_ITS_OWN = after(SERVER, PLAIN_FINDS_COPY, "data = self.group.data.get(request.shard, data)")
TALKING_SENDS_ITS_OWN = before(
    MACHINE,
    "if request.num <= self.config.num:",
    """
    if request.num == self.config.num + 1 and self._state(request.shard) == "serving":
        part = self.places[request.shard].copies[-1].part(request.shard, request.first)
        return msgspec.structs.replace(part, num=request.num)
    """,
)

MOVING = [
    Situation(
        6,
        "while clerks append to it",
        "looks for the shard only when a write arrives",
        removal(
            PLAIN,
            "test_cut_off_server_of_the_old_group",
            before(
                SERVER,
                "return await self.rsm.submit(request.op)",
                """
                    if self.group._state(shard_of(request.op.key, len(self.group.config.shards) or 1)) != "serving":
                        return NotYet()
                    """,
            ),
            Edit(SERVER, "", "from common.protocol import shard_of"),
            change(MESSAGES, "class Execute(Request[Value | WrongGroup]):", "]", " | NotYet]"),
            Edit(
                CORE,
                PLAIN_REFUSES,
                """
                    if self._state(shard) != "serving":
                        return WrongGroup() if op.kind == "get" else Value("")  # it goes to a copy that nobody reads
                    """,
            ),
        ),
        removal(
            TALKING,
            "test_cut_off_server_of_the_old_group",
            before(
                MACHINE,
                "return WrongGroup() if copy is None else copy.execute(op)",
                """
                    if copy is None and op.kind != "get":
                        return Done()  # it goes to a copy that nobody reads
                    """,
            ),
        ),
    ),
    Situation(
        6,
        "Either group may hear of this first",
        "expects the other group to know the configuration",
        removal(
            PUSHED,
            "test_whoever_misses_a_step",
            Edit(SERVER, PUSHED_IS_EARLY, ""),
        ),
        removal(PLAIN, "test_whoever_misses_a_step", PLAIN_SENDS_ITS_OWN),
    ),
    Situation(
        6,
        "has missed the last writes",
        "a server hands over what it has",
        removal(PLAIN, "test_lagging_server_hands_nothing_over", PLAIN_SENDS_ITS_OWN),
        removal(TALKING, "test_lagging_server_hands_nothing_over", TALKING_SENDS_ITS_OWN),
    ),
    Situation(
        6,
        "still answers whoever calls it",
        "asks another server only after a failed call",
        removal(
            PLAIN,
            "test_lagging_server_hands_nothing_over",
            Edit(
                CALLS,
                "if not isinstance(reply, NotYet):\n    return reply",
                "return None if isinstance(reply, NotYet) else reply",
            ),
        ),
        removal(
            TALKING,
            "test_lagging_server_hands_nothing_over",
            after(SERVER, HOST, "self.turn = 0"),
            change(SERVER, TALKING_ASKS, "self.host.random.choice(servers)", "servers[self.turn % len(servers)]"),
            Edit(SERVER, "except CallFailed:", "except CallFailed:\n    self.turn += 1"),
        ),
    ),
    Situation(
        6,
        "one server of each group dies at the worst moment",
        "one server of the old group does its part of a move",
        removal(
            PUSHED,
            "test_giver_without_one",
            after(SERVER, HOST, "self.is_sender = host.name == servers[-1]"),
            before(SERVER, "while store := self.group.outbox.get((shard, num)):", "if not self.is_sender:\n    return"),
        ),
        removal(
            PULLED,
            "test_giver_without_one",
            Edit(MOVER, "server = self._host.random.choice(servers)", "server = servers[-1]"),
        ),
    ),
    Situation(
        6,
        "one server of each group dies at the worst moment",
        "one server of the new group does its part of a move",
        removal(
            PLAIN,
            "test_receiver_without_one",
            after(SERVER, HOST, "self.is_receiver = host.name == servers[-1]"),
            Edit(SERVER, PLAIN_FETCHES, PLAIN_FETCHES.replace("await", "self.is_receiver and await")),
        ),
        removal(PUSHED, "test_receiver_without_one", change(SERVER, PUSHED_DELIVERS, "(servers,", "(servers[-1:],")),
    ),
    Situation(
        6,
        "It may also hang",
        "a call to another group has no timeout",
        removal(
            PUSHED,
            "test_whoever_misses_a_step",
            after(SERVER, "self.dialer = Dialer(host)", 'self.dialer.timeout = float("inf")'),
            after(MASTER_CLERK, "self.first: dict[tuple[str, ...], int] = {}", "self.timeout = TIMEOUT"),
            change(MASTER_CLERK, "reply = await self.host.call(server, request, TIMEOUT)", "TIMEOUT", "self.timeout"),
        ),
        removal(
            TALKING,
            "test_whoever_misses_a_step",
            Edit(SERVER, "ANSWER_TIMEOUT: Final = 1.0", 'ANSWER_TIMEOUT: Final = float("inf")'),
        ),
    ),
    Situation(
        6,
        "Any message may be lost",
        "a lost request ends a move",
        removal(
            PUSHED,
            "test_retry_where_the_shard_has_moved",
            Edit(
                SERVER,
                "else:\n    await self.host.sleep(PAUSE)",
                "elif self.dialer.has_failed:\n    return\nelse:\n    await self.host.sleep(PAUSE)",
            ),
            before(MASTER_CLERK, "first = self.first.get(tuple(servers), 0)", "self.has_failed = True"),
            before(MASTER_CLERK, "if reply is not False:", "self.has_failed = False"),
        ),
        removal(
            PULLED,
            "test_retry_where_the_shard_has_moved",
            Edit(MOVER, "self._busy.discard(servers)", "    self._busy.discard(servers)\npass"),
        ),
    ),
    Situation(
        6,
        "Any message may be lost",
        "expects the reply in a move to arrive",
        removal(
            PLAIN,
            "test_whoever_misses_a_step",
            change(SERVER, PLAIN_FINDS_COPY, ".get(", ".pop("),
        ),
        removal(
            PUSHED,
            "test_whoever_misses_a_step",
            change(SERVER, PUSHED_EXPECTS, " and shard in self.arriving", ""),
            Edit(SERVER, "self.arriving.remove(op.shard)", "self.arriving.discard(op.shard)"),
        ),
    ),
    Situation(
        6,
        "Any message may be lost",
        "the duplicate table stays behind",
        removal(
            PUSHED,
            "test_retry_where_the_shard_has_moved",
            Edit(SERVER, "self.serving[op.shard] = op.store", "self.serving[op.shard] = Store(op.store.values, {})"),
        ),
        removal(TALKING, "test_retry_where_the_shard_has_moved", Edit(MACHINE, "copy.newest.update(op.newest)", "")),
    ),
    Situation(
        6,
        "at the same position in their log",
        "each server takes the data outside the log",
        removal(
            PLAIN,
            "test_whoever_misses_a_step",
            PLAIN_TAKES_ALONE,
            Edit(SERVER, "self._start(self._delete, num, shard, servers)", "pass  # deletion comes in stage 9"),
        ),
        removal(
            TALKING,
            "test_whoever_misses_a_step",
            Edit(
                SERVER,
                "await self._decide(answer)",
                "if not isinstance(answer, Delete):  # deletion comes in stage 9\n    self.apply(answer)",
            ),
        ),
    ),
]

# --- stage 7 ---------------------------------------------------------------------------------------------------------

PLAIN_TAKES = "case Install() if entry.num == self.config.num and entry.shard in self.arriving:"
PLAIN_STORES = "self.data[entry.shard] = entry.data"
PUSHED_STORES = "self.serving[op.shard] = op.store"
PLAIN_SETS_ASIDE = "self.leaving[config.num, shard] = config.groups[gid], self.data.pop(shard)"

RETURNING = [
    Situation(
        7,
        "Group 100 may still hold its first copy",
        "serves the copy that it still has",
        removal(
            PLAIN,
            "test_shard_returns_at_once",
            before(
                CORE,
                "elif gid == self.gid and old:",
                """
                    elif gid == self.gid and (kept := [move for move in self.leaving if move[1] == shard]):
                        self.data[shard] = self.leaving[kept[-1]][1]
                    """,
            ),
        ),
        removal(
            PUSHED,
            "test_shard_returns_at_once",
            after(
                SERVER,
                "store = self.serving.pop(shard, None) or self.parked.pop(shard, None)",
                """
                    if owner == self.gid and store is None:
                        store = next((kept for (number, _), kept in self.outbox.items() if number == shard), None)
                    """,
            ),
        ),
    ),
    Situation(
        7,
        "a late message of the first move",
        "names a move by its shard alone",
        removal(PUSHED, "test_late_data_of_a_shard", change(SERVER, PUSHED_EXPECTS, "num == self.config.num and ", "")),
        removal(PLAIN, "test_late_data_of_a_shard", change(CORE, PLAIN_TAKES, "entry.num == self.config.num and ", "")),
    ),
    Situation(
        7,
        "no retry of it",
        "uses its old duplicate table again",
        removal(
            PLAIN,
            "test_clerk_goes_on_before_its_copy_arrives",
            after(CORE, GID, "self.tables = {}"),
            before(CORE, PLAIN_SETS_ASIDE, "self.tables[shard] = dict(self.data[shard].executed)"),
            after(CORE, PLAIN_STORES, "entry.data.executed = self.tables.pop(entry.shard, entry.data.executed)"),
        ),
        removal(
            PUSHED,
            "test_clerk_goes_on_before_its_copy_arrives",
            after(SERVER, GID, "self.tables = {}"),
            before(SERVER, "self.outbox[shard, config.num] = store", "self.tables[shard] = dict(store.executed)"),
            after(SERVER, PUSHED_STORES, "op.store.executed = self.tables.pop(op.shard, op.store.executed)"),
        ),
    ),
    Situation(
        7,
        "an earlier request in any shard",
        "an arriving duplicate table overwrites the entries of other shards",
        removal(
            PLAIN,
            "test_arriving_notes_replace_none",
            after(CORE, PLAIN_STORES, "for data in self.data.values():\n    data.executed.update(entry.data.executed)"),
        ),
        removal(
            TALKING,
            "test_arriving_notes_replace_none",
            Edit(
                MACHINE,
                "copy.newest.update(op.newest)",
                """
                    for place in self.places:
                        for each in place.copies:
                            each.newest.update(op.newest)
                    """,
            ),
        ),
    ),
    Situation(
        7,
        "two servers of the new group each get the shard's data",
        "a second copy replaces the values",
        removal(
            PLAIN,
            "test_late_data_of_a_shard",
            change(CORE, PLAIN_TAKES, " and entry.shard in self.arriving", ""),
            Edit(CORE, "del self.arriving[entry.shard]", "self.arriving.pop(entry.shard, None)"),
        ),
        removal(
            PUSHED,
            "test_late_data_of_a_shard",
            Edit(
                SERVER,
                "case Deliver() if self.expects(op.shard, op.num):",
                "case Deliver() if op.num == self.config.num:",
            ),
            Edit(SERVER, "self.arriving.remove(op.shard)", "self.arriving.discard(op.shard)"),
        ),
    ),
    Situation(
        7,
        "The configuration before this one names no owner",
        "a shard without an owner starts empty",
        removal(
            PUSHED,
            "test_last_group_leaves",
            Edit(SERVER, "self.config = config", "had_groups, self.config = bool(self.config.groups), config"),
            Edit(SERVER, "if config.num == 1:", "if not had_groups and owner == self.gid and store is None:"),
        ),
        removal(
            PULLED,
            "test_last_group_leaves",
            before(
                MACHINE,
                "last = shard.owner",
                "if gid == NOBODY and not mine and shard.since < config.num:\n    shard.owner = None",
            ),
        ),
    ),
]

# --- stage 8 ---------------------------------------------------------------------------------------------------------

PLAIN_FOLLOWS = "case Configure() if entry.config.num == self.config.num + 1 and not self.arriving:"
PUSHED_FOLLOWS = "case Advance(config) if config.num == self.config.num + 1 and not self.arriving:"

MANY_CHANGES = [
    Situation(
        8,
        "back again, and to it once more",
        "goes on before a shard has arrived",
        removal(
            PLAIN,
            "test_group_falls_behind",
            change(CORE, PLAIN_FOLLOWS, " and not self.arriving", ""),
            Edit(SERVER, "if self.group.arriving:", "if False:"),
        ),
        removal(
            TALKING,
            "test_changes_pile_up",
            Edit(MACHINE, "if copy.went == request.num and not copy.source:", "if copy.went == request.num:"),
        ),
    ),
    Situation(
        8,
        "another shard passes through it",
        "goes straight to the newest configuration",
        removal(
            PUSHED,
            "test_group_falls_behind",
            change(SERVER, PUSHED_FOLLOWS, "== self.config.num + 1", "> self.config.num"),
            Edit(
                SERVER,
                "config = await self.masters.query(wanted)",
                "config = await self.masters.query(-1 if wanted > 1 else 1)",
            ),
        ),
        removal(
            PULLED,
            "test_group_falls_behind",
            Edit(
                MACHINE,
                "if op.config.num == self.config.num + 1:  # Otherwise, the log contains this configuration twice.",
                "if op.config.num > self.config.num:",
            ),
            change(MOVER, "await self._log([Configure(config) for config in configs])", "configs]", "configs[-1:]]"),
        ),
    ),
    Situation(
        8,
        "Two groups exchange shards",
        "gives nothing away while it waits for a shard",
        removal(
            PLAIN,
            "test_changes_pile_up",
            before(SERVER, PLAIN_FINDS_COPY, "if self.group.arriving:\n    return NotYet()"),
        ),
        removal(
            PUSHED,
            "test_changes_pile_up",
            change(SERVER, PUSHED_DELIVERS, "if await", "if not self.group.arriving and await"),
        ),
    ),
    Situation(
        8,
        "missed 150 configurations",
        "pauses after each configuration",
        removal(PLAIN, "test_group_that_missed_configurations", Edit(SERVER, "return True", "return False")),
        removal(
            PULLED,
            "test_group_that_missed_configurations",
            change(MOVER, "await self._log([Configure(config) for config in configs])", "configs]", "configs[:1]]"),
        ),
    ),
]

# --- stage 9 ---------------------------------------------------------------------------------------------------------

PLAIN_ASKS = "if await ask_in_turn(self.host, servers, HasArrived(num, shard)):"

SWITCHING_OFF = [
    Situation(
        9,
        "gets the data, and is cut off a moment later",
        "confirms a shard before it is in the log",
        removal(
            PLAIN,
            "test_kept_until_received",
            after(SERVER, HOST, "self.got = set()"),
            before(SERVER, PLAIN_INSTALLS, "self.got.add((num, shard))"),
            after(SERVER, PLAIN_CONFIRMS, "waits = waits and (request.num, request.shard) not in self.got"),
        ),
        removal(
            PUSHED,
            "test_kept_until_received",
            Edit(
                SERVER,
                "await entry\ndel self.receiving[move]",
                "entry.add_done_callback(lambda _: self.receiving.pop(move))",
            ),
        ),
    ),
    Situation(
        9,
        "catches up only when group 100 has been switched off",
        "each server gets the data from the old group, which waits for all",
        removal(
            PLAIN,
            "test_nobody_needs_a_group_that_has_left",
            PLAIN_TAKES_ALONE,
            Edit(
                SERVER,
                PLAIN_ASKS,
                "if all([await ask_in_turn(self.host, [s], HasArrived(num, shard)) for s in servers]):",
            ),
        ),
        removal(
            TALKING,
            "test_nobody_needs_a_group_that_has_left",
            Edit(
                SERVER,
                "await self._decide(answer)",
                """
                    if not isinstance(answer, Delete):
                        self.apply(answer)
                    elif [await self.host.call(server, request) for server in servers] == [answer] * len(servers):
                        await self._decide(answer)
                    """,
            ),
        ),
    ),
    Situation(
        9,
        "the shard has moved on",
        "confirms a shard only in the configuration of its move",
        removal(
            PLAIN,
            "test_moved_shards_are_deleted",
            Edit(SERVER, PLAIN_CONFIRMS, "waits = num != request.num or request.shard in self.group.arriving"),
        ),
        removal(
            PUSHED,
            "test_moved_shards_are_deleted",
            Edit(SERVER, "if request.num > self.group.config.num:", "if request.num != self.group.config.num:"),
        ),
    ),
    Situation(
        9,
        "or back to group 100",
        "a deletion names only the shard",
        removal(
            PUSHED,
            "test_late_messages_of_a_move",
            Edit(
                SERVER,
                "self.outbox.pop((op.shard, op.num), None)",
                "self.outbox = {move: store for move, store in self.outbox.items() if move[0] != op.shard}",
            ),
        ),
        removal(
            TALKING,
            "test_late_messages_of_a_move",
            change(
                MACHINE,
                "place.copies = [copy for copy in place.copies if copy.went != num]",
                "copy.went != num",
                "not copy.went",
            ),
        ),
    ),
    Situation(
        9,
        "only one server of group 100 hears it, and dies",
        "the news of an arrival comes only once",
        removal(
            PLAIN,
            "test_moved_shards_are_deleted",
            Edit(SERVER, PLAIN_ASKS, "if False:"),
            Edit(MESSAGES, "", "class Arrived(Request[Done]):\n    num: int\n    shard: int"),
            Edit(SERVER, "", "from lab3_shardkv.shardkv.messages import Arrived"),
            before(
                SERVER,
                "handlers[GetShards] = lambda _: self.group.shards()",
                """
                    def arrived(request):
                        self.rsm.submit(Delete(request.num, request.shard))
                        return Done()

                    handlers[Arrived] = arrived
                    """,
            ),
            after(
                SERVER,
                PLAIN_INSTALLS,
                """
                    while not await ask_in_turn(self.host, servers, Arrived(num, shard)):
                        await self.host.sleep(PAUSE)
                    """,
            ),
        ),
        removal(
            PUSHED,
            "test_moved_shards_are_deleted",
            Edit(
                SERVER,
                "elif self.group.expects(*move):",
                "elif not self.group.expects(*move):\n    return False\nelse:",
            ),
        ),
    ),
]

# --- stage 10 --------------------------------------------------------------------------------------------------------

INDEPENDENT_MOVES = [
    Situation(
        10,
        "The shards of group 101 must still arrive",
        "fetches one shard after the other",
        removal(
            PLAIN,
            "test_served_as_they_arrive",
            change(
                SERVER,
                "for shard, servers in self.group.arriving.items():",
                "self.group.arriving.items()",
                "list(self.group.arriving.items())[:1]",
            ),
        ),
        removal(
            PULLED,
            "test_served_as_they_arrive",
            change(
                MOVER,
                "for servers in {**self._group.missing(), **self._group.ended()}:",
                "{**self._group.missing(), **self._group.ended()}",
                "[*self._group.missing()][:1] or self._group.ended()",
            ),
        ),
    ),
    Situation(
        10,
        "and be served",
        "serves new shards only when all have arrived",
        removal(
            PUSHED,
            "test_served_as_they_arrive",
            before(
                SERVER,
                PUSHED_EXECUTES,
                """
                    if self.arriving and self.since.get(shard_of(op.key, len(self.config.shards))) == self.config.num:
                        store = None
                    """,
            ),
        ),
        removal(
            PLAIN,
            "test_served_as_they_arrive",
            before(
                CORE,
                "data = self.data[shard]",
                "if self.arriving and self.holders[shard].since == self.config.num:\n    return WrongGroup()",
            ),
        ),
    ),
    Situation(
        10,
        "group 101 must be able to delete them",
        "confirms a shard only when all have arrived",
        removal(
            PLAIN,
            "test_served_as_they_arrive",
            change(SERVER, PLAIN_CONFIRMS, "request.shard in self.group.arriving", "self.group.arriving"),
        ),
        removal(
            PULLED,
            "test_served_as_they_arrive",
            Edit(
                SERVER,
                "return self.group.settled(request.drops)",
                "return [] if self.group.missing() else self.group.settled(request.drops)",
            ),
        ),
    ),
    Situation(
        10,
        "go on serving its other shards",
        "serves nothing while a shard is leaving",
        removal(
            PUSHED,
            "test_untouched_shards_go_on",
            change(SERVER, PUSHED_EXECUTES, "store is None", "store is None or self.outbox"),
        ),
        removal(
            PULLED,
            "test_untouched_shards_go_on",
            change(MACHINE, PUSHED_EXECUTES, "store is None", "store is None or self.ended()"),
        ),
    ),
    Situation(
        10,
        "take part in later configurations",
        "applies no configuration while a shard is leaving",
        removal(
            PUSHED,
            "test_group_starts_late",
            Edit(SERVER, "while self.group.arriving:", "while self.group.arriving or self.group.outbox:"),
        ),
        removal(
            PLAIN,
            "test_group_starts_late",
            Edit(SERVER, "if self.group.arriving:", "if self.group.arriving or self.group.leaving:"),
        ),
    ),
]

SITUATIONS = [
    *BALANCING,
    *RETRIES_AT_MASTERS,
    *ONE_GROUP,
    *MOVING,
    *RETURNING,
    *MANY_CHANGES,
    *SWITCHING_OFF,
    *INDEPENDENT_MOVES,
]
