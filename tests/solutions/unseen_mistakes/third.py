"""The third set of 24 mistakes."""

from labs.testing import Edit, Mistake

MISTAKES = {
    "lab1_states": [
        Mistake(
            "ordinary",
            "a server sends its next Ping only after the reply to the last",
            "Breaks A1. A is primary and B is backup. One reply of the view service to A is delayed by a second, and "
            "A sends no Ping meanwhile. GetView returns a view with primary B, although A is alive and none of its "
            "Pings was lost.",
            (
                Edit(
                    "pbservice/server.py",
                    "await every(self.host, PING_INTERVAL, self.start_ping)",
                    "await every(self.host, PING_INTERVAL, self.ping)",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the clerk pauses after a failed call but not after a refusal",
            "Breaks B6. A primary without a backup restarts, stays primary, and refuses every request. A clerk asks "
            "this server and the view service in turn, without a pause. On a fast network it calls each more than 500 "
            "times a second.",
            (
                Edit(
                    "pbservice/clerk.py",
                    """
                    except CallFailed:
                        pass  # The request may have been executed. The servers will recognize it.
                    await self.host.sleep(PAUSE)
                    """,
                    """
                    except CallFailed:
                        await self.host.sleep(PAUSE)
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a backup takes steps from an earlier view",
            "Breaks B13 and B5. In view 2, A copies its empty store to backup B, and a duplicate of this message is "
            "delayed. After some Puts, B restarts and becomes backup of view 3. The duplicate arrives before the new "
            "copy, so B reports that it has all the data. A dies, B takes over, and a Get returns the empty string.",
            (
                Edit(
                    "pbservice/server.py",
                    "if step.viewnum != self.view.viewnum or step.number > self.confirmed + 1:",
                    "if step.viewnum > self.view.viewnum or step.number > self.confirmed + 1:",
                ),
            ),
            (),
        ),
    ],
    "lab1_pulling_backup": [
        Mistake(
            "ordinary",
            "a server that becomes backup again keeps its old position in the log",
            "Breaks B5. Backup B repeats 20 Puts of one key, is cut off until it leaves the view, and becomes backup "
            "again. It has deleted its data, but claims to have over 20 entries. So primary A drops the three entries "
            "of the new copy. B never gets the data, and after A dies no Get is answered.",
            (
                Edit(
                    "pbservice/server.py",
                    """
                    self.acknowledged = False
                    self.have = 0
                    """,
                    "self.acknowledged = False",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a backup reports the new view after the first message of the copy",
            "Breaks B11 and B1. Primary A holds three values of a million characters, so the copy needs several "
            "messages. A dies after new backup B has got the first. B sends the number of the current view, and "
            "becomes primary. A Get of the third key returns the empty string.",
            (
                Edit(
                    "pbservice/server.py",
                    """
                    for entry in reply.entries:
                        self.store.repeat(entry)
                        self.has_data |= isinstance(entry, CopyEnds)
                    self.have += len(reply.entries)
                    """,
                    """
                    for entry in reply.entries:
                        self.store.repeat(entry)
                    self.have += len(reply.entries)
                    self.has_data = self.have > 0
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab1_one_at_a_time": [
        Mistake(
            "ordinary",
            "a promoted backup begins without a backup of its own",
            "Breaks A11. View 2 has primary A and backup B, and C is idle. A dies. GetView returns view 3 with "
            "primary B and no backup. C becomes backup only in view 4.",
            (
                Edit(
                    "viewservice/views.py",
                    "primary = view.backup  # its Ping says that it has all the data",
                    """
                    self._begin(view.backup, "")  # its Ping says that it has all the data
                    return
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the view service also forgets dead servers that are in the view",
            "Breaks A4. A acknowledges view 1, answers a Put, dies, and restarts a second later. The view service has "
            "forgotten A, and takes its Ping(0) for that of a new server. The reply is still view 1, so A begins "
            "again without data. A Get returns the empty string.",
            (
                Edit(
                    "viewservice/views.py",
                    "members = self.view.primary, self.view.backup\n"
                    "self._servers = {name: server for name, server in self._servers.items() if name in alive "
                    "or name in members}",
                    "self._servers = {name: self._servers[name] for name in alive}",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the primary releases its lock between two tries",
            "Breaks B3 and B1. The backup appends x, but its reply is lost. During the primary's pause, both servers "
            "append y for another clerk. Then the retry of x succeeds. A Get returns yx, and after the death of the "
            "primary a Get returns xy.",
            (
                Edit(
                    "pbservice/server.py",
                    """
                    async with self.one_at_a_time:
                        while self.view.primary == self.host.name and self._is_working():
                            view = self.view
                            if not view.backup or await self._is_confirmed(view, request.operation):
                                return Value(self._apply(request.operation))
                            await self.host.sleep(PAUSE)
                    return Refused()
                    """,
                    """
                    while True:
                        async with self.one_at_a_time:
                            view = self.view
                            if view.primary != self.host.name or not self._is_working():
                                return Refused()
                            if not view.backup or await self._is_confirmed(view, request.operation):
                                return Value(self._apply(request.operation))
                        await self.host.sleep(PAUSE)
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab2-textbook": [
        Mistake(
            "ordinary",
            "a proposer gives up an announcement after two seconds",
            "Breaks A9. A and B decide instance 0 while C is cut off. The partition ends after three seconds, when A "
            "no longer repeats the decision. Status at C returns Pending forever.",
            (
                Edit(
                    "paxos/paxos.py",
                    "await self._call(peer, Decided(seq, value, self._done), needed=lambda: seq >= self.min())",
                    """
                    end = self.host.now() + 2.0  # after that, the peer is probably dead
                    request = Decided(seq, value, self._done)
                    await self._call(peer, request, needed=lambda: seq >= self.min() and self.host.now() < end)
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "duplicates are recognised when a request arrives, not when it is applied",
            "Breaks B8. A clerk sends an Append to a server that is cut off from the others, and then completes it at "
            "another server. The request was new to both when it arrived. After the partition, the first server also "
            "brings it into the log. A Get shows the text twice.",
            (
                Edit(
                    "kvpaxos/server.py",
                    """
                    if op.number > self.newest.get(op.client, 0):
                        self.newest[op.client] = op.number
                        before = self.values.get(op.key, "") if op.kind == "append" else ""
                        self.values[op.key] = before + op.value
                    """,
                    """
                    self.newest[op.client] = max(op.number, self.newest.get(op.client, 0))
                    before = self.values.get(op.key, "") if op.kind == "append" else ""
                    self.values[op.key] = before + op.value
                    """,
                ),
                Edit(
                    "kvpaxos/server.py",
                    "self.rsm = PaxosRSM(host, servers, Table(), Execute)",
                    """
                    self.table = Table()
                    self.rsm = PaxosRSM(host, servers, self.table, Execute)
                    """,
                ),
                Edit(
                    "kvpaxos/server.py",
                    "operation = request.client, request.number",
                    """
                    if request.kind != "get" and request.number <= self.table.newest.get(request.client, 0):
                        return Value("")
                    operation = request.client, request.number
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an acceptor that accepts the same value again keeps the old ballot",
            "Breaks A2. Only A accepts x under ballot 3, and only B accepts y under ballot 4. C decides x with A "
            "under ballot 5, and is cut off before it tells anyone. A still reports ballot 3, so the next ballot of B "
            "with A decides y. Status returns x at C and y at B.",
            (
                Edit(
                    "paxos/acceptor.py",
                    """
                    self.accepted = ballot
                    self.value = value
                    """,
                    """
                    if self.accepted == NO_BALLOT or value != self.value:  # otherwise it is a retry
                        self.accepted = ballot
                        self.value = value
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a new ballot is the highest known ballot plus the number of the peer",
            "Breaks A1. A decides instance 0 under ballot 1. Then A and B, which cannot reach each other, propose x "
            "and y for instance 1, both under ballot 2. C gets both Prepares before either Accept, and agrees to all "
            "four. If each proposer has its vote, Status returns x at A and y at B.",
            (
                Edit(
                    "paxos/paxos.py",
                    """
                    next_round = self._highest_ballot // len(self.peers) + 1
                    self._highest_ballot = next_round * len(self.peers) + self.peers.index(self.host.name)
                    """,
                    "self._highest_ballot += self.peers.index(self.host.name) + 1",
                ),
            ),
            (),
        ),
    ],
    "lab2_leader_of_batches": [
        Mistake(
            "ordinary",
            "a peer takes Done values from requests but not from replies",
            "Breaks A14 and A6. Three peers decide instance 0, and all get DoneUpTo(0). From then on, the requests of "
            "B and C are lost, but they still answer. A decides more instances with them, and ignores the Done values "
            "in their replies. Min at A stays 0.",
            (
                Edit(
                    "paxos/paxos.py",
                    """
                    reply = await self.host.call(peer, request, timeout=timeout)
                    self._merge(reply.dones)
                    """,
                    "reply = await self.host.call(peer, request, timeout=timeout)",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the leader answers a Get from its own table",
            "Breaks B7 and B9. Leader A is cut off from B and C, which then execute a Put. A still takes itself for "
            "the leader. A clerk that asks A gets the old value.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "return Result(await self.rsm.submit(request))",
                    """
                    if request.kind == "get" and self.rsm.leader == self.rsm.me:  # all writes pass through the leader
                        return Result(self.rsm.machine.apply(request))
                    return Result(await self.rsm.submit(request))
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a replica applies only one instance for each decision that it learns",
            "Breaks B2 and B4. C misses the messages about instance 0, and learns the decision of instance 1 first. "
            "When it learns instance 0, it applies only that. Its further questions bring no new decision. GetApplied "
            "at C lacks the second operation for as long as nothing else is submitted.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "while (value := self.paxos.status(self.next)[1]) is not None:",
                    "if (value := self.paxos.status(self.next)[1]) is not None:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "to save memory, the servers remember only the last hundred writes",
            "Breaks B8. An Append is executed, the reply is lost, and the clerk is cut off for a while. Another clerk "
            "completes a hundred Puts, so the servers forget the Append. They execute its retry, and a Get shows the "
            "text twice.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "self.newest: dict[int, int] = {}",
                    """
                    self.newest: dict[int, int] = {}
                    self.recent: list[tuple[int, int]] = []
                    """,
                ),
                Edit(
                    "kvpaxos/server.py",
                    "self.newest[op.client] = op.number",
                    """
                    self.newest[op.client] = op.number
                    self.recent.append((op.client, op.number))
                    if len(self.recent) > 100:
                        client, number = self.recent.pop(0)
                        if self.newest.get(client) == number:
                            del self.newest[client]
                    """,
                ),
            ),
            (),
        ),
    ],
    "lab3_pulled_shards": [
        Mistake(
            "ordinary",
            "a Leave of an unknown group balances the shards",
            "Breaks A7. Two groups have five shards each, and a Move makes that six and four. An operator sends a "
            "Leave for a group that never joined. Query(-1) returns a new configuration, with five shards for each "
            "group.",
            (
                Edit(
                    "shardmaster/machine.py",
                    """
                    elif isinstance(op, RemoveGroup) and op.gid in groups:
                        del groups[op.gid]
                    """,
                    """
                    elif isinstance(op, RemoveGroup):
                        groups.pop(op.gid, None)
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the clerk looks for a new configuration only when it is refused",
            "Breaks B6 and B1. A clerk puts a value at group 1. Group 2 joins, and group 1 leaves, hands over its "
            "shards, and is switched off. The clerk keeps calling the dead servers, which never refuse it. Its next "
            "Get is never answered.",
            (
                Edit(
                    "shardkv/clerk.py",
                    "await self._look_for_newer_config()",
                    """
                    if isinstance(reply, WrongGroup) or not self._config.groups:
                        await self._look_for_newer_config()
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a Query removes its client from the duplicate table",
            "Breaks A9. A clerk's Join of group 2 is delayed on its way to one master, and the clerk completes it at "
            "another. The clerk then sends a Leave of group 2 and a Query, so the masters forget the clerk. The late "
            "Join arrives and is executed again. Query(-1) shows group 2.",
            (
                Edit(
                    "shardmaster/machine.py",
                    "if isinstance(op, ReadConfig):",
                    """
                    if isinstance(op, ReadConfig):
                        if op.seq > self.executed.get(op.client, 0):
                            self.executed.pop(op.client, None)  # the clerk has gone on, so it repeats no older change
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a group skips a configuration in its log only if it is the current one",
            "Breaks B3 and B8. Group 1 has a shard since configuration 1, and configuration 3 gives it to group 2. A "
            "master's reply with configuration 2 reaches a server of group 2 late, so the log holds 2, 3, 2, 3. The "
            "group replaces its copy, and asks for a tenure of group 1 that never existed. GetShards shows the shard "
            "as arriving forever.",
            (
                Edit(
                    "shardkv/machine.py",
                    "if op.config.num == self.config.num + 1:  # Otherwise, the log contains this configuration twice.",
                    "if op.config.num != self.config.num:  # Otherwise, the log contains this configuration twice.",
                ),
            ),
            (),
        ),
    ],
    "lab3_conversations": [
        Mistake(
            "ordinary",
            "a Leave deletes the group from the previous configuration, too",
            "Breaks A2. Groups 1 and 2 join, and Query(2) lists both. Then group 2 leaves. Query(2) now lists only "
            "group 1, although five of its shards belong to group 2.",
            (
                Edit(
                    "shardmaster/machine.py",
                    "shards, groups = list(now.shards), dict(now.groups)",
                    "shards, groups = list(now.shards), now.groups",
                ),
                Edit(
                    "shardmaster/machine.py",
                    "groups[gid] = servers",
                    "groups = {**groups, gid: servers}",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a server pauses after every configuration, even if it is behind",
            "Breaks B3. A group with one server cannot reach the masters while they make 200 configurations. The last "
            "of these gives it a shard. After the partition it applies ten configurations a second. A Get for the "
            "shard takes about 20 seconds, where the rules allow ten.",
            (
                Edit(
                    "shardkv/server.py",
                    """
                    while self.group.config.num < num:
                        await self.host.sleep(APPLY_PAUSE)
                    """,
                    "await self.host.sleep(LOOK_INTERVAL * (0.5 + self.host.random.random()))",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an operation in the log is executed whenever the group still has the data",
            "Breaks B2 and B1. A server of group 1 is cut off from its group, and takes a Get because it still seems "
            "to serve the shard. But the shard has moved, and group 2 has answered a newer Put. Group 1 has not "
            "deleted its copy, because its questions to group 2 are lost. The partition ends, the Get enters the log "
            "after the new configuration, and it returns the old value.",
            (
                Edit(
                    "shardkv/machine.py",
                    "copy = self.serving(op.key)",
                    """
                    # The server has checked the configuration when the request arrived.
                    copies = self.places[shard_of(op.key, len(self.places))].copies if self.places else []
                    copy = copies[-1] if copies and not copies[-1].source else None
                    """,
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "data that arrives counts for any handover of its shard",
            "Breaks B4 and B1. A shard moves from group 1 to group 2. One server's Propose with the data is delayed, "
            "and another server completes the move. The shard moves back, gets a Put, and moves to group 2 again. The "
            "late Propose arrives before the new data, and group 2 serves the old data. A Get misses the Put.",
            (
                Edit(
                    "shardkv/machine.py",
                    "copy = self._arriving(shard, num)",
                    "copy = next((copy for copy in self.places[shard].copies if copy.source), None)",
                ),
            ),
            (),
        ),
    ],
}
