"""The format of the tables in this folder."""

from typing import NamedTuple

from labs.course.mistakes import Edit, Mistake


class Removal(NamedTuple):
    """A correct design without the code that handles one situation."""

    design: str
    """The name of a solution in `tests/solutions` or `examples`."""
    edits: tuple[Edit, ...]
    caught_by: str = ""
    """A test of the situation's stage that must fail, as `SUITE::TEST`."""
    still_correct: str = ""
    """In place of `caught_by`: the reason why this design keeps all rules without that code."""

    @property
    def mistake(self):
        return Mistake("", self.design, "", self.edits, ())


class Situation:
    """One case that an assignment poses under "The problem"."""

    def __init__(self, stage, quote, name, *removals):
        """`quote` has a few words of the assignment. `name` says what a solution does if it skips the case."""
        self.stage = stage
        self.quote = quote
        self.name = name
        self.removals = removals
