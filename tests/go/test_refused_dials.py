"""The `call()` of the original course dials first. Over a cut link it sends nothing, but the story shows the cut."""

import re
import shutil
from pathlib import Path

import pytest

from labs.traces import events
from tests.commands import lab
from tests.story.subjects import check_story

pytestmark = [pytest.mark.slow, pytest.mark.needs("go")]

DIAL_AND_CALL = """client, err := rpc.Dial("unix", px.peers[peer])
	if err != nil {
		return Reply{}, false
	}
	defer client.Close()
	if client.Call(method, &args, &reply) != nil {"""
EDITS = [
    ("proposer.go", "value, highest := own, 0", "value, highest := own, 1<<30"),
    ("acceptor.go", "\tcase inst.decided:\n\t\treply.Decided, reply.Value = true, inst.value\n\t\treturn nil\n", ""),
    ("messages.go", "if !kit.CallWithin(timeout, px.peers[peer], method, &args, &reply) {", DIAL_AND_CALL),
    ("messages.go", '"labs/kit"', '"net/rpc"'),
]


@pytest.mark.parametrize("world", ["sim", "process"])
def test_the_story_shows_the_cuts_and_in_the_simulation_the_dials(world, tmp_path):
    mine = shutil.copytree(Path(__file__).parent / "solution", tmp_path / "mine")
    for name, old, new in EDITS:
        file = mine / "paxos" / name
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))
    options = "--world", world, "--seed", 1, "--submission", mine, "--out", tmp_path / "run"
    lab("test", "paxos::test_any_value", *options, status=1)
    story = check_story(*events.read(max((tmp_path / "run").rglob(events.FILE), key=lambda path: path.stat().st_size)))
    assert re.search(r"  cut.*: px-.* ↔ px-", story)
    assert world == "process" or re.search(r"px-\d.*: Dial.* → no link", story)
