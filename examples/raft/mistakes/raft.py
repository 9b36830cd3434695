"""Well-known mistakes with Raft, most of them from the Students' Guide to Raft by Jon Gjengset. Model-written."""

from labs.testing import Edit, Mistake


def mistake(name, why, caught_by, *edits):
    """Each edit is a file, its old lines, and the new ones."""
    return Mistake("", name, why, tuple(Edit(*edit) for edit in edits), (caught_by,))


CHECK = "if prev >= self.log.snapshot_index and self.log.term_at(prev) != request.prev_log_term:"
LATE = "if request.term != self.term:"
MISTAKES = [
    mistake(
        "a heartbeat skips the log check",
        "The leader believes that a follower has entries which it lacks.",
        "test_logs_are_compared",
        ("core.py", CHECK, CHECK.replace("if ", "if request.entries and ")),
    ),
    mistake(
        "the log is cut without a conflict",
        "A late request removes acknowledged entries.",
        "test_late_request",
        (
            "core.py",
            "if index > self.log.snapshot_index and self.log.term_at(index) != entry.term:",
            "if index > max(self.log.snapshot_index, self.commit_index):",
        ),
    ),
    mistake(
        "a refused vote restarts the timer",
        "A candidate with an old log keeps a better one from trying.",
        "test_refused_candidate_does_not_restart_the_timer",
        (
            "raft.py",
            "return await self._answer(reply, restarts_timer=reply.granted)",
            "return await self._answer(reply, restarts_timer=request.term == reply.term)",
        ),
    ),
    mistake(
        "an old leader restarts the timer",
        "A leader that nobody follows delays the next election.",
        "test_old_messages_do_not_restart_the_timer",
        (
            "raft.py",
            "reply = self.core.on_append_entries(request)",
            "reply = self.core.on_append_entries(request)\nself._restart_timer()",
        ),
    ),
    mistake(
        "a candidate does not try again",
        "After a split vote, nobody is elected.",
        "test_late_votes",
        (
            "raft.py",
            'if self.core.role == "leader" or not self.has_timer:',
            'if self.core.role != "follower" or not self.has_timer:',
        ),
    ),
    mistake(
        "a higher term does not clear the vote",
        "A peer can vote for only one other peer, ever.",
        "test_one_vote_in_each_term",
        (
            "core.py",
            'self.term, self.voted_for, self.role, self.leader = term, None, "follower", None',
            'self.term, self.role, self.leader = term, "follower", None',
        ),
    ),
    mistake(
        "an index past the log counts as a match",
        "Entries land at the wrong index.",
        "test_logs_are_compared",
        ("core.py", CHECK, "if self.log.term_at(prev) not in (None, request.prev_log_term):"),
        (
            "core.py",
            "self.commit_index = max(self.commit_index, min(request.leader_commit, prev + len(request.entries)))",
            "covered = min(prev + len(request.entries), self.log.last_index)\n"
            "self.commit_index = max(self.commit_index, min(request.leader_commit, covered))",
        ),
    ),
    mistake(
        "a follower commits to the end of its log",
        "It applies an entry of an old leader.",
        "test_follower_commits_what_it_has_compared",
        (
            "core.py",
            "self.commit_index = max(self.commit_index, min(request.leader_commit, prev + len(request.entries)))",
            "self.commit_index = max(self.commit_index, min(request.leader_commit, self.log.last_index))",
        ),
    ),
    mistake(
        "votes compare the lengths of logs",
        "A peer without a committed entry is elected.",
        "test_votes_need_a_log_that_is_up_to_date",
        (
            "core.py",
            "is_up_to_date = (request.last_log_term, request.last_log_index)"
            " >= (self.log.last_term, self.log.last_index)",
            "is_up_to_date = request.last_log_index >= self.log.last_index",
        ),
    ),
    mistake(
        "an old entry is committed by counting",
        "A later leader replaces it, as in Figure 8.",
        "test_figure_8",
        (
            "core.py",
            "if shared > self.commit_index and self.log.term_at(shared) == self.term:",
            "if shared > self.commit_index:",
        ),
    ),
    mistake(
        "votes of an earlier term count",
        "A term gets two leaders.",
        "test_late_votes",
        ("core.py", LATE, "if request.term != self.term and not isinstance(request, RequestVote):"),
    ),
    mistake(
        "acknowledgements of an earlier term count",
        "An entry is committed although only the leader has it.",
        "test_reply_of_an_earlier_term",
        ("core.py", LATE, 'if request.term != self.term and (self.role != "leader" or reply.term == self.term):'),
    ),
    mistake(
        "match_index comes from the present log",
        "An entry is committed before it was sent.",
        "test_reply_covers_only_its_request",
        (
            "core.py",
            "self._matched(peer, request.prev_log_index + len(request.entries))",
            "self._matched(peer, min(self.log.last_index, request.prev_log_index + MOST_ENTRIES))",
        ),
    ),
    mistake(
        "next_index falls after a refusal of the term",
        "The leader sends entries that the follower has.",
        "test_refusal_about_the_term",
        ("core.py", LATE, 'if request.term != self.term and (self.role != "leader" or reply.term != self.term):'),
    ),
    mistake(
        "the leader backs up one entry at a time",
        "A follower with many wrong entries takes very long to catch up.",
        "test_backing_up",
        (
            "core.py",
            "back = min(reply.retry_from, self._next_index[peer])",
            "back = min(request.prev_log_index, self._next_index[peer])",
        ),
    ),
    mistake(
        "each handler applies entries after its sync",
        "Entries are applied twice.",
        "test_slow_disk_applies_once",
        (
            "raft.py",
            "self._apply()\nawait self._save()\nreturn reply",
            "first = self._applied\nawait self._save()\nself._applied = first\nself._apply()\nreturn reply",
        ),
    ),
    mistake(
        "a vote is saved only with a new term",
        "After a restart, the peer votes again.",
        "test_vote_survives",
        (
            "storage.py",
            "if state != self._saved:",
            "if (state.term, state.log) != (self._saved.term, self._saved.log):",
        ),
    ),
    mistake(
        "a term is saved only with a vote or an entry",
        "After a restart, the peer follows an old leader.",
        "test_vote_survives",
        ("storage.py", "if state != self._saved:", "if state[1:] != self._saved[1:]:"),
    ),
    mistake(
        "the log is saved only when its length changes",
        "After a restart, a replaced entry is back.",
        "test_acknowledged_entries_survive",
        (
            "storage.py",
            "if state != self._saved:",
            "saved = self._saved\n"
            "if (*state[:2], len(state.log.entries)) != (*saved[:2], len(saved.log.entries)) or "
            "state.log.snapshot != saved.log.snapshot:",
        ),
    ),
    mistake(
        "the snapshot is saved apart",
        "A death between the two files leaves the log of one index with the snapshot of another.",
        "test_death_while_saving_a_snapshot",
        (
            "storage.py",
            "self._saved = msgspec.msgpack.decode(data, type=Stable)",
            "state = msgspec.msgpack.decode(data, type=Stable)\n"
            'self._saved = state._replace(log=state.log._replace(snapshot=await self._disk.read("snapshot")))',
        ),
        (
            "storage.py",
            "self._saved = state",
            "if state.log.snapshot != self._saved.log.snapshot:\n"
            "    await self._disk.write(DRAFT, state.log.snapshot)\n"
            "    await self._disk.sync()\n"
            '    await self._disk.rename(DRAFT, "snapshot")\n'
            "    await self._disk.sync()\n"
            "self._saved = state",
        ),
    ),
    mistake(
        "a save after a restart drops the snapshot",
        "The second restart loses the machine's state.",
        "test_all_restart_with_snapshots",
        (
            "raft.py",
            "self._apply()\nself._restart_timer()",
            'self._apply()\nself.core.log = self.core.log._replace(snapshot=b"")\nself._restart_timer()',
        ),
    ),
    mistake(
        "an old snapshot is installed",
        "The peer loses what it has applied.",
        "test_old_snapshot",
        ("core.py", "if self._follow(request) and index > self.commit_index:", "if self._follow(request):"),
    ),
    mistake(
        "a snapshot gets the commit index",
        "The entries between the two indexes are missing from it.",
        "test_snapshot_after_a_restart",
        ("raft.py", "self.core.compact(index, data)", "self.core.compact(self.core.commit_index, data)"),
    ),
    mistake(
        "the term is read after the sync",
        "A deposed leader sends entries in the term of another.",
        "test_deposed_while_saving",
        (
            "raft.py",
            "self.host.spawn(self._call(peer, request))",
            "if isinstance(request, AppendEntries):\n"
            "    request.term = self.core.term\n"
            "self.host.spawn(self._call(peer, request))",
        ),
    ),
    mistake(
        "a request waits for its index",
        "An Append is reported as done, but another command got its place.",
        "test_index_is_taken",
        ("server.py", "waiter = request.op, result", "waiter = index, result"),
        ("server.py", "if wanted == op and not result.done():", "if wanted == index and not result.done():"),
    ),
    mistake(
        "the leader answers a Get from its data",
        "A deposed leader returns an old value.",
        "test_old_leader_answers_no_get",
        (
            "server.py",
            "index = self.raft.submit(msgspec.json.encode(request.op).decode())",
            'if request.op.kind == "get" and self.raft.core.role == "leader":\n'
            "    return self.store.execute(request.op)\n"
            "index = self.raft.submit(msgspec.json.encode(request.op).decode())",
        ),
    ),
    mistake(
        "the snapshot lacks the duplicate table",
        "A retry after a restart is executed again.",
        "test_retry_after_a_snapshot",
        (
            "server.py",
            "self.raft.compact(index, msgspec.msgpack.encode(self.store))",
            "self.raft.compact(index, msgspec.msgpack.encode(Store(self.store.values, {})))",
        ),
    ),
    mistake(
        "a refusal cuts the log at the commit index",
        "A request that overtakes another removes acknowledged entries.",
        "test_history_of_logs",
        (
            "core.py",
            "return Appended(self.term, False, self._retry_from(prev))",
            "retry_from = self._retry_from(prev)\n"
            "self.log = self.log.continued(self.commit_index, [])\n"
            "return Appended(self.term, False, retry_from)",
        ),
    ),
    mistake(
        "the leader commits the upper median",
        "Two of four copies commit an entry.",
        "test_history_of_four_peers",
        ("core.py", "shared = copies[self.majority - 1]", "shared = sorted(copies)[len(copies) // 2]"),
    ),
    mistake(
        "a snapshot clears the vote",
        "The peer votes twice in a term.",
        "test_history_with_snapshots",
        ("core.py", "self.commit_index = index", "self.commit_index, self.voted_for = index, None"),
    ),
    mistake(
        "a mismatch is answered without a sync",
        "After a restart, the peer has forgotten the term of its reply.",
        "test_history_with_restarts",
        (
            "raft.py",
            "reply = self.core.on_append_entries(request)",
            "reply = self.core.on_append_entries(request)\n"
            "if reply.retry_from:\n"
            "    self._restart_timer()\n"
            "    return reply",
        ),
    ),
    mistake(
        "the term in the reply to a snapshot is ignored",
        "A deposed leader believes that its snapshot was installed.",
        "test_history_with_snapshots",
        ("core.py", "self._adopt(reply.term)", "if not isinstance(reply, Installed):\n    self._adopt(reply.term)"),
    ),
    mistake(
        "a restored snapshot answers all waiting requests",
        "An Append whose entry was replaced is reported as done.",
        "test_sweep_of_an_append",
        (
            "server.py",
            "self.store = msgspec.msgpack.decode(data, type=Store)",
            "self.store = msgspec.msgpack.decode(data, type=Store)\n"
            "for op, result in self._waiting:\n"
            "    if not result.done():\n"
            "        result.set_result(self.store.values.get(op.key, ''))",
        ),
    ),
]
