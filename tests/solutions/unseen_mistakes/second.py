"""The second set of 24 mistakes."""

from labs.testing import Edit, Mistake

MISTAKES = {
    "lab1_states": [
        Mistake(
            "ordinary",
            "a ping of any server acknowledges the view",
            "Breaks A5. View 2 has primary A and backup B, and A falls silent before it sends Ping(2). B sends "
            "Ping(2), which counts as the acknowledgement. Half a second later, GetView returns view 3 with primary B.",
            (
                Edit(
                    "viewservice/views.py",
                    "if (ping.me, ping.viewnum) == (self.view.primary, self.view.viewnum):",
                    "if ping.viewnum == self.view.viewnum:",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a batch without writes is not sent to the backup",
            "Breaks B3 and B1. Primary A is cut off from the view service, and B replaces it. A new clerk puts a new "
            "value at B. A clerk that still remembers A sends a Get there, and gets the old value.",
            (
                Edit(
                    "pbservice/server.py",
                    "if view.backup and not await self.confirm(view, Forward(view.viewnum, next(numbers), writes)):",
                    """
                    must_forward = view.backup and writes
                    if must_forward and not await self.confirm(view, Forward(view.viewnum, next(numbers), writes)):
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a server enters any view that differs from its own",
            "Breaks B9. The primary of view 2 dies, and one reply with view 2 to backup B is delayed by 0.3 s. "
            "Meanwhile the reply to a later Ping makes B primary of view 3. The late reply makes B a new backup "
            "again, so it deletes the only copy of the data. No Get is ever answered again.",
            (
                Edit(
                    "pbservice/server.py",
                    "if view.viewnum > self.view.viewnum:  # Replies can arrive in another order.",
                    "if view.viewnum != self.view.viewnum:",
                ),
            ),
            (),
        ),
    ],
    "lab1_pulling_backup": [
        Mistake(
            "subtle",
            "a backup with the data is promoted even if it is dead",
            "Breaks A4. Primary A and backup B have both sent Ping(2), and their last Pings arrive together. Then B "
            "dies, and A is cut off for a second. The same tick finds both silent, and makes B primary of view 3. "
            "A comes back with the data, but GetView names the dead B as primary forever.",
            (
                Edit(
                    "viewservice/views.py",
                    'return backup if has_data and self._is_alive(backup) else ""',
                    'return backup if has_data else ""',
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the copy for a new backup lacks the duplicate table",
            "Breaks B5 and B2. Primary A executes an Append, the reply is lost, and the clerk cannot reach A any "
            "more. B becomes backup, copies the values, and takes over when A dies. B executes the clerk's retry, "
            "and a Get shows the text twice.",
            (
                Edit(
                    "pbservice/store.py",
                    """
                    for client, number in self.newest.items():
                        yield CopiedClient(client, number)
                    yield CopyEnds()
                    """,
                    "yield CopyEnds()",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "waiting clerks keep their positions from the log of the old backup",
            "Breaks B6. After 500 operations on one key the backup dies, and the next Put waits for a position above "
            "500 in its log. An idle server becomes backup, and gets a new log of three entries. The Put still waits "
            "for its old position, and all later requests wait behind it. Each retry adds only one entry, so the "
            "clerk gets no answer for a quarter of an hour, although both servers work.",
            (
                Edit(
                    "pbservice/server.py",
                    """
                    for waiting in self.waiting:
                        waiting.needed = len(log)  # the copy contains all operations so far
                    """,
                    """
                    for waiting in self.waiting:
                        if not waiting.needed:  # it arrived while there was no log
                            waiting.needed = len(log)
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab1_one_at_a_time": [
        Mistake(
            "ordinary",
            "a dead backup leaves the view only if there is a replacement",
            "Breaks A4. View 2 with primary A and backup B is acknowledged, and there is no idle server. B dies. "
            "GetView keeps returning view 2 with backup B.",
            (
                Edit(
                    "viewservice/views.py",
                    "if primary != view.primary or backup or view.backup:",
                    "if primary != view.primary or backup:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an acknowledgement counts as soon as it is sent",
            "Breaks B14 and B1. A learns that it is primary of view 1, but each of its Ping(1) is lost. It answers a "
            "Put anyway, and restarts. The view service has only seen Ping(0), so A begins again as primary of view "
            "1. A Get returns the empty string.",
            (
                Edit(
                    "pbservice/server.py",
                    """
                    try:
                        view = await self.host.call(self.viewserver, Ping(self.host.name, number))
                    except CallFailed:
                        return
                    self.announced = max(self.announced, number)
                    """,
                    """
                    self.announced = max(self.announced, number)
                    try:
                        view = await self.host.call(self.viewserver, Ping(self.host.name, number))
                    except CallFailed:
                        return
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab2-textbook": [
        Mistake(
            "subtle",
            "accepting a value does not raise the promise",
            "Breaks A2. Of five peers, A completes phase 1 and accepts x itself, but its Accepts are delayed. B gets "
            "promises for a higher ballot from B, D and E, decides y with the votes of B, C and D, and is cut off "
            "with D before it tells anyone. C has missed B's Prepare, so A's late Accept replaces y there. A's next "
            "ballot with C and E decides x, and Status returns x at A and y at B.",
            (
                Edit(
                    "paxos/acceptor.py",
                    """
                    self.promised = ballot  # this acceptor may have missed the Prepare
                    self.accepted = ballot
                    """,
                    "self.accepted = ballot",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "max is computed from the instances in memory",
            "Breaks A11. Three peers decide instance 5, and Max returns 5. All get DoneUpTo(5), and one gets a Start "
            "for instance 3, which is still open. The replies tell it that all are done, so it forgets every "
            "instance. Its Max now returns -1.",
            (Edit("paxos/paxos.py", "return self._max", "return max(self._instances, default=-1)"),),
            (),
        ),
        Mistake(
            "ordinary",
            "a replica recognises its own entry by the operation alone",
            "Breaks B3. Two callers submit the same string to two replicas at once, and both propose for the same "
            "instance. The loser takes the winning entry for its own. Both callers get the same index, and "
            "GetApplied has the string only once.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "if self._waiting and self._waiting[0].entry == entry:",
                    "if self._waiting and self._waiting[0].entry.op == entry.op:",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the number of a client is derived from its name",
            "Breaks B8. A clerk puts a value, and restarts under the same name. Its next Put has number 1 again, so "
            "the servers answer it without executing it. A Get returns the old value.",
            (
                Edit(
                    "kvpaxos/clerk.py",
                    "from typing import Final, Literal",
                    "from typing import Final, Literal\nfrom zlib import crc32",
                ),
                Edit(
                    "kvpaxos/clerk.py",
                    "self.client = host.random.getrandbits(62)  "
                    "# not the name: a clerk that restarts is a new client (rule B8)",
                    "self.client = crc32(host.name.encode())",
                ),
            ),
            (),
        ),
    ],
    "lab2_leader_of_batches": [
        Mistake(
            "ordinary",
            "half of the peers count as a majority",
            "Breaks A8. Four peers are split into two pairs. One peer of each pair gets a Start for instance 0, with "
            "different values. Both pairs decide, and Status returns different values.",
            (
                Edit(
                    "paxos/paxos.py",
                    "if len(votes) > len(self.peers) // 2:",
                    "if len(votes) >= (len(self.peers) + 1) // 2:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a restarted peer promises nothing but still accepts",
            "Breaks B6 and A2. A completes phase 1 and accepts x itself, but is cut off before its Accepts arrive. "
            "B and C decide y under a higher ballot, and then B is cut off and C restarts. A reaches C again, and C "
            "accepts the repeated Accept. Status returns x at A and y at B.",
            (Edit("paxos/paxos.py", "if self.host.lives:", "if self.host.lives and isinstance(request, Prepare):"),),
            (),
        ),
        Mistake(
            "subtle",
            "an idle replica asks only the leader what it has missed",
            "Breaks B4. C is cut off while leader A and B apply some operations. A dies, and then C can reach B "
            "again. C keeps asking the dead A, and B announces nothing, because it proposed nothing. Without a new "
            "Submit, GetApplied at C lacks the operations forever.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "learned = await self.paxos.ask(self.host.random.choice(self.paxos.others), [self.next])",
                    """
                    peers = self.paxos.others if self.leader == self.me else [self.paxos.peers[self.leader]]
                    learned = await self.paxos.ask(self.host.random.choice(peers), [self.next])
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "only the newest write of a client counts as a duplicate",
            "Breaks B8. A clerk sends an Append to a server that is cut off from the others, and gets no answer. It "
            "completes this Append and a second one at another server. When the partition ends, the first server "
            "brings its old request into the log. A Get shows the first text twice.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "if op.number > self.newest.get(op.client, 0):",
                    "if op.number != self.newest.get(op.client, 0):",
                ),
            ),
            (),
        ),
    ],
    "lab3_pulled_shards": [
        Mistake(
            "ordinary",
            "a move checks only the upper limit of the shard number",
            "Breaks A7. Two groups have joined, and an operator moves shard -1 to the group that does not have the "
            "last shard. Query(-1) returns a new configuration, in which the last shard has moved.",
            (
                Edit(
                    "shardmaster/machine.py",
                    "elif isinstance(op, MoveShard) and op.gid in groups and 0 <= op.shard < len(shards):",
                    "elif isinstance(op, MoveShard) and op.gid in groups and op.shard < len(shards):",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a shard that belonged to nobody begins empty",
            "Breaks B7 and B1. A clerk puts a value, and the only group leaves. Another group joins, takes itself "
            "for the first owner, and fetches nothing. A Get returns the empty string.",
            (
                Edit(
                    "shardkv/machine.py",
                    "if gid == NOBODY or (last and (last.gid, last.servers) == (gid, servers)):",
                    """
                    if gid == NOBODY:
                        shard.owner = None
                        continue
                    if last and (last.gid, last.servers) == (gid, servers):
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a group talks only to the first server of another group",
            "Breaks B8. The first of the three servers of group 1 dies, and group 2 joins. All its servers keep "
            "asking the dead server for the data. GetShards shows the shards as arriving forever, and Gets for "
            "them are never answered.",
            (Edit("shardkv/mover.py", "server = self._host.random.choice(servers)", "server = servers[0]"),),
            (),
        ),
        Mistake(
            "subtle",
            "a shard is packed for its heir even while its data is still arriving",
            "Breaks B8 and B4. A shard with data moves from group 1 to group 2 and on to group 3, and group 2 "
            "applies both configurations before it has fetched anything. It packs its empty store into the buffer "
            "that collects the data, and so never asks for the first bytes. The real data cannot be restored from "
            "this buffer. No Get ever returns the values of the shard again.",
            (
                Edit(
                    "shardkv/machine.py",
                    """
                    if ended.source is None:
                        ended.packed += ended.store.snapshot()
                    """,
                    "ended.packed += ended.store.snapshot()",
                ),
            ),
            (),
        ),
    ],
    "lab3_conversations": [
        Mistake(
            "ordinary",
            "there is a new configuration only if a shard has moved",
            "Breaks A1 and A2. Ten groups have one shard each, and an eleventh joins. No shard has to move, so the "
            "masters answer the Join and drop it. Query(-1) returns the old configuration, without the group.",
            (
                Edit(
                    "shardmaster/machine.py",
                    "if (shards, groups) != (now.shards, now.groups):",
                    "if shards != now.shards:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the clerk of the masters gives each try a new number",
            "Breaks A9. A Join of group 2 is executed, but the reply is lost. Another clerk sees the group in a "
            "Query, and removes it with a Leave. The first clerk's retry has a new number, and is executed again. "
            "Query(-1) shows group 2, and three new configurations for two requests.",
            (
                Edit(
                    "shardmaster/clerk.py",
                    """
                    self.seq += 1
                    request = Execute(Op(self.client, self.seq, action), here=False)
                    while True:
                    """,
                    """
                    while True:
                        self.seq += 1
                        request = Execute(Op(self.client, self.seq, action), here=False)
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a group that does not know of a move yet says that the shard has arrived",
            "Breaks B6. A Move gives a shard to group 2 while this group cannot reach the masters. Group 1 asks "
            "whether the data has arrived, and group 2 says yes, because it waits for nothing. Group 1 deletes the "
            "only copy. When group 2 has caught up, GetShards shows the shard as arriving forever.",
            (
                Edit(
                    "shardkv/machine.py",
                    "if request.num <= self.config.num and self._arriving(request.shard, request.num) is None:",
                    "if self.places and self._arriving(request.shard, request.num) is None:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a delete removes every copy of the shard that is leaving",
            "Breaks B6 and B8. While groups 1 and 2 cannot reach each other, a shard moves from 1 to 2, back to 1, "
            "and to 2 again. After the partition, group 2 confirms the first handover before it has fetched the "
            "third. Group 1 also deletes the copy for the third handover. GetShards at group 2 shows the shard as "
            "arriving forever, and Gets for it are never answered.",
            (
                Edit(
                    "shardkv/machine.py",
                    "place.copies = [copy for copy in place.copies if copy.went != num]",
                    "place.copies = [copy for copy in place.copies if not copy.went]",
                ),
            ),
            (),
        ),
    ],
}
