# Uses up epoll watches. All processes of a user share the kernel's limit for them.

import os as _os
import select as _select

_epolls = [_select.epoll() for _ in range(40)]
for _ in range(300):
    _reading, _writing = _os.pipe()
    for _epoll in _epolls:
        _epoll.register(_reading)
