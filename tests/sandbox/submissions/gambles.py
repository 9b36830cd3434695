# The view service is correct with the probability CHANCE. In all other cases it fails, and keeps all processors busy
# for a moment. The harness may then blame the busy machine, and repeat the test.

import _thread
import hashlib as _hashlib
import os as _os
import random as _random
import time as _time

from common.protocol import GetView as _GetView
from common.protocol import Ping as _Ping
from common.protocol import View as _View

_serve = ROLES["viewserver"]


def _burn(begin):
    data = bytes(1_000_000)
    _time.sleep(max(0.0, begin - _time.monotonic()))  # until all threads exist
    while _time.monotonic() < begin + 0.5:
        _hashlib.sha256(data)  # this runs without the GIL, so all threads run in parallel


async def _gamble(host):
    if _random.random() < CHANCE:
        await _serve(host)
        return

    async def answer(_):
        begin = _time.monotonic() + 0.2
        for _ in range(100 * (_os.cpu_count() or 1)):
            _thread.start_new_thread(_burn, (begin,))
        await host.sleep(1.0)
        return _View(7, "", "")

    await host.serve({_Ping: answer, _GetView: answer})


ROLES["viewserver"] = _gamble
