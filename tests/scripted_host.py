"""A host for tests of a single server or clerk, without a cluster."""

import asyncio
from random import Random

from common.host import CallFailed


def nobody(address, request):
    """Let every call fail."""
    raise CallFailed(f"{address} does not run")


class ScriptedHost:
    """A host on which no tasks run and no time passes. `answer(address, request)` answers all calls."""

    disk = None

    def __init__(self, name, answer=nobody, lives=0):
        self.name = name
        self.answer = answer
        self.lives = lives
        self.random = Random(1)

    def now(self):
        return 0.0

    async def sleep(self, seconds):
        pass

    def spawn(self, coroutine, name=""):
        coroutine.close()
        return asyncio.create_task(asyncio.sleep(0))

    async def call(self, address, request, timeout=1.0):
        return self.answer(address, request)

    def log(self, text):
        pass
