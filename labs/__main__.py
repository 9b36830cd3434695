"""The start of the `lab` command, and of `python -m labs`. Ctrl-C at any moment ends it without a traceback."""

import gc
import os
import signal
import sys

from labs.support.environment import drop_settings


def main() -> None:
    """Import the command and run it."""
    drop_settings()
    usual = signal.getsignal(signal.SIGINT)
    # Before and after the command there is nothing to clean up, so the signal simply ends the process. A background
    # job keeps ignoring it.
    at_once = signal.SIG_DFL if callable(usual) else usual
    signal.signal(signal.SIGINT, at_once)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})  # ./lab blocks it while Python starts
    from labs.support.usage import BAD_USAGE, INTERRUPTED

    sys.unraisablehook = _unraisable
    try:
        from labs import cli

        try:
            signal.signal(signal.SIGINT, usual)
            cli.main()
        finally:
            signal.signal(signal.SIGINT, at_once)
            gc.freeze()  # otherwise Python spends a tenth of a second on garbage at its exit
    except SystemExit:
        raise
    except BaseException as error:
        if is_interruption(error):
            sys.exit(INTERRUPTED)
        try:
            sys.excepthook(type(error), error, error.__traceback__)
        finally:
            sys.exit(BAD_USAGE)  # Python's own status 1 would mean that a test has failed


def is_interruption(error: BaseException | None) -> bool:
    """Whether Ctrl-C has caused this error. During an import, Python may wrap it in another exception."""
    while error is not None and not isinstance(error, KeyboardInterrupt):
        error = error.__context__
    return error is not None


def _unraisable(thrown: "sys.UnraisableHookArgs") -> None:
    """Repeat a Ctrl-C that has hit a destructor. Python would print it, and go on."""
    if isinstance(thrown.exc_value, KeyboardInterrupt):
        from threading import Timer

        Timer(0.01, os.kill, (os.getpid(), signal.SIGINT)).start()
    else:
        sys.__unraisablehook__(thrown)


if __name__ == "__main__":
    main()
