"""The fifth set of 24 mistakes."""

from labs.testing import Edit, Mistake

MISTAKES = {
    "lab1_unseen": [
        Mistake(
            "ordinary",
            "a backup may be promoted with any number but 0",
            "Breaks B11. A new backup still waits for its copy, and pings with the number of the view before. The "
            "primary is cut off for a second. The empty backup becomes primary, although the view must stay as it is.",
            (
                Edit(
                    "viewservice/server.py",
                    "if self._alive(backup) and self.heard[backup].viewnum == self.view.viewnum:",
                    "if self._alive(backup) and self.heard[backup].viewnum > 0:",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "dead idle servers are never forgotten",
            "Breaks A9. Thousands of idle servers with different names ping once and die. The view service keeps an "
            "entry for each, so its memory grows without a limit.",
            (
                Edit(
                    "viewservice/server.py",
                    "members = (self.view.primary, self.view.backup)\n"
                    "self.heard = {name: heard for name, heard in self.heard.items() if name in members or "
                    "self._alive(name)}",
                    "",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a late Ping of the primary undoes its acknowledgement",
            "Breaks A4 and A8. The primary acknowledges view 2. A late Ping(1) of it arrives, and it dies before its "
            "next Ping. The view counts as not acknowledged, so the backup is never promoted.",
            (
                Edit(
                    "viewservice/server.py",
                    "elif me == self.view.primary and viewnum == self.view.viewnum:\n    self.acknowledged = True",
                    "elif me == self.view.primary and viewnum > 0:\n"
                    "    self.acknowledged = viewnum == self.view.viewnum",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a server drops its data only when it becomes idle",
            "Breaks B5 and B1. The primary is cut off and replaced, and the new primary executes a Put alone. The old"
            " one returns as backup, keeps its old data, and gets no transfer. When it is promoted, the Put is lost.",
            (
                Edit(
                    "pbservice/server.py",
                    "if view.primary != self.host.name:\n    self.store = None\n    return",
                    "if view.primary != self.host.name:\n"
                    "    if view.backup != self.host.name:\n"
                    "        self.store = None\n"
                    "    return",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the transfer begins only with the next operation",
            "Breaks B5. A backup joins after the last Put, and no clerk sends anything. The primary dies some seconds"
            " later. The backup never got the data, so the service stops forever.",
            (
                Edit(
                    "pbservice/server.py",
                    "if not view.backup:",
                    "if not view.backup or not operations:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a transfer also counts as the confirmation of the waiting batch",
            "Breaks B3 and B1. A Put is in the first batch that reaches a new backup, which asks for the data. The "
            "primary sends its store, which lacks the Put, and answers the clerk without forwarding the batch again. "
            "When the primary dies, the Put is lost.",
            (
                Edit(
                    "pbservice/server.py",
                    "await self.host.call(view.backup, Transfer(view.viewnum, reply.ticket, store), 2 * TIMEOUT)",
                    "await self.host.call(view.backup, Transfer(view.viewnum, reply.ticket, store), 2 * TIMEOUT)\n"
                    "return self.view == view",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a backup that has the data takes another transfer of the same view",
            "Breaks B13 and B1. The backup gets its transfer, and confirms a Put. A late copy of the transfer, with "
            "the right view and ticket, replaces its data. When the primary dies, the Put is lost.",
            (
                Edit(
                    "pbservice/server.py",
                    "if self._is_backup(request.viewnum) and request.ticket == self.ticket and self.store is None:",
                    "if self._is_backup(request.viewnum) and request.ticket == self.ticket:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a primary without data and without a backup takes itself for the first",
            "Breaks B1 and A4. A primary without a backup executes a Put, and restarts. The service must stop. "
            "Instead, the server begins with an empty store, and a Get returns the empty string.",
            (
                Edit(
                    "pbservice/server.py",
                    "if view.viewnum == 1:",
                    "if self.store is None and not view.backup:",
                ),
            ),
            (),
        ),
    ],
    "lab2_unseen": [
        Mistake(
            "ordinary",
            "a proposer adopts the first accepted value that it hears of",
            "Breaks A3. Only X accepts red. Y and Z then decide blue under a higher ballot, but only Y knows that. X "
            "tries again with Z. Its own promise comes first and reports red, so red is decided, too.",
            (
                Edit(
                    "paxos/paxos.py",
                    "best = max(promises, key=lambda vote: vote.accepted)",
                    "best = next((vote for vote in promises if vote.accepted >= 0), promises[0])",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the pause of a proposer grows without a limit",
            "Breaks A15 and B9. A proposer has no majority for two minutes. When the partition heals, it sleeps on "
            "for tens of seconds before it tries again.",
            (
                Edit(
                    "paxos/paxos.py",
                    "limit = min(1.5 * limit, 0.5)",
                    "limit *= 1.5",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a confirmed announcement clears all decisions that wait for that peer",
            "Breaks A9. A proposer decides instance 1 while its announcement of instance 0 is on the way to a peer. "
            "The reply removes both from the list. Instance 1 stays pending at that peer forever, unless it proposes "
            "there.",
            (
                Edit(
                    "paxos/paxos.py",
                    "for seq in batch:\n    untold.pop(seq, None)",
                    "untold.clear()",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a proposer keeps its promises for the next ballot",
            "Breaks A8 and A3. X gets its promises, but its Accepts for red are lost. Y and Z decide blue. X repeats "
            "only the phase that failed, under a higher ballot and with the old promises, so red is decided, too.",
            (
                Edit(
                    "paxos/paxos.py",
                    "size, limit = len(self.peers), 0.02",
                    "size, limit = len(self.peers), 0.02\npromises: list[Vote] = []",
                ),
                Edit(
                    "paxos/paxos.py",
                    "if promises := await self._phase(instance, Prepare(self._dones, seq, ballot)):",
                    "if promises := promises or await self._phase(instance, Prepare(self._dones, seq, ballot)):",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a replica calls Done with the highest instance that it knows of",
            "Breaks B5, B2 and B4. A replica misses several decisions, and then hears of a later instance. After it "
            "has applied the first one that it missed, it is done with all of them. They are forgotten, and it never "
            "catches up.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "self.paxos.done(self._next)",
                    "self.paxos.done(self.paxos.max())",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a replica steps over forgotten instances",
            "Breaks B6 and B2. A replica votes in an instance, and restarts before the announcement reaches it. All "
            "earlier instances are forgotten. It goes on at Min, and applies the new decisions to its empty state. "
            "GetApplied shows a list that lacks its beginning.",
            (
                Edit(
                    "paxosrsm/rsm.py",
                    "_, entry = self.paxos.status(self._next)",
                    "self._next = max(self._next, self.paxos.min())\n_, entry = self.paxos.status(self._next)",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a repeated Get is answered like a repeated write",
            "Breaks B8 and linearizability. The reply to a Get is lost, and the clerk sends the Get again. The server"
            " skips it as a duplicate, and returns the empty string for a key that has a value.",
            (
                Edit(
                    "kvpaxos/server.py",
                    'if op.kind == "get":\n'
                    '    return Value(self.values.get(op.key, ""))\n'
                    "if op.number > self.executed.get(op.client, 0):\n"
                    "    self.executed[op.client] = op.number",
                    "if op.number > self.executed.get(op.client, 0):\n"
                    "    self.executed[op.client] = op.number\n"
                    '    if op.kind == "get":\n'
                    '        return Value(self.values.get(op.key, ""))',
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the duplicate table counts a client's writes instead of storing its number",
            "Breaks B8. A clerk sends a Get as request 1, and an Append as request 2, whose reply is lost. The table "
            "has counted only one request, so the retry looks new, and the text is appended twice.",
            (
                Edit(
                    "kvpaxos/server.py",
                    "self.executed[op.client] = op.number",
                    "self.executed[op.client] = self.executed.get(op.client, 0) + 1",
                ),
            ),
            (),
        ),
    ],
    "lab3_unseen": [
        Mistake(
            "ordinary",
            "a Join of an existing group is executed again",
            "Breaks A7. Group 1 joins a second time, with other servers, or after Moves have made the shares uneven. "
            "There is a new configuration, which replaces its servers or undoes the Moves.",
            (
                Edit(
                    "shardmaster/server.py",
                    'if op.kind == "join" and op.gid not in groups and op.gid != NOBODY:',
                    'if op.kind == "join" and op.gid != NOBODY:',
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "the share of a group is at least one shard",
            "Breaks A3. Twelve groups share ten shards, and a group with a shard leaves. Its shard goes to a group "
            "that already has one. That group then has two shards, while others have none.",
            (
                Edit(
                    "shardmaster/server.py",
                    "share, extra = divmod(len(shards), len(gids))",
                    "share, extra = max(1, len(shards) // len(gids)), len(shards) % len(gids)",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a master answers a Join at once if its own replica has the group",
            "Breaks A10, A1 and A5. A master is cut off, and misses the Leave of group 1. A clerk asks it to let "
            "group 1 join again. It still sees the group, and answers without the log. No later Query shows the Join.",
            (
                Edit(
                    "shardmaster/server.py",
                    "await self.rsm.submit(request)",
                    'if request.kind != "join" or request.gid not in self.history.configs[-1].groups:\n'
                    "    await self.rsm.submit(request)",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "only the first server of a group sends shards",
            "Breaks B8 and B4. The first of a group's three servers is dead when a shard moves away. The other two "
            "stop serving the shard, but do not send it. Its clerks wait forever.",
            (
                Edit(
                    "shardkv/server.py",
                    "self.dialer = Dialer(host)",
                    "self.dialer = Dialer(host)\nself.is_sender = host.name == servers[0]",
                ),
                Edit(
                    "shardkv/server.py",
                    "while store := self.group.outbox.get((shard, num)):",
                    "while self.is_sender and (store := self.group.outbox.get((shard, num))):",
                ),
            ),
            (),
        ),
        Mistake(
            "ordinary",
            "a server hands over one shard after the other",
            "Breaks B15. Group 1 gives a shard to group 2, which cannot be reached, and then one to group 3. The "
            "second shard waits behind the first, so nobody serves it as long as group 2 is away.",
            (
                Edit(
                    "shardkv/server.py",
                    "self.dialer = Dialer(host)",
                    "self.dialer = Dialer(host)\nself.sending = asyncio.Lock()",
                ),
                Edit(
                    "shardkv/server.py",
                    "while store := self.group.outbox.get((shard, num)):\n"
                    "    if await self.dialer.once(servers, Deliver(shard, num, store)):\n"
                    "        await self.rsm.submit(Discard(shard, num))\n"
                    "    else:\n"
                    "        await self.host.sleep(PAUSE)",
                    "async with self.sending:\n"
                    "    while store := self.group.outbox.get((shard, num)):\n"
                    "        if await self.dialer.once(servers, Deliver(shard, num, store)):\n"
                    "            await self.rsm.submit(Discard(shard, num))\n"
                    "        else:\n"
                    "            await self.host.sleep(PAUSE)",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a delivery in the log is checked only for its configuration",
            "Breaks B1. A server of the new group takes a shard's data while it is cut off from its peers. They get "
            "the data, too, and execute a Put. When the server returns, its copy enters the log and undoes the Put.",
            (
                Edit(
                    "shardkv/server.py",
                    "case Deliver() if self.expects(op.shard, op.num):",
                    "case Deliver() if op.num == self.config.num:",
                ),
                Edit(
                    "shardkv/server.py",
                    "self.arriving.remove(op.shard)",
                    "self.arriving.discard(op.shard)",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "a group refuses a delivery of an earlier configuration",
            "Breaks B6. The new group takes a shard, its replies are lost, and it goes on to the next configuration. "
            "It refuses every retry. Clerks notice nothing, but the old group keeps its copy, and sends it forever.",
            (
                Edit(
                    "shardkv/server.py",
                    "if request.num > self.group.config.num:",
                    "if request.num != self.group.config.num:",
                ),
            ),
            (),
        ),
        Mistake(
            "subtle",
            "the last group still keeps its shards aside after it has passed them on",
            "Breaks B7, B4 and B1. Group 1 leaves as the last group. Group 2 joins, gets the data, and executes a "
            "Put. When that shard returns to group 1, it serves the copy from its Leave at once, and the Put is lost.",
            (
                Edit(
                    "shardkv/server.py",
                    "store = self.serving.pop(shard, None) or self.parked.pop(shard, None)",
                    "store = self.serving.pop(shard, None) or self.parked.get(shard)",
                ),
            ),
            (),
        ),
    ],
}

WITHOUT_WRONG_ANSWER_OR_HANG = {
    "dead idle servers are never forgotten",
    "the pause of a proposer grows without a limit",
    "a group refuses a delivery of an earlier configuration",
}
