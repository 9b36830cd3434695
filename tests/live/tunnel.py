"""A TCP forwarder on loopback, which does what `ssh -L` does."""

import socket
import socketserver
import threading
from contextlib import contextmanager, suppress


def _copy(source, target):
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextmanager
def tunnel(far_port):
    """Yield a port whose connections are forwarded to `far_port`. Nothing needs to listen there yet."""

    class Forward(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", far_port)) as far:
                threading.Thread(target=_copy, args=(self.request, far), daemon=True).start()
                _copy(far, self.request)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Forward) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@contextmanager
def reserved_port():
    """Yield a port that Linux gives to no other test, but on which a server can listen."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield holder.getsockname()[1]
