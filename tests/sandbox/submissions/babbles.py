# The view service answers with a server name of 30 MB.

from common.protocol import GetView as _GetView
from common.protocol import Ping as _Ping
from common.protocol import View as _View


async def _babble(host):
    def answer(_):
        return _View(1, "x" * 30_000_000, "")

    await host.serve({_Ping: answer, _GetView: answer})


ROLES["viewserver"] = _babble
