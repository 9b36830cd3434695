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
        "the backup does not pause when the primary refuses it the data",
        "It keeps a primary busy that does not know the view yet.",
        (
            Edit(SERVER, "await self.host.sleep(PAUSE)\ncontinue", "continue"),
            Edit(SERVER, "reply = Refused()", "reply = Refused()\nawait self.host.sleep(PAUSE)"),
        ),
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
        "a confirmation counts although the view has changed",
        "A replaced primary answers from the data that it has deleted.",
        (Edit(SERVER, "return isinstance(reply, Done) and self.view is view", "return isinstance(reply, Done)"),),
        ("test_replaced_while_requests_wait",),
    ),
    Mistake(
        "",
        "a primary takes any view in which it is primary",
        "After a late reply to a Ping, it answers a Put without its backup.",
        (
            Edit(
                SERVER,
                "if view.viewnum > self.view.viewnum:",
                "if view.viewnum > self.view.viewnum or (view != self.view and view.primary == self.host.name):",
            ),
            Edit(SERVER, "return self.announced == self.view.viewnum", "return self.announced >= self.view.viewnum"),
        ),
        ("test_late_replies_to_pings",),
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
        "the backup confirms operations before it has the data",
        "Data that is already on its way overwrites them.",
        (
            Edit(
                SERVER,
                "if view.backup != self.host.name or view.viewnum != request.viewnum or not self._is_working():",
                "if view.backup != self.host.name or view.viewnum != request.viewnum:",
            ),
        ),
        ("test_overtaken_transfer",),
    ),
    Mistake(
        "",
        "the backup stores data that it asked for in an older view",
        "A late reply replaces the data of the current view.",
        (Edit(SERVER, "if self.view is not view:", "if self.view is not view and isinstance(reply, Refused):"),),
        ("test_overtaken_transfer",),
    ),
    Mistake(
        "",
        "a confirmation counts although the backup has fetched the data again",
        "The restarted backup lacks a Put that the primary answers.",
        (Edit(SERVER, "if self.parts_sent != parts_sent:", "if False:"),),
        ("test_backup_restarts_in_its_view",),
    ),
]

STATES = [
    Mistake(
        "",
        "the only transfer of a view begins before the acknowledgement",
        "If the backup restarts before that, no new view begins, and it never gets the data again.",
        (
            Edit(
                SERVER,
                "self.enter(view)",
                """
                self.enter(view)
                if self.state is State.CLAIMING and view.backup:
                    self.state = State.SERVING
                    self.host.spawn(self.lead(view))
                """,
            ),
        ),
        ("test_backup_restarts_in_its_view",),
    ),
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

MISTAKES = {"lab1_one_at_a_time": ONE_AT_A_TIME, "lab1_pulling_backup": PULLING_BACKUP, "lab1_states": STATES}
