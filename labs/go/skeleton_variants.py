"""Variants adapt a lab's roles to the skeleton of another course.

A variant is a file in the lab's folder `go/variants/`. If its conditions hold, it joins `kit/main`, where it replaces a
file of `go/roles/` with the same name. It can have these lines:

    //lab:if PACKAGES PATTERN       One of these packages, separated by commas, must contain the regular expression.
    //lab:unless PACKAGES PATTERN   None of them may contain it. Neither condition looks at comments.
    //lab:sets NAME JSON            A value of `cluster.parameters`, unless the course has set it.
    //lab:edit PACKAGE PATTERN => TEXT   Replace the first match in each file of the copy, as `re.sub` does.
    //lab:edition NAME              Suggest this edition to the user.
    //lab:remark TEXT               Show this text to the user before the tests.
    //lab:absent                    The submission does not have this lab, although it has some of its packages.

The patterns search untrusted files. Limit their repetitions, as in `[^)]{0,200}`, so that they take linear time.
"""

import json
import re
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

_STRING_OR_COMMENT: Final = re.compile(rb"""("[^"\n]*"|'.'|`[^`]*`)|//[^\n]*|/\*.*?(?:\*/|\Z)""", re.DOTALL)


class GoVariant:
    """One file of `go/variants/`."""

    def __init__(self, file: Path) -> None:
        self.name = file.name
        self.source = file.read_bytes()

    def lines(self, keyword: str) -> list[str]:
        """Return the rest of each line that begins with `//lab:KEYWORD`."""
        return [rest.strip() for rest in re.findall(rf"^//lab:{keyword}\b(.*)", self.source.decode(), re.MULTILINE)]

    def fits(self, code_of: Callable[[str], bytes]) -> bool:
        """Whether its conditions hold. `code_of` returns the code of a package."""

        def is_found(condition: str) -> bool:
            packages, pattern = condition.split(maxsplit=1)
            return any(re.search(pattern.encode(), code_of(each), re.MULTILINE) for each in packages.split(","))

        return all(map(is_found, self.lines("if"))) and not any(map(is_found, self.lines("unless")))

    def edited(self, package: str, source: bytes) -> bytes:
        """Apply the variant's `//lab:edit` lines for this package to the source of one file."""
        for line in self.lines("edit"):
            name, edit = line.split(maxsplit=1)
            if name == package:
                pattern, text = edit.encode().split(b" => ")
                source = re.sub(pattern, text, source, count=1, flags=re.MULTILINE)
        return source


def parameters(variants: Iterable[GoVariant]) -> dict[str, Any]:
    """Return the parameters that these variants set."""
    pairs = (line.split(maxsplit=1) for variant in variants for line in variant.lines("sets"))
    return {name: json.loads(value) for name, value in pairs}


def without_comments(source: bytes) -> bytes:
    """Remove the comments from a file, which need not be valid Go."""
    return _STRING_OR_COMMENT.sub(rb"\1", source)
