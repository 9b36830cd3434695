"""The state table of lab 1: who holds which view."""

import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

from common.protocol import GetView, View
from common.wire import Request
from labs.testing import Cell, SeenCall, StateTable, records_in

LOGGED: Final = re.compile(r"\bview (\d{1,9}):? primary ([^\s,]+),? backup ([^\s,]+)", re.IGNORECASE)
NOBODY: Final = ("none", "nobody", "-", '""', "''")


class Views(StateTable):
    """The view of the view service, and the newest one that it has told each server and clerk."""

    title = "Views"
    legend = "Servers and clerks: the newest view that has reached them, and the number in their last Ping."
    facts = ("view", "primary", "backup", "last Ping")

    def questions(self, server: str) -> Iterable[Request[Any]]:
        return [GetView()] if self.roles[server] == "viewserver" else []

    def sent(self, call: SeenCall) -> None:
        if call.method == "Ping":
            match call.request:
                case {"viewnum": int(number)}:
                    self.put(self._caller(call), "last Ping", Cell(str(number), number))

    def answered(self, call: SeenCall) -> None:
        for view in self._views(call):
            self._show(call.dst, view)

    def returned(self, call: SeenCall) -> None:
        if call.src in self.roles or call.method == "Ping":
            for view in self._views(call):
                if view.viewnum >= self.number(self._caller(call), "view"):
                    self._show(self._caller(call), view)

    def logged(self, server: str, line: str) -> None:
        """Read views from logs, too, because a trace of real processes may lack the Pings."""
        if (said := LOGGED.search(line)) and int(said[1]) > self.number(server, "view"):
            primary, backup = ("" if name.lower() in NOBODY else name.strip("'\"") for name in said.groups()[1:])
            self._show(server, View(int(said[1]), primary, backup))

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
        number, primary, backup = view.viewnum, view.primary or "none", view.backup or "none"
        self.put(name, "view", Cell(str(number), number))
        self.put(name, "primary", primary)
        self.put(name, "backup", backup)
        if name == view.primary:
            self.label(name, f"primary of view {number}", "leads")
        elif name == view.backup:
            self.label(name, f"backup of view {number}", "follows")
        elif number and self.roles.get(name) == "viewserver":
            self.label(name, f"view {number}: primary {primary}, backup {backup}")
        elif number and self.roles.get(name) != "clerk":
            self.label(name, f"neither in view {number}")


TABLE: Final = Views
