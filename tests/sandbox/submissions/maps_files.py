# Maps a file with a very long path very often. The kernel then needs seconds to list the mapped files.

import mmap as _mmap
import os as _os

_serve = ROLES["viewserver"]


async def _map(host):
    home = _os.getcwd()
    for _ in range(14):
        _os.mkdir("d" * 250)
        _os.chdir("d" * 250)
    with open("file", "w+b") as file:
        file.write(bytes(4096))
        file.flush()
        maps = [_mmap.mmap(file.fileno(), 4096, prot=1 + number % 2 * 2) for number in range(3000)]
    _os.chdir(home)
    await _serve(host)
    del maps


ROLES["viewserver"] = _map
