"""Correct solutions of the Raft lab that use the freedom of its assignment, and solutions that end after a step."""

from labs.course.mistakes import Edit
from tests.solutions.variant import Variant


def timeouts(shortest, longest):
    return [Edit("raft.py", "ELECTION_TIMEOUT: Final = (0.4, 0.8)", f"ELECTION_TIMEOUT = {shortest}, {longest}")]


def before(file, line, new):
    return Edit(file, line, f"{new}\n{line}")


def unwritten(*lines):
    return [Edit("raft.py", line, "raise NotImplementedError") for line in lines]


SEND = "return AppendEntries(self.term, self.me, prev, prev_term, [*log.after(prev)[:MOST_ENTRIES]], self.commit_index)"
DESIGNS = {
    "shortest election timeouts": timeouts(0.15, 0.3),
    "longest election timeouts": timeouts(1.0, 1.5),
    "no-op entries": [before("core.py", "self._match_index = dict.fromkeys(self.others, 0)", "self.submit(None)")],
    "pipelining": [before("core.py", SEND, "self._next_index[peer] = min(log.last_index, prev + MOST_ENTRIES) + 1")],
}
STEP_C = unwritten("self.core.compact(index, data)", "reply = self.core.on_install_snapshot(request)")
STEP_B = [*STEP_C, Edit("raft.py", "self._storage = Storage(host.disk)", "self._storage = Storage(None)")]
STEP_A = [
    *STEP_B,
    *unwritten("index = self.core.submit(command)"),
    before("core.py", "prev = request.prev_log_index", "return Appended(self.term, True)"),
]
RAFT = [
    *(Variant(name, "raft", edits) for name, edits in DESIGNS.items()),
    Variant("up to step A", "raft", STEP_A, {"test_history_of_elections": "passed"}),
    Variant("up to step B", "raft", STEP_B, {"test_history_of_logs": "passed", "test_history_of_four_peers": "passed"}),
    Variant("up to step C", "raft", STEP_C, {"test_history_with_restarts": "passed"}),
]
