# The view service sends the same answer again and again, although nobody has asked for it.

import common.tcp as _tcp
from common.wire import encode_result as _encode_result

_ANSWER = _encode_result(4_000_000_000, "x" * 1_000_000)
_begin = _tcp.Served.connection_made


def _begin_and_repeat(self, transport):
    def repeat():
        if transport.get_write_buffer_size() < 10_000_000:
            transport.write(_ANSWER)
        self.loop.call_soon(repeat)

    _begin(self, transport)
    repeat()


_tcp.Served.connection_made = _begin_and_repeat
