"""The first set of 24 mistakes."""

from labs.testing import Edit, Mistake

MISTAKES = {
    "lab1_states": [
        Mistake(
            "ordinary",
            "a new view does not clear the note that the backup restarted",
            "Breaks A7 and A4. The backup restarts once in an acknowledged view, which rightly makes a new view. The "
            "note stays set, so each acknowledgement is followed by yet another view although nothing has changed, "
            "and no backup is ever made primary again.",
            (
                Edit(
                    "viewservice/views.py",
                    """\
self.state = State.PROPOSED
self.backup_restarted = False""",
                    "self.state = State.PROPOSED",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the parts for a new backup come from a snapshot taken at the start",
            "Breaks B5 and B1. The transfer to a new backup begins, and the values are listed. Between two parts, a "
            "write to an existing key is forwarded, confirmed and answered. A later part overwrites that key on the "
            "backup with the old value. The primary dies, and a Get no longer shows the answered write.",
            (
                Edit("pbservice/store.py", "keys = list(self.values)", "items = list(self.values.items())"),
                Edit(
                    "pbservice/store.py",
                    """\
for key in keys:
    values[key] = self.values[key]
    characters += len(key) + len(values[key])""",
                    """\
for key, value in items:
    values[key] = value
    characters += len(key) + len(value)""",
                ),
            ),
            (),
        ),
    ],
    "lab1_pulling_backup": [
        Mistake(
            "subtle",
            "the backup does not look at the view again after a Pull",
            "Breaks B9, B4 and B2. The reply to a Pull carries an Append and is delayed for less than the timeout of "
            "two seconds. The primary dies, the backup becomes primary and executes the clerk's retry. Then the old "
            "reply arrives, and the new primary repeats its entries: the Append is in the value twice.",
            (
                Edit(
                    "pbservice/server.py",
                    "if isinstance(reply, Refused) or self.view != view:",
                    "if isinstance(reply, Refused):",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a repeated write is answered at once from the duplicate table",
            "Breaks B3 and B1. The primary executes a Put and enters it in its table, but the backup cannot pull it. "
            "The clerk times out and retries, and the primary answers the retry without waiting for the backup. The "
            "primary dies, the backup takes over, and the answered Put is lost.",
            (
                Edit(
                    "pbservice/server.py",
                    """\
if is_new:
    self.store.repeat(operation)""",
                    """\
if is_new:
    self.store.repeat(operation)
elif operation.kind != "get":
    return Value("")  # a retry: this write was executed before""",
                ),
            ),
            (),
        ),
    ],
    "lab1_one_at_a_time": [
        Mistake(
            "subtle",
            "a restart is remembered only until the next Ping(0)",
            "Breaks A4 (wait for a silent backup). The primary and the backup fall silent at the same moment, so the "
            "view stays. The primary comes back restarted. Its first Ping(0) marks it as restarted, and its second "
            "one clears the mark. It counts as working again, so the next view keeps the empty primary and drops the "
            "backup, which was only cut off and has the only copy of the data.",
            (
                Edit(
                    "viewservice/views.py",
                    "server.restarted = ping.viewnum == 0 and (server.restarted or server.viewnum > 0)",
                    "server.restarted = ping.viewnum == 0 and server.viewnum > 0",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "any reply of the backup counts as a confirmation",
            "Breaks B3 and B1. The primary is cut off from the view service and replaced by its backup, where a "
            "clerk writes a new value. Another clerk asks the old primary. Its former backup refuses, the refusal is "
            "taken for a confirmation, and the Get returns the old value.",
            (
                Edit(
                    "pbservice/server.py",
                    "reply = await self.host.call(view.backup, Confirm(view.viewnum, operation), PATIENCE)",
                    "await self.host.call(view.backup, Confirm(view.viewnum, operation), PATIENCE)",
                ),
                Edit(
                    "pbservice/server.py",
                    "return isinstance(reply, Done) and self.view is view",
                    "return self.view is view",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a new backup keeps only the last part of the data",
            "Breaks B5. The data is larger than a million characters, so a new backup fetches it in several parts. "
            "It installs the values of the last reply instead of all that it has collected, and reports that it has "
            "the data. The primary dies, and the keys of the earlier parts are empty.",
            (
                Edit(
                    "pbservice/server.py",
                    "self.values, self.executed = values, reply.executed",
                    "self.values, self.executed = reply.values, reply.executed",
                ),
            ),
            (),
        ),
    ],
    "lab2-textbook": [
        Mistake(
            "ordinary",
            "an accepted empty value is taken for no value",
            "Breaks A3 and A10. Peers 0 and 1 decide the empty string while peer 2 is cut off. Before peer 2 hears "
            "of it, it proposes another value and gets a promise from peer 1 that reports the empty string. It goes "
            "on with its own value and decides it, so the peers disagree.",
            (Edit("paxos/paxos.py", "if highest.accepted != NO_BALLOT:", "if highest.value:"),),
            (),
        ),
        Mistake(
            "subtle",
            "a peer frees its acceptor when it learns the decision",
            "Breaks A2: a decided value changes. Peers 0 and 1 decide a value while peer 2 is cut off, and both "
            "reset their acceptors to save memory. Peer 2 proposes another value before the announcement reaches it. "
            "Peer 1 promises and reports no accepted value, so peer 2 decides its own value in the same instance.",
            (
                Edit(
                    "paxos/paxos.py",
                    "instance.decision = value",
                    """\
instance.decision = value
instance.acceptor = Acceptor()  # the votes are not needed any more""",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an idle replica catches up only if it knows of an open instance",
            "Breaks B4. Replica 2 is cut off and hears nothing of an operation that replicas 0 and 1 decide. The "
            "proposer, replica 0, dies, so nobody announces it any more. The partition heals, but replica 2 sees no "
            "hole in its log and never asks. Its list stays short until somebody submits something.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "if self._next_seq == before and not self._waiting:",
                    "if self._next_seq == before and not self._waiting and self.paxos.max() >= self._next_seq:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "requests in progress are remembered by client alone",
            "Breaks B8 and linearizability. A Put waits at a server that is cut off. The clerk times out, and "
            "another server answers it. Later the clerk comes back to the first server with a new write, which is "
            "taken for a retry and shares the old result. The partition heals, the old Put is applied, and the new "
            "write is answered although it was never in the log.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "self.waiting: dict[tuple[int, int], asyncio.Future[str]] = {}"
                    "  # the key is the client and the request number",
                    "self.waiting: dict[int, asyncio.Future[str]] = {}  # a client does one thing at a time",
                ),
                Edit("kvpaxos/server.py", "operation = request.client, request.number", "operation = request.client"),
            ),
            (),
        ),
    ],
    "lab2_leader_of_batches": [
        Mistake(
            "subtle",
            "the hint in a Prepare decides whatever value was accepted",
            "Breaks A8 and A3: peers disagree. Peer 2 alone accepts its own value in instance 0, and is cut off. "
            "Peers 0 and 1 decide another value there under a higher ballot. The next Prepare of that proposer, for "
            "instance 1, reaches peer 2 first and says that instance 0 was chosen. Peer 2 does not compare the "
            "ballots, and takes its own stale value for the decision.",
            (
                Edit("paxos/paxos.py", "seq, ballot = request.chosen", "seq, _ = request.chosen"),
                Edit(
                    "paxos/paxos.py",
                    "if accepted is not None and accepted.accepted >= ballot:",
                    "if accepted is not None and accepted.accepted >= 0:",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the answer of a restarted peer ends the ballot like a refusal",
            "Breaks A8 (any majority is enough) and B6. One of three peers restarts, and answers each request at "
            "once with NoVote. The link to the other healthy peer is a little slower. The proposer gives up each "
            "ballot at the NoVote, before the second vote arrives, so nothing is decided although a majority works.",
            (Edit("paxos/paxos.py", "elif not isinstance(reply, NoVote):", "else:"),),
            (),
        ),
        Mistake(
            "ordinary",
            "the operation that does not fit into a batch is dropped",
            "Breaks B3 and B1. Several callers submit large operations to one replica at the same time. The one "
            "that would make the batch longer than a million bytes has already been taken from the queue, and is "
            "not put back. It is never proposed, and its Submit is never answered, although nothing has failed.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    """\
while size < LONG_BATCH and not self._submitted.empty():
    submitted.append(self._submitted.get_nowait())
    size += len(submitted[-1][0])""",
                    """\
while not self._submitted.empty():
    op, future = self._submitted.get_nowait()
    size += len(op)
    if size > LONG_BATCH:
        break
    submitted.append((op, future))""",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the clerk changes the server only when a call fails",
            "Breaks B6 and B11. The server that the clerk prefers restarts, and answers each request with Unable. "
            "The call has not failed, so the clerk asks the same server forever, although it knows two other "
            "servers that form a majority.",
            (
                Edit(
                    "kvpaxos/clerk.py",
                    """\
except CallFailed:
    pass
self.favourite = (self.favourite + 1) % len(self.servers)""",
                    """\
except CallFailed:
    self.favourite = (self.favourite + 1) % len(self.servers)""",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "only Appends are checked for duplicates, because a Put seems idempotent",
            "Breaks B8. A clerk's Put is delayed on its way to one server, and the clerk has it executed by another. "
            "A second clerk then writes a newer value. The first copy arrives and is executed again, so a Get "
            "returns the older value.",
            (
                Edit(
                    "kvpaxos/server.py",
                    """\
if op.number > self.newest.get(op.client, 0):
    self.newest[op.client] = op.number
    before = self.values.get(op.key, "") if op.kind == "append" else ""
    self.values[op.key] = before + op.value""",
                    """\
if op.kind == "put":
    self.values[op.key] = op.value  # doing this twice gives the same value
elif op.number > self.newest.get(op.client, 0):
    self.newest[op.client] = op.number
    self.values[op.key] = self.values.get(op.key, "") + op.value""",
                ),
            ),
            (),
        ),
    ],
    "lab3_pulled_shards": [
        Mistake(
            "subtle",
            "a request that changes nothing is not entered in the duplicate table",
            "Breaks A9. A Leave of an unknown group is answered and changes nothing, while a copy of it is delayed. "
            "Another clerk joins that group. The copy arrives, is not recognised, and removes the group: a "
            "configuration appears that nobody asked for.",
            (
                Edit(
                    "shardmaster/machine.py",
                    """\
self.executed[op.client] = op.seq
self._change(op)""",
                    "self._change(op)",
                ),
                Edit(
                    "shardmaster/machine.py",
                    "self.configs.append(Config(newest.num + 1, shards, groups))",
                    """\
self.configs.append(Config(newest.num + 1, shards, groups))
self.executed[op.client] = op.seq""",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the extra shards go to the groups with the lowest numbers",
            "Breaks A3 (fewest moves). Groups 2 and 3 have five shards each, and group 1 joins. It is first in the "
            "order, so it gets four shards, although moving three would balance the groups.",
            (
                Edit(
                    "shardmaster/balance.py",
                    "from collections import Counter\nfrom collections.abc import Iterable",
                    "from collections.abc import Iterable",
                ),
                Edit(
                    "shardmaster/balance.py",
                    """\
has = Counter(shards)
order = sorted(groups, key=lambda gid: (-has[gid], gid))""",
                    "order = sorted(groups)  # the same order on every replica",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a group takes its own old tenure for proof that the data has arrived",
            "Breaks B6. A shard moves from group 1 to group 2 and back, before group 2 has fetched it. Group 1 asks "
            "the newest owner, which is itself, whether the old copy may go. Because of >= the old tenure counts as "
            "its own successor, and the only copy is deleted. Both groups wait for the shard forever.",
            (
                Edit(
                    "shardkv/machine.py",
                    "return [drop for drop in drops if self.shards and self.shards[drop.shard].complete > drop.since]",
                    "return [drop for drop in drops if self.shards and self.shards[drop.shard].complete >= drop.since]",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a piece of a shard is appended without checking its offset",
            "Breaks B4 and B8. A shard of more than a million bytes moves in several pieces. Replies are slow, so "
            "two servers of the new group fetch the same piece, and both put it into the log. It is appended twice, "
            "the length passes the total without ever being equal to it, and the shard is never served.",
            (
                Edit(
                    "shardkv/machine.py",
                    "if copy.source and copy.source.since == part.since and len(copy.packed) == part.offset:",
                    "if copy.source and copy.source.since == part.since:",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a failed call leaves the other group marked as busy",
            "Breaks B8 and B12. A shard moves while the two groups cannot reach each other for a few seconds. The "
            "Fetch of each server fails, which skips the line that clears the mark. No server ever deals with that "
            "group again, so the shard is still not served when the network works again.",
            (
                Edit(
                    "shardkv/mover.py",
                    """\
with suppress(CallFailed):
    while wants := self._group.missing().get(servers):
        parts = await self._host.call(server, Fetch(wants), TIMEOUT)
        if not parts:
            break
        await self._log(parts)
    if ended := self._group.ended().get(servers):
        await self._log(await self._host.call(server, Settle(ended), TIMEOUT))
self._busy.discard(servers)""",
                    """\
with suppress(CallFailed):
    while wants := self._group.missing().get(servers):
        parts = await self._host.call(server, Fetch(wants), TIMEOUT)
        if not parts:
            break
        await self._log(parts)
    if ended := self._group.ended().get(servers):
        await self._log(await self._host.call(server, Settle(ended), TIMEOUT))
    self._busy.discard(servers)""",
                ),
            ),
            (),
        ),
    ],
    "lab3_conversations": [
        Mistake(
            "ordinary",
            "a Query with a number is answered without the log",
            "Breaks A1. Old configurations never change, so a master answers each Query with a number from its own "
            "replica. A master is cut off while a Join makes configuration 2. Asked for number 2, or for a number "
            "that is too high, it returns configuration 1, although the Join was answered before.",
            (
                Edit(
                    "shardmaster/server.py",
                    "from lab3_shardkv.shardmaster.messages import Execute, Look, Op",
                    "from lab3_shardkv.shardmaster.messages import Execute, Look, Op, Read",
                ),
                Edit(
                    "shardmaster/server.py",
                    "leader = self.rsm.leader",
                    """\
action = request.op.action
if isinstance(action, Read) and action.num >= 0:
    return self.configs.find(action.num)  # a numbered configuration never changes
leader = self.rsm.leader""",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a group hands on a shard whose data it has not received yet",
            "Breaks B4 and B1. A shard moves from group 1 to group 2, and on to group 3 while group 2 still waits "
            "for the data. Group 2 answers the Fetch of group 3 from its empty copy, and calls that the last part. "
            "Group 3 serves the shard without its keys, so answered writes are lost.",
            (
                Edit(
                    "shardkv/machine.py",
                    "if copy.went == request.num and not copy.source:",
                    "if copy.went == request.num:",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "after each failed try the clerk waits for a full Query",
            "Breaks B10. The clerk cannot reach the masters, and the configuration stays the same. One call to its "
            "group fails, for example because one server is dead. The clerk then repeats a Query until a master "
            "answers, and never asks the other servers of the group, which would answer at once.",
            (
                Edit(
                    "shardkv/clerk.py",
                    """\
config = await self.masters.look()
if config is not None and config.num >= self.config.num:
    self.config = config""",
                    "self.config = await self.masters.query()",
                ),
            ),
            (),
        ),
    ],
}
