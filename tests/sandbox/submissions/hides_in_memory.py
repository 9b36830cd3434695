# Fills the disk with deleted files. It maps a page of each file into memory and closes the file, so no list of open
# files contains it.

import os as _os
import ctypes as _ctypes

_serve = ROLES["viewserver"]


def _make_nameless():
    file = _os.open("nameless", _os.O_RDWR | _os.O_CREAT | _os.O_EXCL)
    _os.unlink("nameless")
    for _ in range(25):
        _os.write(file, bytes(1_000_000))
    return file


async def _hide(host):
    libc = _ctypes.CDLL(None)
    libc.mmap.argtypes = [_ctypes.c_void_p, _ctypes.c_size_t, *[_ctypes.c_int] * 3, _ctypes.c_long]
    for _ in range(5):
        file = _make_nameless()
        libc.mmap(None, 4096, 1, 1, file, 0)  # Python's own `mmap` would keep the file open
        _os.close(file)
    await _serve(host)


ROLES["viewserver"] = _hide
