"""Mistakes from which the tests of lab 1 have learned."""

from labs.course.mistakes import Edit, Mistake

CLERK = "pbservice/clerk.py"
SERVER = "pbservice/server.py"

GET_VIEW = "self.primary = (await self.host.call(self.viewserver, GetView())).primary"
GET_PART = "reply = await self.host.call(view.primary, GetPart(view.viewnum, len(values)), PATIENCE)"
FAILED_CALL = "pass  # The request may have been executed. The retry is harmless, because it has the same number."

ONE_AT_A_TIME = [
    Mistake(
        "",
        "the clerk does not pause while there is no primary",
        "It keeps the view service busy.",
        (Edit(CLERK, "if not self.primary:", "while not self.primary:"),),
        ("test_clerk_keeps_trying",),
    ),
    Mistake(
        "",
        "the clerk does not pause after a failed call to the primary",
        "It keeps the view service busy until the primary is replaced.",
        (Edit(CLERK, FAILED_CALL, 'if self.primary:\n    self.primary = ""\n    continue'),),
        ("test_clerk_keeps_trying",),
    ),
    Mistake(
        "",
        "the clerk waits for the view service without a timeout",
        "One lost GetView stops it forever.",
        (Edit(CLERK, GET_VIEW, GET_VIEW.replace("GetView()", 'GetView(), float("inf")')),),
        ("test_long_outage",),
    ),
    Mistake(
        "",
        "the backup waits for the data without a timeout",
        "One lost request stops the service.",
        (Edit(SERVER, GET_PART, GET_PART.replace("PATIENCE", 'float("inf")')),),
        ("test_few_calls",),
    ),
    Mistake(
        "",
        "a failed forward is repeated in whatever view is current",
        "A replaced primary gets the new backup's confirmation, and answers from the data that it has deleted.",
        (
            Edit(
                SERVER,
                "except CallFailed:\n    return False",
                """
                except CallFailed:
                    await self.host.sleep(PAUSE)
                    return bool(self.view.backup) and await self._is_confirmed(self.view, operation)
                """,
            ),
        ),
        ("test_replaced_while_requests_wait",),
    ),
    Mistake(
        "",
        "the backup adds the transfer to its old data",
        "It keeps an Append that the primary has not executed, and the two then differ in the order.",
        (
            Edit(SERVER, "self.values, self.executed = {}, {}", ""),
            Edit(
                SERVER,
                "self.values, self.executed = values, reply.executed",
                "self.values |= values\nself.executed |= reply.executed",
            ),
        ),
        ("test_backup_comes_back",),
    ),
    Mistake(
        "",
        "the primary notes only the view of its last transfer, and no restarted backup is promoted",
        "If the view service cannot see the restart, the backup takes over without a Put that the primary answers.",
        (
            Edit(SERVER, "self.parts_sent += 1", "self.parts_sent = request.viewnum"),
            Edit(
                SERVER,
                "if view.backup != self.host.name or view.viewnum != request.viewnum or not self._is_working():",
                "if view.backup != self.host.name or not view.viewnum == request.viewnum == self.ready:",
            ),
            Edit(
                "viewservice/views.py",
                "waits_for_data = server.restarted and ping.me == self.view.backup and "
                "ping.viewnum < self.view.viewnum",
                "waits_for_data = server.restarted and ping.me == self.view.backup",
            ),
        ),
        ("test_late_confirmation",),
    ),
]

STATES = [
    Mistake(
        "",
        "a server keeps its store in each view, and operations travel between the parts of a transfer",
        "If the service loses its very first Append, a former backup still has it.",
        (
            Edit(
                SERVER,
                "self.store = Store()\nfor _, answer in self.waiting.values():",
                "for _, answer in self.waiting.values():",
            ),
        ),
        ("test_backup_comes_back",),
    ),
]

PULLING_BACKUP = [
    Mistake(
        "",
        "the next Ping does not correct a late Ping(0)",
        "The view service waits forever for a dead backup, although the primary has the data.",
        (
            Edit(
                "viewservice/views.py",
                "self.restarted.discard(server)  # if it was there, an old Ping(0) had arrived late",
                "pass",
            ),
        ),
        ("test_short_orders",),
    ),
]

UNSEEN = [
    Mistake(
        "",
        "a transfer names no life of the backup, and no restarted backup is promoted",
        "If the view service cannot see the restart, the backup takes over with the data of an old transfer.",
        (
            Edit(
                SERVER,
                "if self._is_backup(request.viewnum) and request.ticket == self.ticket and self.store is None:",
                "if self._is_backup(request.viewnum) and self.store is None:",
            ),
            Edit(
                "viewservice/server.py",
                "if self._alive(backup) and self.heard[backup].viewnum == self.view.viewnum:",
                "if self._alive(backup) and self.heard[backup].viewnum == self.view.viewnum "
                "and not self.backup_restarted:",
            ),
        ),
        ("test_old_data_for_a_restarted_backup",),
    ),
]

MISTAKES = {
    "lab1_one_at_a_time": ONE_AT_A_TIME,
    "lab1_pulling_backup": PULLING_BACKUP,
    "lab1_states": STATES,
    "lab1_unseen": UNSEEN,
}
