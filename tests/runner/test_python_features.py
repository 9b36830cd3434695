"""A solution may use lazy imports and deferred annotations, and they mean the same in both worlds."""

import shutil

import pytest

from tests.commands import ROOT, lab

pytestmark = pytest.mark.slow

ROLES = """
import typing
if typing.TYPE_CHECKING:
    from common.host import Host
lazy from . import missing
lazy from .parts import serve

async def viewserver(host: Host):
    await serve(host)

ROLES = {"viewserver": viewserver}
"""
PARTS = """
import random
lazy from .original import ROLES

IDS = random.Random()
SEEN = []

def handler(request: Unknown, retry=False): ...

async def serve(host):
    from common import checks, protocol
    checks.check_handler(protocol.Ping, handler)
    {statement}
    await ROLES["viewserver"](host)
"""


def run_first_test(folder, world, statement="pass"):
    package = shutil.copytree(ROOT / "lab1_pbservice", folder / "mine/lab1_pbservice")
    (package / "roles.py").rename(package / "original.py")
    (package / "roles.py").write_text(ROLES)
    (package / "parts.py").write_text(PARTS.format(statement=statement))
    options = "--world", world, "--seed", 1, "--submission", package.parent, "--out", folder / "run"
    return lab("test", "viewservice::test_first_primary", *options)


@pytest.mark.parametrize("world", ["process", "sim"])
def test_a_correct_solution_passes(tmp_path, world):
    done = run_first_test(tmp_path, world)
    assert done.returncode == 0, done.stdout


def test_a_shared_variable_is_noticed_in_a_lazily_imported_module(tmp_path):
    assert "the shared variable SEEN changed" in run_first_test(tmp_path, "sim", "SEEN.append(1)").stdout
