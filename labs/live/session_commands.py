"""The commands that wait, and those that explain the other commands."""

from typing import Final

from labs.cluster import NotInTime
from labs.live.command_table import SESSION_TOPIC, TypedCommand, command
from labs.repl.grammar import BadCommand, format_help

UNTIL_ANSWERED_TIMEOUT: Final = 20.0
"""How long `until answered` waits, in seconds."""
POLL_INTERVAL: Final = 0.02
"""Seconds between two checks of `until answered`."""
MAX_WAIT_SECONDS: Final = 600.0
"""The command `wait` accepts at most this many seconds."""


@command("wait SECONDS", SESSION_TOPIC, "wait 1", in_test="await cluster.sleep({SECONDS})")
async def wait(words: TypedCommand) -> str:
    """Wait for this many seconds.

    This is useful in scripts.
    """
    try:
        seconds = float(words["SECONDS"])
    except ValueError:
        seconds = -1.0  # refused below
    if not 0 <= seconds <= MAX_WAIT_SECONDS:
        raise BadCommand(f"SECONDS must be a number from 0 to {MAX_WAIT_SECONDS:g}, not {words['SECONDS']!r}")
    await words.session.cluster.sleep(seconds)
    return ""


@command("until answered", SESSION_TOPIC, "until answered")
async def until_answered(words: TypedCommand) -> str:
    """Wait until all operations are answered, except those of streams.

    This is useful in scripts. For example, every operation should be answered after `heal`.
    """
    session = words.session
    within = UNTIL_ANSWERED_TIMEOUT * session.cluster.patience
    began = session.cluster.now()
    while session.unanswered:
        if session.cluster.now() - began > within:
            raise NotInTime(f"waited {within:g} s for an answer to {', '.join(session.unanswered.values())}")
        await session.cluster.sleep(POLL_INTERVAL)
    return "everything is answered"


@command("help [COMMAND]", SESSION_TOPIC, "help hold", recorded=False)
async def help_(words: TypedCommand) -> str:
    """Explain a command, or list all commands.

    `experiments` suggests what you can do with these commands.
    """
    return format_help(words.session.commands, words.get("COMMAND", ""))


@command("experiments [EXPERIMENT]", SESSION_TOPIC, "experiments failover", recorded=False)
async def experiments(words: TypedCommand) -> str:
    """List small guided experiments, or show the steps of one.

    Before each step, guess what you will see. If the result surprises you, write a test for it.
    """
    available = words.session.shape.experiments
    if not available:
        return "this lab has no experiments. `messages` lists the requests that you can send"
    if "EXPERIMENT" not in words.arguments:
        width = max(len(each.name) for each in available)
        lines = [f"{each.name:{width}}  {each.question}" for each in available]
        return "\n".join([*lines, "`experiments NAME` shows the steps."])
    for experiment in available:
        if experiment.name == words["EXPERIMENT"]:
            width = max(len(step.line) for step in experiment.steps)
            steps = [f"  {step.line:{width}}  {step.see}".rstrip() for step in experiment.steps]
            return "\n".join([experiment.question, *steps])
    raise BadCommand(f"there is no such experiment. Choose one of {', '.join(each.name for each in available)}")
