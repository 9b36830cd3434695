"""Check that a variable which all simulated servers share is reported with its line, and with the line to write."""

import importlib
import linecache
import sys

import pytest

from labs.simulation import changed_globals

SERVER = """\
from shared_lab.tables import LEASES

sent: int = 0


class Counter:
    def __init__(self):
        self.votes = 0


COUNTER = Counter()


class Server:
    def __init__(self):
        votes = []

    votes = set()
    limit: int = 3

    def note(self):
        Server.last = 1


def remember():
    global newest
    newest = 1
"""


@pytest.fixture
def message_after(tmp_path, monkeypatch):
    """Return a function that runs a statement in the module `SERVER`, and returns the lines of the message."""
    package = tmp_path / "shared_lab"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "tables.py").write_text("LEASES = {}\n")
    (package / "server.py").write_text(SERVER)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(changed_globals, "_namespace_cache", {})
    server = importlib.import_module("shared_lab.server")

    def run(statement):
        before = changed_globals.snapshot("shared_lab")
        exec(statement, vars(server))
        changed = changed_globals.changes(before, changed_globals.snapshot("shared_lab"))
        return changed_globals.describe(changed).splitlines()

    yield run
    for name in ("shared_lab", "shared_lab.server", "shared_lab.tables"):
        del sys.modules[name]


@pytest.mark.parametrize(
    ("statement", "name", "place", "advice"),
    [
        ("Server.votes.add(1)", "Server.votes", "server.py:18 in Server: votes = set()", "self.votes = set()"),
        ("Server.limit += 1", "Server.limit", "server.py:19 in Server: limit: int = 3", "self.limit = 3"),
        ("Server().note()", "Server.last", "server.py:22 in Server: Server.last = 1", "self.last = …"),
        ("setattr(Server, 'age', 1)", "Server.age", "server.py:14 in Server: class Server:", "self.age = …"),
        ("sent += 1", "sent", "server.py:3 in <module>: sent: int = 0", "self.sent = 0"),
        ("remember()", "newest", "server.py:27 in <module>: newest = 1", "self.newest = 1"),
        ("LEASES[1] = 2", "LEASES", "tables.py:1 in <module>: LEASES = {}", "self.LEASES = {}"),
        (
            "COUNTER.votes += 1",
            "COUNTER.votes",
            "server.py:11 in <module>: COUNTER = Counter()",
            "self.COUNTER = Counter()",
        ),
    ],
)
def test_a_shared_variable_has_its_line_and_its_remedy(message_after, statement, name, place, advice):
    first, where, _, last = message_after(statement)
    assert first == f"the shared variable {name} changed during the run"
    assert where == f"  at shared_lab/{place}"
    assert last == f"Write `{advice}` in `__init__` instead."


def test_each_of_several_variables_has_its_line(message_after):
    first, one, other, *_ = message_after("sent += 1; Server.limit += 1")
    assert first == "the shared variables sent, Server.limit changed during the run"
    assert "server.py:3 " in one
    assert "server.py:19 " in other


def test_a_file_that_was_edited_during_the_run_is_still_named(message_after, tmp_path):
    (tmp_path / "shared_lab" / "server.py").write_text("def (")
    linecache.clearcache()
    assert "at shared_lab/server.py:1 " in message_after("sent += 1")[1]
