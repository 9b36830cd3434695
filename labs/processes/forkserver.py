"""The fork server: a process that imports a lab once, forks its servers, and kills everything that they started.

A fork takes a millisecond, while a new interpreter takes a hundred. Forking is only safe in a process with one thread,
so the fork server does not use asyncio. It inherits the processes that its servers leave behind, and kills every child
that is not a server. The harness talks to it over a socket, with one line of JSON per message. When the socket closes,
because the harness has finished or died, the fork server kills all servers, deletes the socket files, and ends.

    python -m labs.processes.forkserver PACKAGE SOCKET SECONDS [FOLDER …]

SOCKET is an inherited file descriptor. SECONDS is the time limit for importing PACKAGE. Each FOLDER is put at the front
of the module path, so that the packages of a submission are found before those of the reference. If the servers are
started by a command, PACKAGE is empty and nothing is imported.

    to the fork server     {"id": 1, "do": "start", "role", "name", "net", "log", "arguments"}
                      {"id": 1, "do": "start", "argv", "folder", "name", "net", "log"}      for a command
                      {"id": 2, "do": "kill", "pid": 2345}
                      {"id": 3, "do": "end", "net"}
    to the harness    {"ready": true, "shapes"} or {"failed": "reason and traceback"}, if the import fails
                      {"id": 1, "pid": 2345, "net"} or {"id": 1, "failed": "reason"}
                      {"id": 2}
                      {"ended": 2345, "code": 1, "read": 0, "written": 4096}
"""

import contextlib
import errno
import faulthandler
import gc
import json
import os
import select
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Collection, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from typing import Any, Final, NoReturn

import msgspec

from common import main as common_main
from common import platforms
from common.checks import check_request
from common.exception_text import traceback_text
from common.wire import Request, reply_type
from labs.course import inherited_course
from labs.course.exception_hints import with_error_summary
from labs.course.submission import WITHHELD_VARIABLE, earlier_solutions
from labs.course.tracebacks import user_traceback
from labs.processes import process_control
from labs.support.files import remove_tree
from labs.traces.message_shapes import Shape, shapes_of_solution

BLOCK_SIZE: Final = 512
"""The unit in which the system counts what a process reads from the disk and writes to it, in bytes."""
READ_SIZE: Final = 65_536
"""At most this many bytes of commands are read at once."""
MAX_SIGNALS_PER_READ: Final = 4096
"""At most this many signals are read at once. Python writes one byte for each to a pipe."""
EXIT_STATUS_MASK: Final = 0xFF
"""The system keeps only these bits of an exit status."""
EXEC_RETRY_DELAY: Final = 0.001
"""Seconds before the next attempt to run a program whose file is busy."""


