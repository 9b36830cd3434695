# Watches one file very often, with an epoll that has no descriptor any more. A waiting thread keeps the epoll alive.

import _thread
import os as _os
import select as _select

_epoll = _select.epoll()
_reading, _writing = _os.pipe()
for _number in range(200, 400):
    _os.dup2(_reading, _number)
    _epoll.register(_number)
    _os.close(_number)  # the watches stay
_thread.start_new_thread(_epoll.poll, ())
_select.select([], [], [], 0.01)
_os.close(_epoll.fileno())
