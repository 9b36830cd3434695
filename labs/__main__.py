"""The start of the `lab` command, and of `python -m labs`. Ctrl-C at any moment ends it without a traceback."""

import atexit
import gc
import math
import os
import resource
import signal
import sys
import time

from labs.support.clean_environment import drop_tool_variables


def main() -> None:
    """Import the command and run it."""
    drop_tool_variables()  # environment variables such as PYTHONOPTIMIZE could change the results of tests
    # Ctrl-C sends SIGINT. During the command, Python's own handler turns this signal into a `KeyboardInterrupt`.
    # Before and after the command there is nothing to clean up, so the signal simply ends the process (SIG_DFL).
    # A background job ignores the signal from its start. Then Python has no handler, and the signal stays ignored.
    handler_in_command = signal.getsignal(signal.SIGINT)
    handler_outside_command = signal.SIG_DFL if callable(handler_in_command) else handler_in_command
    signal.signal(signal.SIGINT, handler_outside_command)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})  # ./lab blocks it while Python starts
    from labs.support import soft_limits
    from labs.support.exit_status import EXIT_BAD_USAGE, EXIT_INCONCLUSIVE, EXIT_INTERRUPTED
    from labs.support.gc_tuning import gc_freeze_after

    sys.unraisablehook = _unraisable
    soft_limits.raise_as_needed()
    _report_end_of_cpu_time()
    try:
        with gc_freeze_after():
            from labs import cli

        try:
            signal.signal(signal.SIGINT, handler_in_command)
            cli.main()
        finally:
            signal.signal(signal.SIGINT, handler_outside_command)
            gc.freeze()  # otherwise Python spends a tenth of a second collecting garbage when it exits
    except SystemExit:
        raise
    except BaseException as error:
        if is_interruption(error):
            sys.exit(EXIT_INTERRUPTED)
        if not os.path.exists(sys.executable):
            print(f"lab: {sys.executable} was removed while the command ran. Try again", file=sys.stderr)
            sys.exit(EXIT_INCONCLUSIVE)
        if limit := _reached_limit(error):
            print(f"lab: {limit}", file=sys.stderr)
            sys.exit(EXIT_INCONCLUSIVE)
        try:
            sys.excepthook(type(error), error, error.__traceback__)
        finally:
            sys.exit(EXIT_BAD_USAGE)  # Python's own status 1 would mean that a test has failed


def _reached_limit(error: BaseException) -> str:
    """Return a message about the limit of the machine that has caused this error, or ""."""
    from labs.support import soft_limits

    try:
        from labs.machine import machine_limits

        return machine_limits.explain(error)
    except ImportError, MemoryError, OSError:  # a very low limit leaves no room even for this
        return soft_limits.lowest_message()


def _report_end_of_cpu_time() -> None:
    """If this process reaches `ulimit -t`, let it say so and end. Its child processes notice that, and clean up."""
    from labs.support import soft_limits
    from labs.support.exit_status import EXIT_INCONCLUSIVE

    limit = soft_limits.limit_of(resource.RLIMIT_CPU)
    if limit.value == math.inf:
        return
    errors = os.dup(2)  # pytest redirects the standard descriptors
    main_process = os.getpid()

    def end(*_: object) -> None:
        if os.getpid() != main_process:  # a forked worker dies of the signal, and the main process reports that
            signal.signal(signal.SIGXCPU, signal.SIG_DFL)
            signal.raise_signal(signal.SIGXCPU)
        show_cursor = "\x1b[?25h" if os.isatty(errors) else ""  # a progress bar may have hidden it
        os.write(errors, f"{show_cursor}\nlab: {limit.message()}\n".encode())
        os._exit(EXIT_INCONCLUSIVE)

    signal.signal(signal.SIGXCPU, end)
    atexit.register(signal.signal, signal.SIGXCPU, signal.SIG_IGN)  # Python drops our handler while it exits
    if limit.value <= 1:  # no soft limit fits below it, so use a timer
        signal.signal(signal.SIGPROF, end)
        signal.setitimer(signal.ITIMER_PROF, max(0.01, 0.9 - time.process_time()))


def is_interruption(error: BaseException | None) -> bool:
    """Whether Ctrl-C has caused this error. During an import, Python may wrap the `KeyboardInterrupt`."""
    while error is not None and not isinstance(error, KeyboardInterrupt):
        error = error.__context__
    return error is not None


def _unraisable(thrown: sys.UnraisableHookArgs) -> None:
    """Handle an exception that Python cannot pass on, for example because a destructor has raised it.

    Python only prints such an exception, and goes on. So that a Ctrl-C is not lost, send its signal again shortly.
    """
    if isinstance(thrown.exc_value, KeyboardInterrupt):
        from threading import Timer

        Timer(0.01, os.kill, (os.getpid(), signal.SIGINT)).start()
    else:
        sys.__unraisablehook__(thrown)


if __name__ == "__main__":
    main()
