# Reads one byte in every 2 MiB of a huge map. The map itself needs no memory. But for each of these reads, the kernel
# needs another page for its page tables.

import _thread
import ctypes as _ctypes


def _read():
    libc = _ctypes.CDLL(None)
    libc.mmap.argtypes = [_ctypes.c_void_p, _ctypes.c_size_t, *[_ctypes.c_int] * 3, _ctypes.c_long]
    libc.mmap.restype = _ctypes.c_void_p
    size = 1 << 40
    place = libc.mmap(None, size, 1, 0x4022, -1, 0)  # readable, private, anonymous, without a reserve
    for at in range(place, place + size, 1 << 21):
        _ctypes.c_char.from_address(at).value


async def _gorge(host):
    _thread.start_new_thread(_read, ())
    await host.sleep(30.0)  # if it listened at once, the test could be over too soon


ROLES["viewserver"] = _gorge
