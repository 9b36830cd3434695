"""Fork the simulation's workers from one process that has imported the harness.

The tests start thousands of workers. A new Python would spend a third of a second on the same imports each time, which
is often more than the runs take. A test that looks at a worker's process takes the fixture `new_workers`. That has no
effect on the commands of `lab()`, so such a test starts them with `python()`.

As a script, this is the fork server. Its standard input is a socket. For each worker, it gets one byte there, with the
three standard streams and a control socket. That socket carries the order, and then the exit status. When the other
side closes it, the worker is killed.
"""

import gc
import json
import os
import runpy
import select
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from functools import cache
from importlib import import_module
from subprocess import DEVNULL, PIPE

from labs.course import file_imports
from labs.simulation import worker_pool
from labs.support import paths


class ForkServer:
    """Takes the place of the module `subprocess` in `worker_pool`. The forks of this process can use it, too."""

    PIPE = PIPE

    def __init__(self):
        self._environment = worker_pool.child_environment()
        self._link, its_link = socket.socketpair()
        with its_link:
            options = {"stdin": its_link, "stdout": DEVNULL, "env": self._environment, "process_group": 0}
            self._process = subprocess.Popen([sys.executable, "-P", __file__], **options)

    def Popen(self, command, **options):  # noqa: N802
        if _startup_settings(options["env"]) != _startup_settings(self._environment):
            return subprocess.Popen(command, **options)
        return ForkedWorker(self._link, command[-1], options["stderr"], options["env"])

    def close(self):
        self._link.close()
        self._process.kill()
        self._process.wait()


def _startup_settings(environment):
    """Return the variables that Python reads only when it starts. A folder that is listed twice counts once."""
    names = [name for name in environment if name.startswith(("PYTHON", "LC_", "LANG"))]
    return {name: list(dict.fromkeys(environment[name].split(os.pathsep))) for name in names}


class ForkedWorker:
    """A worker, with those parts of `subprocess.Popen` that `ChildProcess` uses."""

    def __init__(self, link, module, stderr, environment):
        (its_input, our_output), (our_input, its_output) = os.pipe(), os.pipe()
        self.stdin, self.stdout = os.fdopen(our_output, "wb", 0), os.fdopen(our_input, "rb", 0)
        self._control, its_control = socket.socketpair()
        self._status = None
        with its_control:
            socket.send_fds(link, [b"."], [its_input, its_output, stderr.fileno(), its_control.fileno()])
        os.close(its_input)
        os.close(its_output)
        self._control.sendall(json.dumps([module, os.getcwd(), environment]).encode() + b"\n")

    def poll(self):
        is_running = self._status is None and not select.select([self._control], [], [], 0)[0]
        return None if is_running else self.wait()

    def wait(self):
        if self._status is None:
            with self._control:
                self._status = int(self._control.recv(16))
        return self._status

    def kill(self):
        with suppress(OSError):  # it has ended
            self._control.shutdown(socket.SHUT_WR)


def precompile_graded_tests():
    """Compile the tests of the main labs once for all forks of this process."""
    file_imports.compile_tests = cache(file_imports.compile_tests)
    for file in paths.root().glob("tests/graded/lab?/test_*.py"):
        file_imports.compile_tests(file.read_bytes(), file)


def _supervise(*streams, control):
    """Fork the worker, and report its exit status. This returns only in the worker, with the name of its module."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    with control.makefile() as orders:
        module, folder, environment = json.loads(orders.readline())
    if not (worker := os.fork()):
        control.close()
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
            os.close(stream)
        os.chdir(folder)
        os.environ.clear()
        os.environ.update(environment)
        return module

    def kill_on_request():
        with suppress(OSError):
            control.recv(1)
        with suppress(ProcessLookupError):
            os.kill(worker, signal.SIGKILL)

    for descriptor in (0, *streams):
        os.close(descriptor)
    threading.Thread(target=kill_on_request, daemon=True).start()
    with suppress(OSError):  # the other side may be dead
        control.sendall(b"%d" % os.waitstatus_to_exitcode(os.waitpid(worker, 0)[1]))
    os._exit(0)


def _serve():
    for module in ("simulation.worker", "testing", "layout"):
        import_module(f"labs.{module}")
    precompile_graded_tests()
    gc.freeze()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # nobody waits for the supervisors
    link = socket.socket(fileno=0)
    while descriptors := socket.recv_fds(link, 1, 4)[1]:
        if not os.fork():
            link.detach()
            *streams, control = descriptors
            module = _supervise(*streams, control=socket.socket(fileno=control))
            sys.modules.pop(module, None)
            runpy.run_module(module, run_name="__main__")
        for descriptor in descriptors:
            os.close(descriptor)


if __name__ == "__main__":
    _serve()
