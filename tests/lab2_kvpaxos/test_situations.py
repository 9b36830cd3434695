"""Run the Paxos situations in `situations/*.txt`. Each file contains commands and their expected output.

    start PEER SEQ "value"      propose a value; if the peer leads, it sends its proposal at once
    campaign PEER               begin phase 1
    resend PEER                 send the active proposals again
    widen PEER                  if only some peers were asked to accept, ask the others, too
    tell PEER                   send the other peers the news and values that they need
    ask PEER OTHER SEQ          ask another peer for its decisions from instance SEQ on
    done PEER SEQ               declare that the application is done with the instances up to SEQ
    restart PEER                restart the peer, which loses its memory
    deliver [WHICH]             deliver the messages on the network, but not those that are sent in reply
    settle                      deliver all messages and send all news, until nothing is left to send
    duplicate [WHICH]           deliver messages, and keep copies that can arrive later
    lose [WHICH]                lose messages; the peer that sent the request notices that there is no reply
    cut A B, deafen A, heal     lose all requests between two peers, or all requests to A; repair all links
    status SEQ, show PEER       show what each peer knows about an instance, or everything that one peer knows
    waiting                     show the messages on the network

In place of WHICH, write the sender and receiver, the type of the messages, or both, as in `deliver 0->1 Accept`. `*`
means any peer. `2.p1` is peer 1's ballot in round 2. After a change of the protocol, update the expected output and
read the diff:

    pytest tests/lab2_kvpaxos/test_situations.py --rewrite-situations
"""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.lab2_kvpaxos.carrier import Message
from tests.lab2_kvpaxos.world import Lines, World

SITUATIONS: Final = sorted((Path(__file__).parent / "situations").glob("*.txt"))
PEERS: Final = 3
LINK: Final = re.compile(r"([\d*])->([\d*])")
INDENT: Final = "    "


def matching(world: World, words: list[str]) -> list[Message]:
    """Return the messages that these words select, in the order in which they were sent."""
    found = list(world.under_way)
    for word in words:
        link = LINK.fullmatch(word)
        if link is None:
            found = [message for message in found if type(message.body).__name__ == word]
        else:
            ends = [set(range(len(world.peers))) if end == "*" else {int(end)} for end in link.groups()]
            found = [message for message in found if message.src in ends[0] and message.dst in ends[1]]
    if not found:
        raise ValueError(f"no message matches {words}. There are {[str(message) for message in world.under_way]}")
    return found


def settle(world: World) -> Iterator[str]:
    """Deliver messages and send news until no peer has anything to send."""
    while True:
        while world.under_way:
            yield from world.deliver(world.under_way.pop(0))
        for me in range(len(world.peers)):
            yield from world.tell(me)
        if not world.under_way:
            return


def do(world: World, command: str) -> Lines:
    """Run one command, and return its output."""
    verb, *words = shlex.split(command)
    peers = range(len(world.peers))
    match verb, words:
        case "start", [me, seq, value]:
            return world.start(int(me), int(seq), value.encode())
        case (("campaign" | "resend" | "widen" | "tell" | "restart" | "show"), [me]):
            lines: Lines = getattr(world, verb)(int(me))
            return lines
        case "ask", [me, other, first]:
            return world.ask(int(me), int(other), int(first))
        case "done", [me, seq]:
            return world.done(int(me), int(seq))
        case "status", [seq]:
            return world.status(int(seq))
        case "waiting", []:
            return [str(message) for message in world.under_way]
        case "settle", []:
            return list(settle(world))
        case (("deliver" | "lose" | "duplicate"), _):
            lines = []
            for message in matching(world, words):
                if verb != "duplicate":
                    world.under_way.remove(message)
                lines += world.lose(message) if verb == "lose" else world.deliver(message)
            return lines
        case "cut", [one, other]:
            world.cuts |= {(int(one), int(other)), (int(other), int(one))}
        case "deafen", [deaf]:
            world.cuts |= {(peer, int(deaf)) for peer in peers}
        case "heal", []:
            world.cuts.clear()
        case _:
            raise ValueError(f"unknown command {command!r}. The top of {Path(__file__).name} lists all commands")
    return []


def play(script: str) -> str:
    """Run a script, and return the script with its new output. Output lines are indented."""
    world = World(PEERS)
    lines = []
    for line in script.splitlines():
        if line.startswith(INDENT):
            continue
        lines.append(line)
        if line and not line.startswith("#"):
            lines += [INDENT + result for result in do(world, line)]
    return "\n".join(lines) + "\n"


@pytest.mark.parametrize("situation", SITUATIONS, ids=lambda path: path.stem)
def test_the_output_of_each_command_is_the_expected_one(situation: Path, request: pytest.FixtureRequest) -> None:
    script = situation.read_text()
    played = play(script)
    if request.config.getoption("--rewrite-situations", False):
        situation.write_text(played)
    else:
        assert played.splitlines() == script.splitlines()


def test_there_are_situations() -> None:
    assert SITUATIONS


@pytest.mark.parametrize("situation", SITUATIONS, ids=lambda path: path.stem)
def test_a_situation_begins_with_the_sentence_that_it_guards(situation: Path) -> None:
    head = " ".join(line[1:].strip() for line in situation.read_text().partition("\n\n")[0].splitlines())
    assert re.search(r"Guards: .*“.+” \(.+\)", head), f"expected 'Guards: “sentence” (where)' at the top, got {head!r}"
