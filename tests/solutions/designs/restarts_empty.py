"""Allowed: a replica that has lost its memory never serves again."""

import asyncio

from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM


def only_in_first_life(method, instead):
    original = getattr(PaxosRSM, method)
    setattr(PaxosRSM, method, lambda rsm, *args: instead() if rsm.host.lives else original(rsm, *args))


only_in_first_life("submit", asyncio.Future)
only_in_first_life("_fetch_state", asyncio.Future)
only_in_first_life("_advance", lambda: None)
