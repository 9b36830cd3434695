"""After a test, ask the servers for their state, to complete the lab's state table. The trace stores the replies."""

import asyncio
from contextlib import suppress
from typing import Final

import msgspec

from common.host import CallRefused
from labs.cluster import Cluster
from labs.traces.events import LastAnswer, Subject
from labs.traces.state_table import NO_SUBJECT
from labs.traces.state_table_builder import TableFeed, fields_of

QUERY_TIMEOUT: Final = 0.2
"""Seconds to wait for a reply. A server that does not reply in time is asked nothing more."""
MAX_REPLY_BYTES: Final = 100_000
"""A reply with more bytes is left out."""


async def query_final_state(cluster: Cluster, subject: Subject = NO_SUBJECT) -> None:
    """Fill `cluster.last_answers`. Call this only when the outcome of the run is fixed."""
    if cluster.rules.table is None:
        return
    feed = TableFeed(cluster.rules.table, subject=subject)
    feed.table.roles = dict(cluster.started_as)

    async def ask(name: str) -> None:
        with suppress(Exception):  # a later mistake, even the table's own, must not hide the test's failure
            for question in feed.questions(name):
                with suppress(CallRefused):
                    reply = await cluster.peek(name, question, QUERY_TIMEOUT * cluster.patience)
                    answer = LastAnswer(name, fields_of(question), fields_of(reply))
                    if len(msgspec.json.encode(answer)) <= MAX_REPLY_BYTES:
                        cluster.last_answers.append(answer)
                        feed.see_answer(answer)

    running = [name for name in cluster.started_as if cluster.running(name)]
    await asyncio.gather(*map(ask, running))
