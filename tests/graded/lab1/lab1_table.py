"""The state table of lab 1: who holds which view."""

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Any, Final

from common.protocol import GetView, View
from common.wire import Request
from labs.testing import Cell, SeenCall, StateTable, records_in

LOGGED: Final = re.compile(r"\bview (\d{1,9}):? primary ([^\s,]+),? backup ([^\s,]+)", re.IGNORECASE)
NOBODY: Final = ("none", "nobody", "-", '""', "''")


class Views(StateTable):
    """The view of the view service, and the newest one that it has told each server and clerk."""

    title = "Views"
    legend = "Each row shows the last view that this server or clerk is known to have got."
    facts = ("view", "primary", "backup", "last Ping")

    def __init__(self) -> None:
        super().__init__()
        self._newest: dict[str, int] = {}

    def forget(self, server: str) -> None:
        super().forget(server)
        self._newest.pop(server, None)
        if self.roles.get(server) == "viewserver" and not self._is_unrelated(server):
            # The servers that the test plays begin anew, too.
            for name in self._newest.keys() - self.roles.keys():
                self.forget(name)

    def _is_unrelated(self, server: str) -> bool:
        """Whether this is a view server, and the failure is about another one."""
        asked = self.failure_subject.asked
        return server != asked and self.roles.get(server) == self.roles.get(asked) == "viewserver"

    def questions(self, server: str) -> Iterable[Request[Any]]:
        return [GetView()] if self.roles[server] == "viewserver" else []

    def shows_row(self, server: str, story: Collection[str]) -> bool:
        """Always show the view service, which has the current view."""
        return (self.roles[server] == "viewserver" and not self._is_unrelated(server)) or server in story

    def sent(self, call: SeenCall) -> None:
        if call.method == "Ping" and not self._is_unrelated(call.dst):
            match call.request:
                case {"viewnum": int(number)}:
                    self._pings(self._caller(call), number)

    def _pings(self, name: str, number: int) -> None:
        before = self.number(name, "last Ping")
        self.put(name, "last Ping", Cell(str(number), number))
        if number == self.number(name, "view"):
            self._label(name)
        elif 0 < number < before:
            self.label(name, f"pings with view {number} after {before}")

    def answered(self, call: SeenCall) -> None:
        for view in self._views(call):
            self._show(call.dst, view)

    def returned(self, call: SeenCall) -> None:
        if call.src in self.roles or (call.method == "Ping" and not self._is_unrelated(call.dst)):
            for view in self._views(call):
                if view.viewnum >= self.number(self._caller(call), "view"):
                    self._show(self._caller(call), view)

    def logged(self, server: str, line: str) -> None:
        """Read views from logs, too, because a trace of real processes may lack the Pings."""
        if (found := LOGGED.search(line)) and int(found[1]) > self.number(server, "view"):
            primary, backup = ("" if name.lower() in NOBODY else name.strip("'\"") for name in found.groups()[1:])
            self._show(server, View(int(found[1]), primary, backup))

    def _caller(self, call: SeenCall) -> str:
        """Return the sender of a request, or the server that the test plays."""
        match call.request:
            case {"me": str(name)} if call.src not in self.roles:
                return name
        return call.src

    def _views(self, call: SeenCall) -> Iterator[View]:
        if call.method == "Ping" or self.roles.get(call.dst) == "viewserver":
            for record in records_in(call.reply):
                match record:
                    case {"viewnum": int(number), "primary": str(primary), "backup": str(backup)}:
                        yield View(number, primary, backup)

    def _show(self, name: str, view: View) -> None:
        is_new = view.viewnum > self._newest.get(name, 0)
        self.put(name, "view", Cell(str(view.viewnum), view.viewnum))
        self.put(name, "primary", view.primary or "none")
        self.put(name, "backup", view.backup or "none")
        if is_new:  # a view service may go on telling others an old view until the primary has heard of the new one
            self._newest[name] = view.viewnum
            self._label(name)

    def _label(self, name: str) -> None:
        """Label a server by its row. A reply only names it. Its own Ping shows that it has entered the view."""
        number, role = self.number(name, "view"), self.roles.get(name)
        if number <= 0 or role == "clerk":
            return
        primary, backup = self.row(name)["primary"].text, self.row(name)["backup"].text
        prefix = "" if self.number(name, "last Ping") == number else "told to be "
        if role == "viewserver":
            self.label(name, f"view {number}: primary {primary}, backup {backup}")
        elif name == primary:
            self.label(name, f"{prefix}primary of view {number}", "leads")
        elif name == backup:
            self.label(name, f"{prefix}backup of view {number}", "follows")
        else:
            self.label(name, f"idle in view {number}")


TABLE: Final = Views
