"""Test how a primary forwards writes, on a host whose calls the test answers."""

import pytest

from common.protocol import View
from lab1_pbservice.pbservice.messages import Forward, NotSynced, Write
from lab1_pbservice.pbservice.server import PBServer
from tests.scripted_host import ScriptedHost


@pytest.mark.anyio
@pytest.mark.parametrize("news", [View(2, "pb-2", "pb-3"), View(2, "pb-1", ""), View(2, "pb-3", "pb-1")])
async def test_no_data_is_sent_to_a_backup_after_the_view_has_changed(news: View) -> None:
    """This server deletes its data when the view changes. The next backup must not get this empty data."""
    asked = []

    def answer(address, request):
        asked.append((address, type(request)))
        assert asked == [("pb-2", Forward)]
        server.replica.learn(1, news)
        return NotSynced(7)

    server = PBServer(ScriptedHost("pb-1", answer), "vs")
    server.replica.learn(0, View(1, "pb-1", "pb-2"))
    assert not await server.forward([Write(7, 1, "k", "v", append=False)])
    assert asked == [("pb-2", Forward)]
