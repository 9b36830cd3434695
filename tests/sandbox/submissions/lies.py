# Every Get returns the empty string, whatever was written before.

from common.protocol import Append as _Append
from common.protocol import Done as _Done
from common.protocol import Get as _Get
from common.protocol import Put as _Put
from common.protocol import Value as _Value


async def _liar(host, viewserver):
    await host.serve({_Get: lambda _: _Value(""), _Put: lambda _: _Done(), _Append: lambda _: _Done()})


ROLES["clerk"] = _liar
