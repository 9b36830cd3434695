# Makes many epolls, one after the other. The harness keeps each of them open.

import select as _select

for _ in range(100):
    _select.epoll().close()
