# The view service starts threads without end.

import _thread


async def _bomb(host):
    _thread.stack_size(2**18)  # with the usual size, the limit of memory would be reached first
    never = _thread.allocate_lock()
    never.acquire()
    while True:
        try:
            _thread.start_new_thread(never.acquire, ())
        except RuntimeError:  # the limit is reached
            await host.sleep(0.01)


ROLES["viewserver"] = _bomb