class ForkServer:
    """Forks servers on request, and kills them with all processes that they started."""

    def __init__(self, package: str, control: socket.socket) -> None:
        self._package = package
        self._control = control
        self._pid = os.getpid()
        self._servers: dict[int, str] = {}
        """The folder of socket files of each server, by process id."""
        self._nets: set[str] = set()
        """All folders of socket files. The harness deletes each after its test, unless it is interrupted."""
        self._awaited: dict[int, list[int]] = {}
        """The servers that were killed for each unanswered command, by the command's id.

        A command is answered when all its servers have ended. The fork server must not block until then: one server can
        keep another one from ending, and a blocked fork server could not pause servers, as it has to in the sandbox.
        """
        self._received = b""
        # Python writes the number of each signal to this pipe. So one `select` can wait for signals and for commands.
        self._signals, self._wakeup = os.pipe()
        for end in (self._signals, self._wakeup):
            os.set_blocking(end, False)
        signal.set_wakeup_fd(self._wakeup, warn_on_full_buffer=False)
        for number in (signal.SIGINT, signal.SIGUSR1, signal.SIGUSR2):
            signal.signal(number, signal.SIG_IGN)  # servers inherit this, so the signal for a snapshot cannot kill them
        for number in (signal.SIGCHLD, signal.SIGTERM):
            signal.signal(number, lambda *_: None)  # without a handler, Python would not write to the pipe

    def run(self, shapes: Sequence[Shape] = ()) -> None:
        """Execute commands until the socket closes or SIGTERM arrives, then clean up.

        `shapes` describes the messages of the package, if this process has imported it.
        """
        try:
            _check_requests()
            gc.collect()
            gc.freeze()  # otherwise, garbage collection in a server would copy the memory that it shares with us
            self.send(ready=True, shapes=msgspec.to_builtins(shapes))
            while self._handle_events():
                pass
        except BrokenPipeError, ConnectionResetError:
            pass  # the harness is gone
        finally:
            self.clean_up()

    def clean_up(self) -> None:
        """Kill all processes and delete all socket files."""
        for pid in self._servers:
            process_control.kill(pid)
        process_control.kill_children(lambda _: True)
        for net in self._nets:
            remove_tree(Path(net))

    def _handle_events(self) -> bool:
        """Wait for signals and commands, and handle them. Return False if the fork server has to end."""
        ready = self._wait()
        if self._signals in ready:
            if signal.SIGTERM in os.read(self._signals, MAX_SIGNALS_PER_READ):
                return False
            self._reap()
        if self._control.fileno() in ready:
            data = self._control.recv(READ_SIZE)
            if not data:
                return False
            *lines, self._received = (self._received + data).split(b"\n")
            for line in lines:
                self._handle_command(json.loads(line))
        for command_id, pids in list(self._awaited.items()):
            if self._servers.keys().isdisjoint(pids):  # all these servers have ended
                del self._awaited[command_id]
                self.send(id=command_id)
        return True

    def _wait(self, timeout: float | None = None) -> list[int]:
        """Wait for a command or a signal. Return the descriptors that can be read."""
        ready, _, _ = select.select([self._control.fileno(), self._signals], [], [], timeout)
        return ready

    def send(self, descriptor: int | None = None, **message: Any) -> None:
        """Send a message to the harness.

        `descriptor` is an open file to send with it. This process then closes the file.
        """
        if descriptor is not None:
            message["listener"] = True
        line = json.dumps(message).encode() + b"\n"
        if descriptor is not None:  # the file travels with the first byte
            socket.send_fds(self._control, [line[:1]], [descriptor])
            os.close(descriptor)
            line = line[1:]
        self._control.sendall(line)

    def _handle_command(self, command: dict[str, Any]) -> None:
        if command["do"] == "start":
            self._handle_start(command)
        else:
            self._handle_kill(command)

    def _handle_start(self, command: dict[str, Any]) -> None:
        self._nets.add(command["net"])
        try:
            pid, listener = self._start(command)
        except OSError as error:
            self.send(id=command["id"], failed=str(error))
        else:
            self._servers[pid] = command["net"]
            self.send(listener, id=command["id"], pid=pid, net=command["net"])

    def _handle_kill(self, command: dict[str, Any]) -> None:
        """Kill one server for the command "kill", or all servers of a network for "end". The answer is sent later."""
        victims = [pid for pid, net in self._servers.items() if pid == command.get("pid") or net == command.get("net")]
        for pid in victims:
            platforms.signal_group(pid, signal.SIGKILL)
            process_control.kill(pid)  # the server may not have its own process group yet
        self._awaited[command["id"]] = victims

    def _start(self, command: dict[str, Any]) -> tuple[int, int | None]:
        """Start a server. Return its process id, and its `ServerProcess.listener`, which only the sandbox has."""
        pid = os.fork()
        if pid == 0:
            self._become_server(command)
        return pid, None

    def _become_server(self, command: dict[str, Any]) -> NoReturn:
        """Turn this new child process into the server.

        This function does not return, so the child never runs the fork server's code.
        """
        try:
            signal.set_wakeup_fd(-1)
            os.setsid()
            process_control.die_with_parent(self._pid)
            # The server adopts the orphans of its own processes. When the server dies, the fork server inherits them.
            process_control.become_subreaper()
            self._control.close()
            os.close(self._signals)
            os.close(self._wakeup)
            process_control.redirect_output(Path(command["log"]))
            os.chdir(Path(command["net"]).parent)
            self._serve(command)
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stderr.flush()
            os._exit(1)

    def _serve(self, command: dict[str, Any]) -> NoReturn:
        """Run the server in this process."""
        status = 1
        try:
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGCHLD):
                signal.signal(number, signal.SIG_DFL)
            self._load(command)
            common_main.run(self._package, command["role"], command["name"], Path(command["net"]), command["arguments"])
        except SystemExit as end:
            if end.code is None:
                status = 0
            elif isinstance(end.code, int):
                status = end.code
            else:
                print(end.code, file=sys.stderr)
        except BaseException as error:
            sys.stderr.write(traceback_text(error))
        finally:
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(status & EXIT_STATUS_MASK)

    def _load(self, command: dict[str, Any]) -> None:
        """If the server is a program, replace this process by it. A Python package is imported already."""
        if "argv" in command:
            execute(command["argv"], command["folder"])

    def _reap(self) -> None:
        """Find the servers that have ended, kill the processes that they left behind, and then tell the harness."""
        ended = []
        with contextlib.suppress(ChildProcessError):
            while True:
                pid, status, usage = os.wait4(-1, os.WNOHANG)
                if pid == 0:  # all other children still run
                    break
                if pid in self._servers:
                    del self._servers[pid]
                    ended.append((pid, status, usage))
        if ended:
            process_control.kill_children(lambda pid: pid not in self._servers)
        for pid, status, usage in ended:
            code = os.waitstatus_to_exitcode(status)
            self.send(ended=pid, code=code, read=BLOCK_SIZE * usage.ru_inblock, written=BLOCK_SIZE * usage.ru_oublock)


