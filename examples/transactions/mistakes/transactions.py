"""Mistakes with two-phase commit over shards. Model-written."""

from labs.testing import Edit, Mistake


def mistake(name, why, caught_by, file, old, new):
    """Return a mistake that needs one edit."""
    return Mistake("", name, why, (Edit(file, old, new),), (caught_by,))


TELL = "await asyncio.gather(*(self._groups.call(servers, decision) for servers, decision in decisions))"
MOVES = 'if each.state == "leaving" and not any(self.store.holding(key) is each for key in self.locked)'
PREPARED = "[key for votes in self.votes.values() for keys in votes.prepared.values() for key in keys]"
FREE = 'return all(self.store.holding(key).state == "serving" and key not in self.locked for key in keys)'
RECORD = "self.store.holding(min(op.keys)).executed[op.client] = op.number, result"
FORGET = "votes.forget(decision.decided_below)"
SUBMIT = "begun: Attempt | Result | Refused | WrongGroup = await self.rsm.submit(op)"
MISTAKES = [
    mistake(
        "Abort is best effort",
        "After a long outage, a participant's keys stay locked.",
        "test_sweep_with_an_outage",
        "server.py",
        TELL,
        'within = 5.0 if isinstance(attempt.outcome, Refused) else float("inf")\n'
        + TELL.replace("decision)", "decision, within)"),
    ),
    mistake(
        "the coordinator aborts too early",
        "A slow participant never gets to commit.",
        "test_sweep_with_an_outage",
        "server.py",
        "VOTE_WITHIN: Final = 1.5",
        "VOTE_WITHIN: Final = 0.3",
    ),
    mistake(
        "the coordinator aborts too late",
        "A silent participant blocks the keys of other groups.",
        "test_sweep_with_an_outage",
        "server.py",
        "return await asyncio.wait_for(self._groups.call(participant.servers, prepare, VOTE_WITHIN), ABORT_AFTER)",
        "return await self._groups.call(participant.servers, prepare, 7.0)",
    ),
    mistake(
        "a move sees only the smallest key",
        "The coordinator's second shard moves before the decision, and the write to it is lost.",
        "test_sweep_of_a_multi_put",
        "core.py",
        MOVES,
        MOVES.replace(
            "self.locked", f"[min(a.op.keys) for a in self.attempts.values() if a.outcome is None] + {PREPARED}"
        ),
    ),
    mistake(
        "a move ignores the locks of a reader",
        "The coordinator reads a shard that it has deleted.",
        "test_sweep_of_a_multi_get",
        "core.py",
        MOVES,
        MOVES.replace(
            "self.locked", 'self.locked - {k for a in self.attempts.values() if a.op.kind == "get" for k in a.own_keys}'
        ),
    ),
    mistake(
        "the coordinator locks only the smallest key",
        "Its other keys can change or move during the attempt.",
        "test_sweep_of_a_multi_get",
        "core.py",
        "self.locked.update(own_keys)",
        "self.locked.add(min(own_keys))",
    ),
    mistake(
        "a participant checks only its first key",
        "Two attempts hold the same lock.",
        "test_sweep_of_a_multi_put",
        "core.py",
        "if is_late or not self._are_free(prepare.keys):",
        "if is_late or not self._are_free(prepare.keys[:1]):",
    ),
    mistake(
        "the coordinator checks only the smallest key",
        "It reads a key whose Commit is still on its way.",
        "test_sweep_of_a_multi_put",
        "core.py",
        "if not self._are_free(own_keys):",
        "if not self._are_free([min(own_keys)]):",
    ),
    mistake(
        "only the first shard must be serving",
        "A transaction reads a shard that has not arrived.",
        "test_sweep_of_a_move",
        "core.py",
        FREE,
        FREE.replace("holding(key)", "holding(keys[0])"),
    ),
    mistake(
        "the data of an earlier move is installed",
        "The writes between the two moves are lost.",
        "test_sweep_of_a_move",
        "shards.py",
        'if give.num == self.config.num and self.holdings[give.shard].state == "arriving":',
        'if self.holdings[give.shard].state == "arriving":',
    ),
    mistake(
        "a decided attempt counts as ended",
        "A participant drops an attempt whose Commit is late.",
        "test_sweep_of_a_multi_put",
        "core.py",
        FORGET,
        f"""{FORGET}
for old in [each for each in votes.prepared if each < votes.decided_below]:
    self.locked.difference_update(votes.prepared.pop(old))""",
    ),
    mistake(
        "a participant remembers only a few ended attempts",
        "A late Prepare locks its keys forever.",
        "test_sweep_of_a_multi_put",
        "core.py",
        FORGET,
        f"{FORGET}\ndel votes.ended[:-3]",
    ),
    mistake(
        "a new configuration clears the ended attempts",
        "A late Prepare locks its keys forever.",
        "test_sweep_of_a_multi_put",
        "core.py",
        "self.store.adopt(entry.config)",
        "self.store.adopt(entry.config)\nself.votes = {gid: each for gid, each in self.votes.items() if each.prepared}",
    ),
    mistake(
        "a late Commit unlocks its keys again",
        "A later attempt loses its locks.",
        "test_sweep_of_a_multi_put",
        "core.py",
        "self.store.write(keys, decision.writes)",
        "self.store.write(keys, decision.writes)\nself.locked.difference_update(decision.writes)",
    ),
    mistake(
        "an operation within a group is recorded at its first key",
        "A retry is executed again.",
        "test_sweep_within_a_group",
        "core.py",
        RECORD,
        RECORD.replace("min(op.keys)", "min(op.keys) if attempt.participants else op.keys[0]"),
    ),
    mistake(
        "a shard moves without the replies",
        "The retry of a MultiGet gets no values.",
        "test_sweep_of_a_multi_get",
        "core.py",
        "Give(each.since, shard, each.values, each.executed)",
        "Give(each.since, shard, each.values, {ck: (last[0], Result({})) for ck, last in each.executed.items()})",
    ),
    mistake(
        "a read within a group skips the log",
        "A server that is cut off returns old values.",
        "test_sweep_with_failing_servers",
        "server.py",
        SUBMIT,
        f"""if op.kind == "get" and self.group._are_free(op.keys):
    return Result(self.group.store.read(op.keys))
{SUBMIT}""",
    ),
    mistake(
        "a participant never forgets an abort",
        "Its records grow with each conflict.",
        "test_forgetting",
        "core.py",
        FORGET,
        f"{FORGET}\nif isinstance(decision, TxAbort):\n    votes.prepared[-1 - decision.attempt] = []",
    ),
]
