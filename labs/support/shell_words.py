"""Quote the words of a command that the user will paste into bash or zsh."""

import shlex
from collections.abc import Iterable


def quote(word: str) -> str:
    """Return a word in the form in which both shells pass it on unchanged."""
    quoted = shlex.quote(word)
    # `shlex` knows only POSIX shells. zsh replaces `=name` by the path of the program `name`.
    return f"'{quoted}'" if quoted.startswith("=") else quoted


def join(words: Iterable[str]) -> str:
    """Return the command line with these words."""
    return " ".join(map(quote, words))
