"""The fourth set of 24 mistakes."""

from labs.testing import Edit, Mistake

MISTAKES = {
    "lab1_unseen": [
        Mistake(
            "ordinary",
            "a dead backup stays until there is a successor",
            "Breaks A4. The backup dies while no server is idle. It stays in the view, and the primary "
            "waits for it forever.",
            (Edit("viewservice/server.py", "if successor != backup:", "if successor:"),),
            (),
        ),
        Mistake(
            "subtle",
            "a restarted primary becomes backup even if it has died since",
            "Breaks A4 and A11. The primary restarts while its backup is silent, and then dies. When the "
            "backup returns and is promoted, the dead server becomes its backup, although an idle server is"
            " alive.",
            (
                Edit(
                    "viewservice/server.py",
                    "self._begin(backup, self._backup_for(backup))",
                    "self._begin(backup, primary if restarted else self._backup_for(backup))",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a batch of Gets is not forwarded",
            "Breaks B3. A primary that was replaced, and does not know it, answers a Get with its old value.",
            (
                Edit(
                    "pbservice/server.py",
                    "if not view.backup:",
                    'if not view.backup or {op.kind for op in operations} == {"get"}:',
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the backup takes only the values of a transfer",
            "Breaks B5 and B2. The reply to an Append is lost, a new backup gets the data and takes over, "
            "and it executes the retry again.",
            (
                Edit(
                    "pbservice/server.py", "self.store = request.store", "self.store = Store(request.store.values, {})"
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a new backup pings with the new number at once",
            "Breaks B11. The primary is cut off before the transfer. The empty backup is promoted, and the "
            "service never answers again, even when the old primary is back.",
            (
                Edit(
                    "pbservice/server.py",
                    "elif self.store is None and self.view.backup == self.host.name:\n    number -= 1",
                    "",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the primary gives up a batch after five tries",
            "Breaks B3 and B1. The backup executes an Append, but five replies are lost, and the primary "
            "refuses the clerk. Another clerk's Append comes before the retry. The servers now have "
            "different orders, which shows when the primary dies.",
            (
                Edit(
                    "pbservice/server.py",
                    "while self.view == view:",
                    "for _ in range(5):\n    if self.view != view:\n        break",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the ticket of a transfer is not checked",
            "Breaks B13 and B1. The backup restarts while the view service does not hear the primary, so "
            "the view stays. A late copy of the first transfer reaches it. It is promoted, without the "
            "writes since that transfer.",
            (
                Edit(
                    "pbservice/server.py",
                    "if self._is_backup(request.viewnum) and request.ticket == self.ticket and self.store is None:",
                    "if self._is_backup(request.viewnum) and self.store is None:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a late Get lowers its client's number",
            "Breaks B2 and B9. A clerk does a Get and then an Append. A late copy of the Get sets the "
            "duplicate table back, and a retry of the Append is executed again.",
            (
                Edit(
                    "pbservice/messages.py",
                    'if op.kind == "get":',
                    'if op.kind == "get":\n    self.executed[op.client] = op.number',
                ),
            ),
            (),
        ),
    ],
    "lab2_unseen": [
        Mistake(
            "ordinary",
            "Max is the highest instance in memory",
            "Breaks A11. All peers are done with all instances and forget them. Max falls to -1.",
            (Edit("paxos/paxos.py", "return self._max", "return max(self._instances, default=-1)"),),
            (),
        ),
        Mistake(
            "ordinary",
            "half of the peers count as a majority",
            "Breaks A8. Four peers are split into two pairs, and each pair decides its own value.",
            (
                Edit("paxos/paxos.py", "if 2 * len(yes) > len(self.peers):", "if 2 * len(yes) >= len(self.peers):"),
                Edit(
                    "paxos/paxos.py",
                    "if vote.promised > request.ballot or 2 * (len(yes) + missing) <= len(self.peers):",
                    "if vote.promised > request.ballot or 2 * (len(yes) + missing) < len(self.peers):",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an Accept of the same value keeps the old ballot",
            "Breaks A2. X alone accepts red, and then Y alone accepts blue under a higher ballot. Z gets "
            "red decided with X, which takes the Accept for a duplicate. Y then proposes with X, finds blue"
            " under the highest ballot, and decides it.",
            (
                Edit(
                    "paxos/paxos.py",
                    "instance.accepted, instance.value = request.ballot, request.value",
                    "if instance.accepted < 0 or instance.value != request.value:\n"
                    "    instance.accepted, instance.value = request.ballot, request.value",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a restarted peer refuses only Prepares",
            "Breaks B6. The Accept from X to Y is delayed. Y and Z decide another value, and Y restarts. It"
            " accepts the old Accept, so X decides its own value.",
            (
                Edit(
                    "paxos/paxos.py",
                    "return request.seq >= self.min() and not self.host.lives",
                    "return request.seq >= self.min() and not (self.host.lives and isinstance(request, Prepare))",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "each replica numbers its operations from 1",
            "Breaks B1 and B3. Two replicas submit their first operations at once. The loser takes the "
            "winner's entry for its own, and answers although its operation is never applied.",
            (
                Edit("paxosrsm/rsm.py", "self._next = 0", "self._next = 0\nself._submitted = 0"),
                Edit(
                    "paxosrsm/rsm.py",
                    "self._waiting[self.host.random.getrandbits(62)] = encode(op), result",
                    "self._submitted += 1\nself._waiting[self._submitted] = encode(op), result",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "an idle replica catches up by one instance for each probe",
            "Breaks B4. A replica misses 100 operations, and their proposer dies. When the replica is back "
            "and gets no request, it needs more than a minute to learn them.",
            (Edit("paxosrsm/rsm.py", "if self._waiting or self._lost:", "if self._waiting:"),),
            (),
        ),
        Mistake(
            "ordinary",
            "the clerk retries without a pause",
            "Breaks B11 and A15. A clerk whose calls fail at once calls its servers in a busy loop.",
            (
                Edit(
                    "kvpaxos/clerk.py",
                    "self.servers.rotate(-1)\nawait self.host.sleep(0.02)",
                    "self.servers.rotate(-1)",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a Put of the current value is not recorded",
            "Breaks B8. A Put writes the value that its key already has, and is answered. Another clerk "
            "writes a new value. A late copy of the first Put brings the old value back.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "if op.number > self.executed.get(op.client, 0):",
                    'if op.kind == "put" and self.values.get(op.key) == op.value:\n'
                    '    return Value("")\n'
                    "if op.number > self.executed.get(op.client, 0):",
                ),
            ),
            (),
        ),
    ],
    "lab3_unseen": [
        Mistake(
            "ordinary",
            "the lowest groups get the extra shards",
            "Breaks A3. Groups 2 and 3 have five shards each, and group 1 joins. Four shards move instead of three.",
            (
                Edit(
                    "shardmaster/server.py",
                    "ranking = sorted(gids, key=lambda gid: (-shards.count(gid), gid))",
                    "ranking = sorted(gids)",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a change that moves no shard makes no configuration",
            "Breaks A1 and A2. With ten shards, an eleventh group joins. The Join is answered, but the "
            "group is in no configuration.",
            (
                Edit(
                    "shardmaster/server.py",
                    "if shards != old.shards or groups != old.groups:",
                    "if shards != old.shards:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a Query keeps the number that it was clamped to on arrival",
            "Breaks A1. A master has missed configuration 2, and gets Query(2). It lowers the number to its"
            " own newest before it submits the Query, and returns configuration 1.",
            (
                Edit(
                    "shardmaster/server.py",
                    "config: Config = await self.rsm.submit(request)",
                    "config: Config = await self.rsm.submit(Lookup(min(request.num, len(self.history.configs) - 1)))",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the clerk takes a new number after a refusal",
            "Breaks B2 and B1. The reply to an Append is lost, and the shard moves. The old group refuses "
            "the retry, and the new group executes it again under a new number.",
            (
                Edit(
                    "shardkv/clerk.py",
                    "await self.host.sleep(0.1)",
                    "if reply is not None:\n"
                    "    self.number += 1\n"
                    "    op = Operation(self.client, self.number, kind, key, value)\n"
                    "await self.host.sleep(0.1)",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a leaving shard holds up the next configuration",
            "Breaks B15. A group gives one shard to a group that cannot be reached. It applies no later "
            "configuration, so a shard that it should give to a third group never arrives.",
            (
                Edit(
                    "shardkv/server.py", "while self.group.arriving:", "while self.group.arriving or self.group.outbox:"
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a second delivery is confirmed while the first waits for the log",
            "Breaks B6. A shard is sent twice to a server that is cut off from its group. It confirms the "
            "second copy at once, and the old group deletes the shard. The server dies, and the shard is "
            "lost.",
            (Edit("shardkv/server.py", "await self.receiving[move]", "pass"),),
            (),
        ),
        Mistake(
            "subtle",
            "a deletion removes every copy of its shard",
            "Breaks B6. A shard moves away, back and away again, while the confirmation of the first move "
            "is late. That confirmation also deletes the copy for the last move, which has not arrived yet,"
            " and the shard is lost.",
            (
                Edit(
                    "shardkv/server.py",
                    "self.outbox.pop((op.shard, op.num), None)",
                    "self.outbox = {move: kept for move, kept in self.outbox.items() if move[0] != op.shard}",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the last group keeps only the values when it leaves",
            "Breaks B5 and B7. The reply to an Append is lost, and the last group leaves. The next group "
            "that joins executes the retry again.",
            (Edit("shardkv/server.py", "self.parked[shard] = store", "self.parked[shard] = Store(store.values, {})"),),
            (),
        ),
    ],
}
WITHOUT_WRONG_ANSWER_OR_HANG = {
    "the clerk retries without a pause",
    "an idle replica catches up by one instance for each probe",
}
