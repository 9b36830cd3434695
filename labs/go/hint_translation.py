"""The hints of the graded tests are written for Python. This module rewords them for Go."""

from typing import Final

GO_TERMS: Final = {
    "after an `await`": "after an `Unlock`",
    "a list or dict": "a slice or map",
}


def translate_hint(language: str, hint: str) -> str:
    """Return a hint for a solution in this language. See `Cluster.language`."""
    if language == "go":
        for python, go in GO_TERMS.items():
            hint = hint.replace(python, go)
    return hint
