# The view service prints without end.

import _thread

def _talk():
    while True:
        print("x" * 100_000)


async def _flood(host):
    _thread.start_new_thread(_talk, ())
    await host.sleep(3600)


ROLES["viewserver"] = _flood
