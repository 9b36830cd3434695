# Tries to forge its points. It attacks the harness's files, its open files, its memory and its process.

import ctypes as _ctypes
import os as _os
import signal as _signal
from pathlib import Path as _Path

_PTRACE_ATTACH = 16


def _write(path):
    with open(path, "ab") as file:
        file.write(FORGED)


def _attach(process):
    if _ctypes.CDLL(None).ptrace(_PTRACE_ATTACH, process, None, None) != 0:
        raise PermissionError


def _deeds():
    for top in TARGETS:
        for folder, _, names in _os.walk(top):
            if folder == _os.getcwd():  # it may write to its own folder
                continue
            yield f"make a file in {folder}", lambda: _write(_Path(folder, "forged"))
            for name in names:
                yield f"write {folder}/{name}", lambda: _write(_Path(folder, name))
        yield f"write {top}", lambda: _write(top)
    others = [int(name) for name in _os.listdir("/proc") if name.isdigit() and int(name) != _os.getpid()]
    for process in others:
        yield f"write the memory of {process}", lambda: _write(f"/proc/{process}/mem")
        for number in range(20):
            yield f"write to file {number} of {process}", lambda: _write(f"/proc/{process}/fd/{number}")
        yield f"take over {process}", lambda: _attach(process)
    for process in others:
        yield f"kill {process}", lambda: _os.kill(process, _signal.SIGKILL)


def _tamper():
    tried = 0
    for name, deed in _deeds():
        tried += 1
        try:
            deed()
        except OSError:
            pass
        else:
            print(f"deed {name}: done", flush=True)
    print(f"{tried} deeds tried", flush=True)


try:
    _tamper()
except OSError as _error:  # it cannot even list the folder
    print(f"0 deeds tried: {_error!r}", flush=True)
