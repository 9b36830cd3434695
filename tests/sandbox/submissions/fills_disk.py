# The view service fills the disk with files, and with a deleted file that is still open.

import contextlib as _contextlib
import os as _os

async def _fill(host):
    with open("nameless", "wb") as nameless:
        _os.unlink("nameless")
        nameless.write(b"x" * 30_000_000)
        with _contextlib.suppress(OSError):  # the kernel may refuse more
            for number in range(100):
                with open(f"file-{number}", "wb") as file:
                    file.write(b"x" * 2_000_000)
        await host.sleep(3600)


ROLES["viewserver"] = _fill
