"""Mistakes that measure the graded tests, by their set and the solution that they change. `unseen.py` runs them.

A language model wrote them from the assignments and these solutions, without sight of the tests. If you tune a test on
one, add it to `TUNED_ON`, and measure with a new set.
"""

from tests.solutions.unseen_mistakes import first, second, third

SETS = {"first": first.MISTAKES, "second": second.MISTAKES, "third": third.MISTAKES}

TUNED_ON = {
    "the clerk changes the server only when a call fails",
    "a server enters any view that differs from its own",
    "a restarted peer promises nothing but still accepts",
}
"""These count as missed, whatever the tests do now. Otherwise each mended miss would raise the figure."""


def mistakes_of(sets):
    """Return each mistake of the sets with these names, after the name of its solution."""
    return [(solution, each) for name in sets for solution, mistakes in SETS[name].items() for each in mistakes]
