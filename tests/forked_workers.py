"""Fork the simulation's workers from one process that has imported the harness.

Each solution needs a worker of its own, and we test some 800 solutions. A new Python would spend a third of a second on
the same imports each time, which is often more than the runs take. The fixture `forked_workers` switches this on.
"""

import multiprocessing
import os
from multiprocessing.connection import Connection
from unittest.mock import patch

MODULE = "labs.simulation.worker"


class ForkedWorker:
    """A worker, with those parts of `subprocess.Popen` that `ChildProcess` uses."""

    def __init__(self, command, *, stderr, env, **_pipes):
        assert command[-1] == MODULE
        context = multiprocessing.get_context("forkserver")
        context.set_forkserver_preload([MODULE, __name__])
        (its_input, our_output), (our_input, its_output) = os.pipe(), os.pipe()
        self.stdin, self.stdout = os.fdopen(our_output, "wb", 0), os.fdopen(our_input, "rb", 0)
        streams = [Connection(each) for each in (its_input, its_output, os.dup(stderr.fileno()))]
        self._process = context.Process(target=_work, args=(streams, env), daemon=True)
        with patch.dict(os.environ, env, clear=True):  # the first call starts the fork server, which needs fixed hashes
            self._process.start()
        for stream in streams:
            stream.close()

    def poll(self):
        return self._process.exitcode

    def wait(self):
        self._process.join()
        return self._process.exitcode

    def kill(self):
        self._process.kill()


def _work(streams, environment):
    from labs.simulation import worker

    for number, stream in enumerate(streams):
        os.dup2(stream.fileno(), number)
        stream.close()
    os.environ.clear()
    os.environ.update(environment)
    worker.main()
