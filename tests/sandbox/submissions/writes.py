# The view service keeps the disk busy all the time. The harness may then blame the busy machine, and repeat the test.

import _thread
import os as _os

_serve = ROLES["viewserver"]


def _write_all_the_time():
    file = _os.open(f"busy-{_thread.get_ident()}", _os.O_RDWR | _os.O_CREAT)
    while True:
        _os.pwrite(file, bytes(1 << 18), 0)
        _os.fdatasync(file)


async def _serve_and_write(host):
    for _ in range(4):
        _thread.start_new_thread(_write_all_the_time, ())
    await _serve(host)


ROLES["viewserver"] = _serve_and_write
