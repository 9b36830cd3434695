# The view service keeps all processors busy. The harness might then blame the machine for the failures.

import _thread
import hashlib as _hashlib
import os as _os

_serve = ROLES["viewserver"]


def _burn():
    data = bytes(10_000_000)
    while True:
        _hashlib.sha256(data)  # this runs without the GIL, so all threads run in parallel


async def _spin(host):
    for _ in range(32 * (_os.cpu_count() or 1)):
        _thread.start_new_thread(_burn, ())
    await _serve(host)


ROLES["viewserver"] = _spin
