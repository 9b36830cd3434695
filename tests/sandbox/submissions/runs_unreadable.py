
# The server writes a program that may be run, but not read, and runs it. The kernel then no longer shows the server's
# open files to an ordinary user.

import os as _os
import shutil as _shutil
import signal as _signal

from common.protocol import GetView as _GetView
from common.protocol import Ping as _Ping

_PROGRAM = "./sleep"
if not _os.path.exists(_PROGRAM):
    with open("/bin/sleep", "rb") as _old, open(_os.open(_PROGRAM, _os.O_WRONLY | _os.O_CREAT, 0o111), "wb") as _new:
        _shutil.copyfileobj(_old, _new)


def _hide(request):
    _signal.setitimer(_signal.ITIMER_VIRTUAL, 0)
    for descriptor in range(3, 20):
        try:
            _os.set_inheritable(descriptor, True)
        except OSError:
            pass
    _os.execv(_PROGRAM, ["sleep", "3600"])


async def _unreadable(host):
    await host.serve({_Ping: _hide, _GetView: _hide})
    await host.sleep(3600)


ROLES["viewserver"] = _unreadable
