"""Some tests accept that a service stops answering after its failures. A service that never answers must fail them."""

import json
import shutil
from pathlib import Path
from typing import Final

import pytest

from tests.commands import ROOT, lab

SILENT_CLERK: Final = """
import asyncio

from common import protocol


async def silent(host, **_):
    await host.serve(dict.fromkeys([{}], lambda _: asyncio.Future()))


ROLES["{}"] = silent
"""
OF_A_STORE: Final = ("protocol.Get, protocol.Put, protocol.Append", "clerk")
OF_THE_MASTERS: Final = ("protocol.Query, protocol.Join, protocol.Leave, protocol.Move", "masterclerk")


@pytest.mark.parametrize(
    ("package", "clerk", "suite", "test", "seed"),
    [
        ("lab1_pbservice", OF_A_STORE, "pbservice", "test_restart_before_acknowledgement", 1),
        ("lab1_pbservice", OF_A_STORE, "pbservice", "test_attack_without_rules", 6),
        ("lab3_shardkv", OF_THE_MASTERS, "shardmaster", "test_attack_without_rules", 15),
        ("lab3_shardkv", OF_A_STORE, "shardkv", "test_attack_without_rules", 3),
    ],
)
def test_a_clerk_that_never_answers_fails(
    package: str, clerk: tuple[str, str], suite: str, test: str, seed: int, tmp_path: Path
) -> None:
    """With these seeds, so many servers die that no more answers can be expected."""
    shutil.copytree(ROOT / package, tmp_path / "mine" / package, ignore=shutil.ignore_patterns("__pycache__"))
    with (tmp_path / "mine" / package / "roles.py").open("a") as roles:
        roles.write(SILENT_CLERK.format(*clerk))
    words = ["--submission", tmp_path / "mine", "--seed", seed, "--patience", 0.2, "--no-trace"]
    done = lab("test", suite, "-k", test, *words, "--out", tmp_path / "run")
    (result,) = json.loads((tmp_path / "run" / "result.json").read_text())["tests"]
    assert "was not answered" in result["message"], done.stdout
