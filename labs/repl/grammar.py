"""The table of commands: how a command is written, found, completed and explained.

Each command has a *usage*, a line from which all of this is derived. Two examples:

put KEY VALUE [by CLERK]        arguments are in capitals, and what is in brackets is optional
partition NAMES...              one or more words
"""

import inspect
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from textwrap import indent
from typing import Any, Final

from labs.support.text import shown


class BadCommand(ValueError):
    """A command that cannot be run. The text says why, and what to do instead."""


class Arguments(dict[str, list[str]]):
    """The words that were typed for each argument, by the argument's name. Optional arguments may be missing."""

    def word(self, name: str, otherwise: str = "") -> str:
        """Return the word that was typed for an argument, or `otherwise` if there is none."""
        return self.get(name, [otherwise])[0]

    def number(self, name: str, least: int = 0, otherwise: int = 0) -> int:
        """Return the number that was typed for an argument, or `otherwise` if there is none. Raises `BadCommand`."""
        if name not in self:
            return otherwise
        text = self[name][0]
        if not text.isdecimal() or int(text) < least:
            raise BadCommand(f"{name} must be a whole number, {least} or more, not {shown(text)}.")
        return int(text)


@dataclass(frozen=True, slots=True)
class UsageWord:
    """One word of a usage."""

    word: str
    """Either the name of an argument in capitals, such as `KEY`, or a word that the user types literally."""
    many: bool = False
    """Whether the user can type several words here. This is only possible at the end of a usage."""

    @property
    def is_literal(self) -> bool:
        """Whether the user types this word as it is. Otherwise it stands for a value."""
        return not self.word.isupper()

    def takes(self, word: str) -> bool:
        """Whether the user can type this word here."""
        return not self.is_literal or word == self.word


UsageForm = tuple[UsageWord, ...]
"""One form of a usage: each optional part is either there or left out."""


@dataclass(frozen=True, slots=True)
class Command:
    """One command."""

    usage: str
    topic: str
    """The heading under which `help` lists the command."""
    example: str
    action: Callable[..., Any]
    """The function that carries out the command. Its docstring is the help text."""

    @property
    def name(self) -> str:
        """The first word."""
        return self.usage.split()[0]

    @property
    def summary(self) -> str:
        """What the command does, in one line."""
        return self.help.partition("\n")[0]

    @property
    def help(self) -> str:
        """The whole help text."""
        return inspect.cleandoc(self.action.__doc__ or "")

    @property
    def forms(self) -> list[UsageForm]:
        """Return all ways to write the command."""
        return forms(self.usage)


QUIT_COMMANDS: Final = ("quit", "exit", "q")
"""The words that end a session. The prompt's loop handles them itself, so no table of commands has them."""


def named[C: Command](commands: Sequence[C], name: str) -> list[C]:
    """Return the commands with this name. A name can be shortened: `s` is the first command that begins with an s.

    Raises `BadCommand` if there is none.
    """
    names = [command.name for command in commands]
    matching = [name] if name in names else [each for each in names if each.startswith(name)]
    if not matching:
        raise BadCommand(f"There is no command {shown(name)}. `help` lists all commands.")
    return [command for command in commands if command.name == matching[0]]


def find[C: Command](commands: Sequence[C], line: str) -> tuple[C, Arguments] | None:
    """Return the command in a line, and its arguments, or None if the line is empty. Raises `BadCommand`."""
    words = split(line)
    if not words:
        return None
    meant = named(commands, words[0])  # several commands may share a name, and differ in their arguments
    for command in meant:
        for form in command.forms:
            arguments = read(form, words[1:])
            if arguments is not None:
                return command, arguments
    usages = " or ".join(command.usage for command in meant)
    raise BadCommand(f"Usage: {usages} (for example: {meant[0].example})")


def complete(commands: Sequence[Command], words: Sequence[str], choices: Mapping[str, Sequence[str]]) -> list[str]:
    """Return what the user can type after these words. `choices` contains the possible words of each argument."""
    names = list(dict.fromkeys(command.name for command in commands))
    if not words:
        return names
    try:
        meant = named(commands, words[0])
    except BadCommand:
        return []
    choices = {"COMMAND": names, **choices}
    next_words = []
    for command in meant:
        for form in command.forms:
            next_words += completions(form, words[1:], choices)
    return list(dict.fromkeys(next_words))


def format_help(commands: Sequence[Command], name: str = "") -> str:
    """Return the help for the command with this name, or a list of all commands if there is no name.

    Raises `BadCommand`.
    """
    if name in QUIT_COMMANDS:
        return "quit\n  End the session. Ctrl-D does the same."
    if name:
        return "\n\n".join(
            f"{each.usage}\n{indent(each.help, '  ')}\n  For example: {each.example}" for each in named(commands, name)
        )
    width = max(len(each.usage) for each in commands)
    lines = []
    for topic in dict.fromkeys(each.topic for each in commands):
        lines.append(topic)
        lines += [f"  {each.usage:{width}}  {each.summary}" for each in commands if each.topic == topic]
        lines.append("")
    return "\n".join([*lines, "`help COMMAND` says more about a command. `quit` or Ctrl-D leaves."])


# --- words -----------------------------------------------------------------------------------------------------------

_BRACKET: Final = re.compile(r"\[([^\]]*)\]")


def forms(usage: str) -> list[UsageForm]:
    """Return all forms of a usage, without the command's name. Forms with more words come first."""
    bracket = _BRACKET.search(usage)
    if bracket is None:
        words = usage.split()[1:]
        form = tuple(UsageWord(word.removesuffix("..."), many=word.endswith("...")) for word in words)
        return [form]
    before, after = usage[: bracket.start()], usage[bracket.end() :]
    return forms(before + bracket[1] + after) + forms(before + after)


def split(line: str) -> list[str]:
    """Split a line into words, as a shell does. An empty line or a comment has no words. Raises `BadCommand`."""
    if line.lstrip().startswith("#"):
        return []
    try:
        return shlex.split(line)
    except ValueError:
        raise BadCommand("A quotation mark is missing. To type one as it is, write \\\" or \\'.") from None


def join_words(words: Sequence[str]) -> str:
    """Join words into a line, with quotes where they are needed. A lone `|` gets no quotes."""
    return " ".join(word if word == "|" else shlex.quote(word) for word in words)


def read(form: UsageForm, words: Sequence[str]) -> Arguments | None:
    """Match the words after the command's name with one form of its usage. Return None if they do not fit."""
    takes_more_words = bool(form) and form[-1].many
    if len(words) < len(form) or (len(words) > len(form) and not takes_more_words):
        return None
    arguments = Arguments()
    for place, part in enumerate(form):
        if not part.takes(words[place]):
            return None
        if not part.is_literal:
            arguments[part.word] = list(words[place:]) if part.many else [words[place]]
    return arguments


def completions(form: UsageForm, words: Sequence[str], choices: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the possible next words after `words`, if the command has this form."""
    place = len(words)
    if not form or not all(part.takes(word) for part, word in zip(form, words, strict=False)):
        return []
    if place >= len(form):
        return list(choices.get(form[-1].word, ())) if form[-1].many else []
    part = form[place]
    return [part.word] if part.is_literal else list(choices.get(part.word, ()))
