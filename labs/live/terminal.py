"""The prompt of a live cluster, with a line below it that shows all servers."""

import contextlib
from functools import partial
from typing import Final

from prompt_toolkit.formatted_text import FormattedText
from prompt_toolkit.patch_stdout import patch_stdout

from labs.live.cluster_state import ClusterPicture
from labs.live.command_table import CommandSession, complete, execute
from labs.live.live_session import COMMAND_ERRORS
from labs.repl.loop import is_interactive, run_repl, show
from labs.support.exit_status import EXIT_FAILED
from labs.support.text import pluralize
from labs.traces.kinds import STATE_SIGNS

HISTORY_FILE: Final = ".up-history"
"""The file with the lines that the user has typed earlier, for the arrow keys."""
COLOURS: Final = {"running": "ansigreen", "dead": "ansired"}
"""The colours of the signs of servers. All other states are yellow."""


async def run_prompt(session: CommandSession, needs_quit: bool) -> int:
    """Carry out the user's commands until the user leaves. Return the exit status.

    If `needs_quit` is true, the end of a file or pipe with commands does not end the session. It must say `quit`.
    """
    session.hearers.append(show)
    # Answers can arrive while the user types. `patch_stdout` prints them above the prompt.
    with patch_stdout() if is_interactive() else contextlib.nullcontext():
        return await run_repl(
            partial(do, session),
            prompt=lambda: "> ",
            complete=partial(complete, session),
            history=HISTORY_FILE,
            toolbar=lambda: toolbar(session.picture()),
            needs_quit=needs_quit,
        )


async def do(session: CommandSession, line: str) -> bool:
    """Carry out a line, and show the answer. Return whether it succeeded."""
    try:
        answer = await execute(session, line)
    except COMMAND_ERRORS as error:
        show(f"! {error}")
        if not is_interactive():  # At a terminal, the user has seen the error, so it does not affect the exit status.
            session.exit_status = EXIT_FAILED
        return False
    if answer:
        show(answer)
    return True


def toolbar(picture: ClusterPicture) -> FormattedText:
    """Show all servers in one line."""
    parts: list[tuple[str, str]] = [("", f"{picture.headline}   ")]  # pairs of a style and a text
    for server in picture.servers:
        if not server.is_clerk:
            parts.append((f"fg:{COLOURS.get(server.state, 'ansiyellow')}", f"{STATE_SIGNS[server.state]} "))
            parts.append(("", f"{server.name}  "))
    cut = sum(not link.up for link in picture.links)
    held = sum(len(link.held) for link in picture.links)
    faults = []
    if cut:
        faults.append(f"{pluralize(cut, 'link')} cut")
    if held:
        faults.append(f"{pluralize(held, 'message')} held")
    parts.append(("", "  ".join(faults)))
    return FormattedText(parts)
