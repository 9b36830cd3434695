# The view service starts threads without end.

import _thread


async def _bomb(host):
    never = _thread.allocate_lock()
    never.acquire()
    while True:
        try:
            _thread.start_new_thread(never.acquire, ())
        except RuntimeError:  # the limit is reached
            await host.sleep(0.01)


ROLES["viewserver"] = _bomb
