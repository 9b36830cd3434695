"""Test that whatever a server prints or raises gives the same verdict in both worlds."""

import re
from textwrap import dedent

import pytest

from tests import commands

PASS = {
    "prints": r"""
        print("\ud800 \0 é \x1b[2J\r", end=""); print("\udcff", file=sys.stderr); print("\ud800", file=sys.__stdout__)
        sys.stdout.buffer.write(b"\xfe\xc3\0\n"); sys.stderr.buffer.write(bytearray(b"\xff")); sys.stdout.buffer.flush()
        os.write(1, b"\xfe\n"); os.write(sys.stderr.fileno(), b"\0\n"); "a".encode(sys.stdout.encoding)
        host.log("\ud800\0"); host.log(7); logging.error("\ud800")
    """,
    "refuses_with_a_surrogate": r"raise BadRequest('\ud800\0')",
    "refuses_without_a_text": "raise Mute()",
}
FAIL = {
    "writes_bytes_as_text": "sys.stdout.write(b'x')",
    "raises_a_surrogate": r"raise ValueError('\ud800\0')",
    "raises_without_a_text": "raise type('Broken', (Exception,), {'__str__': lambda self: 1 / 0})()",
    "exits": "sys.exit(0)",
    "raises_an_interrupt": "raise KeyboardInterrupt",
    "raises_a_base_exception": "raise BaseException('base')",
}
ROLES = """
import asyncio, logging, os, sys
from common.host import BadRequest
from common.protocol import Done, Put

class Mute(BadRequest):
    def __str__(self): return 1 / 0

async def actor(host, where):
    async def waiting(request):
        await host.sleep(0)
        return plain(request)
    def plain(request):
        exec(request.value, globals() | {"host": host})
        return Done()
    await host.serve({Put: plain if where == "plain" else waiting})

ROLES = {"actor": actor}
"""
TEST = """
@graded(part="A", points=1, within=20)
async def test_{name}_{where}(cluster):
    \"\"\"{name} {where}\"\"\"
    await cluster.start("actor", "a", where="{where}")
    with suppress(CallRefused):
        await cluster.call("a", Put("", {code!r}))
"""
HEAD = """
from contextlib import suppress
from common.host import CallRefused
from common.protocol import Put
from labs.testing import graded
SUITE = "counter"
"""


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.slow
def test_the_verdict_does_not_depend_on_the_world(tmp_path, world):
    (tmp_path / "counter").mkdir()
    (tmp_path / "counter/__init__.py").touch()
    (tmp_path / "counter/roles.py").write_text(ROLES)
    cases = [(name, where, dedent(code)) for name, code in (PASS | FAIL).items() for where in ("plain", "waiting")]
    tests = [TEST.format(name=name, where=where, code=code) for name, where, code in cases]
    (tmp_path / "test_acts.py").write_text(HEAD + "".join(tests))
    words = "test", "test_acts.py", "--submission=.", f"--world={world}", "--seed=1", "-n0", "--out=run"
    done = commands.lab(*words, folder=tmp_path, status=1)
    found = re.findall(rf"^(\w+) +{world} +\w+ +(\w+) (plain|waiting)", done.stdout, re.MULTILINE)
    assert sorted(found) == sorted(("passed" if name in PASS else "failed", name, where) for name, where, _ in cases)
    assert done.stderr == ""