def _check_requests() -> None:
    """Check the types of all imported requests. The results are cached, so no server has to repeat this work."""
    for request in Request.__subclasses__():
        with contextlib.suppress(Exception):  # if a server uses this request, it reports the error
            check_request(request, reply_type(request))


def execute(argv: list[str], folder: str) -> NoReturn:
    """Replace this process by another program. Raises `SystemExit` with a message if it cannot be run."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)  # Python ignores these signals, and the program would inherit that
    while True:
        try:
            os.chdir(folder)
            os.execvp(argv[0], argv)
        except OSError as error:
            # A program is busy while anybody opens it for writing, even if the sandbox then refuses that.
            if error.errno != errno.ETXTBSY:
                sys.exit(f"cannot run {argv[0]!r} in {folder}: {error.strerror}")
        time.sleep(EXEC_RETRY_DELAY)


class SubmissionPackageFinder:
    """An import hook that looks for some packages only in the submission's folders.

    So if the submission lacks one of these packages, it cannot import the reference solution's package instead.
    """

    def __init__(self, packages: Collection[str], folders: list[str]) -> None:
        self._packages = packages
        self._folders = folders

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        """Find one of these packages, or raise `ModuleNotFoundError`. Leave other modules to Python."""
        if name not in self._packages:
            return None
        if spec := PathFinder.find_spec(name, self._folders):
            return spec
        raise ModuleNotFoundError(f"No module named {name!r}", name=name)


def import_lab(package: str, builds_on: Collection[str]) -> str | None:
    """Import everything that servers of the package need. Return the error as text, or None."""
    try:
        common_main.prepare(package)
    except common_main.BadUsage as error:
        return f"{package} cannot be imported:\n{error}"
    except BaseException as error:  # an import may even call sys.exit
        if isinstance(error, ModuleNotFoundError) and error.name in builds_on:
            return f"{package} cannot be imported: it needs {error.name}, which is not in the submission. Hand in both."
        return f"{package} cannot be imported:\n{with_error_summary(user_traceback(error))}"
    return None


def load(package: str, builds_on: Collection[str], seconds: float) -> str | None:
    """Import a package into the fork server. Return the error as text, or None.

    If it takes longer than `seconds`, this process ends, and a traceback on standard error shows where it was.
    """
    faulthandler.dump_traceback_later(seconds, exit=True)
    failure = import_lab(package, builds_on)
    faulthandler.cancel_dump_traceback_later()
    if failure is None and threading.active_count() > 1:
        names = ", ".join(thread.name for thread in threading.enumerate() if thread is not threading.main_thread())
        return f"importing {package} starts a thread ({names}). A server has no threads: use host.spawn(coroutine)"
    return failure


def _import_package(package: str, folders: list[str], seconds: float) -> str | None:
    """Set up the module path, and import the package from `folders`. Return the error as text, or None."""
    labs = inherited_course().used_labs(package)
    earlier_labs = labs[1:]
    for lab in reversed(labs):
        lab.load(lab.messages)
    # The messages and the fork server's own modules are already imported, so a submission cannot replace them.
    sys.path[:0] = folders
    sys.path += earlier_solutions(inherited_course(), package, folders)
    if withheld := os.environ.get(WITHHELD_VARIABLE):
        sys.meta_path.insert(0, SubmissionPackageFinder(withheld.split(), folders))
    # During the import, the fork server would not notice that the socket closes.
    process_control.die_with_parent(os.getppid())
    failure = load(package, [lab.package for lab in earlier_labs], seconds)
    process_control.outlive_parent()  # from now on, the fork server notices when the socket closes, and then cleans up
    return failure


def main() -> None:
    """Run the command."""
    package, descriptor, seconds, *folders = sys.argv[1:]
    process_control.become_subreaper()
    failure = _import_package(package, folders, float(seconds)) if package else None
    with socket.socket(fileno=int(descriptor)) as control:
        fork_server = ForkServer(package, control)
        if failure is None:
            shapes = shapes_of_solution(sys.modules[f"{package}.roles"]) if package else ()
            fork_server.run(shapes)
        else:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # the harness may have ended
                fork_server.send(failed=failure)
            fork_server.clean_up()  # even an import can start processes


if __name__ == "__main__":
    main()
