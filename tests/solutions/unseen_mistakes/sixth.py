"""The sixth set of 24 mistakes."""

from labs.testing import Edit, Mistake

MISTAKES = {
    "lab1_states": [
        Mistake(
            "ordinary",
            "the backup does not enter forwarded writes in its duplicate table",
            "Breaks B2. Both servers execute an Append, and the reply to the clerk is lost. The primary dies, and the "
            "clerk retries at the former backup. That server has the value but not the clerk's number, so it appends "
            "the text again.",
            (
                Edit(
                    "pbservice/server.py",
                    """
                    for write in request.writes:
                        self.store.execute(write)
                    """,
                    """
                    for write in request.writes:  # The primary has already left out the duplicates.
                        before = self.store.read(write.key) if write.is_append else ""
                        self.store.values[write.key] = before + write.value
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a backup leaves the writes during its copy to the later parts",
            "Breaks B5. A new backup has the first part of the data when the primary forwards a Put of a new key, or "
            "of a key that was already copied. The backup confirms the Put without executing it, and no later part "
            "contains that key. The copy ends, the primary dies, and the answered Put is lost.",
            (
                Edit(
                    "pbservice/server.py",
                    "for write in request.writes:",
                    """
                    if self.state is State.COPYING:
                        return Done()  # The parts that are still to come include these writes.
                    for write in request.writes:
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab1_unseen": [
        Mistake(
            "ordinary",
            "a new view with the same primary needs no new acknowledgement",
            "Breaks A5. A acknowledges view 1, and B becomes backup in view 2. B sends Ping(2), but A dies without "
            "ever sending it. The view service still makes B primary of view 3.",
            (
                Edit(
                    "viewservice/server.py",
                    """
                    self.view = View(self.view.viewnum + 1, primary, backup)
                    self.acknowledged = self.backup_restarted = False
                    """,
                    """
                    if primary != self.view.primary:
                        self.acknowledged = False
                    self.view = View(self.view.viewnum + 1, primary, backup)
                    self.backup_restarted = False
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the clerk keeps asking a primary that refuses",
            "Breaks B6. While a clerk is idle, its primary is replaced and comes back as backup. That server refuses "
            "the clerk's next request, and every retry. No call fails, so the clerk never asks for the new view and "
            "never gets an answer.",
            (
                Edit(
                    "pbservice/clerk.py",
                    """
                    if self.primary:
                        with suppress(CallFailed):
                            reply = await self.host.call(self.primary, op, TIMEOUT)
                            if isinstance(reply, Value):
                                return reply.value
                    await self.host.sleep(PAUSE)
                    await self._find_primary()
                    """,
                    """
                    if self.primary:
                        try:
                            reply = await self.host.call(self.primary, op, TIMEOUT)
                            if isinstance(reply, Value):
                                return reply.value
                        except CallFailed:
                            self.primary = ""
                    await self.host.sleep(PAUSE)
                    if not self.primary:
                        await self._find_primary()
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab1_one_at_a_time": [
        Mistake(
            "ordinary",
            "a server that has just restarted does not count as idle",
            "Breaks A4 and A11. A is primary and B is backup of an acknowledged view, and there is no other server. A "
            "restarts and sends Ping(0). The next view has B as primary and no backup, and A becomes backup only in "
            "a second new view.",
            (
                Edit(
                    "viewservice/views.py",
                    'backup = next((name for name in alive if name != primary), "")',
                    'backup = next((name for name in working if name != primary), "")',
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a restarted primary gives its empty data to a backup that asks",
            "Breaks B5 and B8. A has answered a Put and acknowledged view 2, and restarts before its new backup B has "
            "fetched the data. A hears of view 2 again, and answers B's next request with an empty last part. B "
            "reports the view and becomes primary. It returns the empty string for the key, although no clerk may get "
            "an answer any more.",
            (
                Edit(
                    "pbservice/server.py",
                    "if view.primary != self.host.name or view.viewnum != request.viewnum"
                    " or self.ready != view.viewnum:",
                    "if view.primary != self.host.name or view.viewnum != request.viewnum:",
                ),
            ),
            (),
        ),
    ],
    "lab1_pulling_backup": [
        Mistake(
            "subtle",
            "a silent backup is given up when the primary has restarted",
            "Breaks A4. The backup has just got the data, and is cut off before it can report that. The primary "
            "restarts. After five intervals, the view service begins a view with the empty primary and without the "
            "backup, instead of waiting. When the backup is back, it can no longer take over, and the data is lost.",
            (
                Edit(
                    "viewservice/views.py",
                    """
                    if backup and backup not in self.restarted:
                        # Only the backup can still have the data. If it is silent, it may only be cut off: wait for it.
                        has_data = self.pings[backup].viewnum == self.view.viewnum
                        return backup if has_data and self._is_alive(backup) else ""
                    """,
                    """
                    if self._works(backup):
                        # Only the backup can still have the data.
                        return backup if self.pings[backup].viewnum == self.view.viewnum else ""
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a late request of the backup moves the log's position back",
            "Breaks B3 and B13. The backup has confirmed ten entries when an old Pull that reports eight reaches the "
            "primary, which now counts from eight again. A Put becomes entry nine. The backup's next Pull reports "
            "ten, so the primary deletes that entry without sending it, and answers the clerk. The primary dies, and "
            "the Put is lost.",
            (
                Edit(
                    "pbservice/server.py",
                    "if request.life < log.life or request.have < log.confirmed:",
                    "if request.life < log.life:",
                ),
            ),
            (),
        ),
    ],
    "lab2-textbook": [
        Mistake(
            "ordinary",
            "a proposer adopts a value for its accept but records its own",
            "Breaks A3 and A9. X and Y decide blue while Z is cut off. Z gets Start with green, and reaches Y before "
            "an announcement reaches Z. It correctly sends an Accept for blue, but then stores green as the decision. "
            "Status differs between the peers.",
            (
                Edit(
                    "paxos/paxos.py",
                    """
                    if highest.accepted != NO_BALLOT:
                        value = highest.value  # rule A3: this value may be decided already
                    if await self._ask_all(Accept(seq, ballot, value, self._done), Accepted) is None:
                    """,
                    """
                    proposal = value if highest.accepted == NO_BALLOT else highest.value  # rule A3
                    if await self._ask_all(Accept(seq, ballot, proposal, self._done), Accepted) is None:
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an accept carries the peer's newest ballot instead of the prepared one",
            "Breaks A3. X prepares instance 0 under ballot 3, and Y's promise is slow. Meanwhile Y and Z decide blue "
            "under ballot 4 without X hearing of it, and X starts instance 1 under ballot 6. The promise arrives, and "
            "X sends its own red for instance 0 under ballot 6, which it never prepared there. The others accept, so "
            "X decides red.",
            (
                Edit(
                    "paxos/paxos.py",
                    "if await self._ask_all(Accept(seq, ballot, value, self._done), Accepted) is None:",
                    "if await self._ask_all(Accept(seq, self._highest_ballot, value, self._done), Accepted) is None:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "gets of the same key share one entry of the log",
            "Breaks B7. kv-0 proposes a Get, the others accept it, and kv-0 is cut off from them before it hears "
            "that. The others complete this instance, and answer a Put of the key in the next one. Only then does "
            "another clerk send a Get of that key to kv-0, where it joins the waiting one. When kv-0 is back, both "
            "get the value from before the Put.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "self.waiting: dict[tuple[int, int], asyncio.Future[str]] = {}"
                    "  # the key is the client and the request number",
                    "self.waiting: dict[str | tuple[int, int], asyncio.Future[str]] = {}",
                ),
                Edit(
                    "kvpaxos/server.py",
                    "operation = request.client, request.number",
                    """
                    # A Get changes nothing, so one entry is enough for all that wait for the same key.
                    operation = request.key if request.kind == "get" else (request.client, request.number)
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab2_unseen": [
        Mistake(
            "ordinary",
            "min leaves out the peers that have not called done yet",
            "Breaks A12. Three peers decide instance 0, and only one of them calls Done(0). Its Min is 1 at once, and "
            "its Status reports the instance as forgotten, although the other two are not done with it.",
            (
                Edit(
                    "paxos/paxos.py",
                    "return min(self._dones) + 1",
                    "return min((done for done in self._dones if done >= 0), default=-1) + 1",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a replica proposes after the highest instance that it knows of",
            "Breaks B2 and B10. rsm-0 sends its Prepares for instance 5 and dies. rsm-1 gets an operation and "
            "proposes it for instance 6, where it is decided. Nobody ever proposes for instance 5, so the majority "
            "applies and answers nothing more.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "self.paxos.start(self._next, encode((self.host.name, batch)))",
                    "self.paxos.start(self.paxos.max() + 1, encode((self.host.name, batch)))",
                ),
            ),
            (),
        ),
    ],
    "lab2_leader_of_batches": [
        Mistake(
            "ordinary",
            "a restarted server still answers gets from its table",
            "Breaks B6 and B7. A clerk puts a value at kv-0, which then restarts with empty memory. The clerk's next "
            "Get goes to kv-0 again. The server knows that it cannot use the log, and returns the empty string from "
            "its own table.",
            (
                Edit(
                    "kvpaxos/server.py",
                    """
                    if self.host.lives:
                        return Unable()
                    """,
                    """
                    if self.host.lives:  # It must not vote, but it still reports what it knows.
                        return Result(self.rsm.machine.apply(request)) if request.kind == "get" else Unable()
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a proposer takes all missing values for delivered after one message",
            "Breaks A9. A peer is cut off while one proposer decides a dozen values of a megabyte each. When it is "
            "back, it reports all of them as missing, but the next message has room for only one. The proposer "
            "strikes all twelve from its list. The peer saw no Accept and so never asks, and eleven instances stay "
            "pending there.",
            (
                Edit(
                    "paxos/paxos.py",
                    """
                    missing = (await self.call(peer, Check(seqs, decisions, self.dones))).seqs
                    unchecked.difference_update(set(seqs) - set(missing))
                    """,
                    """
                    reply = await self.call(peer, Check(seqs, decisions, self.dones))
                    unchecked.difference_update(missing)  # the peer has just got these
                    missing = reply.seqs
                    unchecked.difference_update(set(seqs) - set(missing))
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a replica takes the leader's reply for proof that its batch is in the log",
            "Breaks B1. rsm-1 forwards an operation to the leader rsm-0. At the same time rsm-2, which cannot reach "
            "rsm-0, takes over and wins the instance. rsm-0 learns this, drops the batch, and replies with the "
            "decisions that it knows. rsm-1 does not send the batch again, so the operation is never applied and its "
            "Submit is never answered.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    """
                    if isinstance(reply, Decisions):
                        deadline = self.host.now() + PATIENCE
                        continue
                    """,
                    """
                    if isinstance(reply, Decisions):
                        return  # The leader has applied the batch, and its reply has brought the decision.
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab3_pulled_shards": [
        Mistake(
            "ordinary",
            "the shards stay with the last group when it leaves",
            "Breaks A16. Group 100 joins and leaves again. The newest configuration has no groups, but all its shards "
            "still belong to group 100 instead of to nobody.",
            (
                Edit(
                    "shardmaster/balance.py",
                    """
                    if not order:
                        return [NOBODY] * len(shards)
                    """,
                    """
                    if not order:
                        return shards  # There is nothing to balance.
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a group answers a fetch from its newest copy of the shard",
            "Breaks B4 and B8. A shard moves from group 100 to group 101 and back, before group 101 has fetched it. "
            "Group 100 still has the data, but looks only at its newest copy, which waits for group 101. Each group "
            "waits for the other, and the shard is never served again.",
            (
                Edit(
                    "shardkv/machine.py",
                    "copy = self.shards[want.shard].copies.get(want.since) if self.shards else None",
                    "copy = self.shards[want.shard].newest() if self.shards else None",
                ),
            ),
            (),
        ),
    ],
    "lab3_conversations": [
        Mistake(
            "ordinary",
            "a move balances the shards, too",
            "Breaks A4. Two groups have five shards each, and a Move gives one shard to the other group. The master "
            "then balances the shares again. So a second shard changes its group, or the Move is undone at once.",
            (
                Edit(
                    "shardmaster/machine.py",
                    "shards[shard] = gid",
                    """
                    shards[shard] = gid
                    shards = balance(shards, groups)
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the new group stores only the values of a shard that arrives",
            "Breaks B5. Group 100 executes an Append, and the reply is lost. The shard moves to group 101, which does "
            "not store the duplicate table that comes with it. The clerk retries there, and the text is appended "
            "twice.",
            (
                Edit(
                    "shardkv/machine.py",
                    """
                    copy.values.update(op.values)
                    copy.newest.update(op.newest)
                    """,
                    "copy.values.update(op.values)",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a server looks for new handovers only when it applies a configuration",
            "Breaks B6. A shard moves from group 100 to group 101 and on to group 102, and group 101 applies both "
            "configurations while it cannot reach group 100. Later the data arrives, and group 102 fetches it. But "
            "group 101 never begins to ask whether it may delete its copy. Without a further configuration, the shard "
            "stays leaving there forever.",
            (
                Edit(
                    "shardkv/server.py",
                    """
                    self.group.change(op)
                    self._begin_conversations()
                    """,
                    """
                    self.group.change(op)
                    if isinstance(op, Configure):  # Only a configuration moves shards.
                        self._begin_conversations()
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab3_unseen": [
        Mistake(
            "ordinary",
            "the clerk gets the newest configuration before each operation",
            "Breaks B10. A clerk has an answer from a group, and is then cut off from the masters. The configuration "
            "stays the same, and the clerk can reach the group. Its next operation still waits for a Query, and gets "
            "no answer.",
            (
                Edit(
                    "shardkv/clerk.py",
                    "self.config = self.config or await self.masters.query()",
                    "self.config = await self.masters.query()",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a leave hands out only the shards of the group that leaves",
            "Breaks A3. Moves have given three groups one, one and eight shards, and then a group with one shard "
            "leaves. Its shard goes to the smallest group, and nothing else moves. The two groups now have two and "
            "eight shards. Without earlier Moves, the result is always right.",
            (
                Edit(
                    "shardmaster/server.py",
                    """
                    del groups[op.gid]
                    shards = balance(shards, groups)
                    """,
                    """
                    del groups[op.gid]
                    for shard, gid in enumerate(old.shards):
                        if gid == op.gid:
                            shards[shard] = min(sorted(groups), key=shards.count, default=NOBODY)
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a server that is behind refuses at once, and the clerk stays with it",
            "Breaks B8. The first server of group 101 is cut off from its group, but clerks can reach it. A shard "
            "moves to group 101, and the other two servers serve it. The first server answers wrong group from its "
            "old state, without the log. The clerk always begins with the server that replied last, so it never asks "
            "the majority and gets no answer.",
            (
                Edit(
                    "shardkv/server.py",
                    "reply: Value | WrongGroup = await self.rsm.submit(request)",
                    """
                    if shard_of(request.key, len(self.group.config.shards) or 1) not in self.group.serving:
                        return WrongGroup()  # This saves an agreement. `apply` checks again.
                    reply: Value | WrongGroup = await self.rsm.submit(request)
                    """,
                ),
            ),
            (),
        ),
    ],
}
