"""Read EDN, the data notation of Clojure, as Jepsen prints it.

The library edn-format does not fit here: it reports no line numbers, and it stops at tags that it does not know. Jepsen
prints such a tag for every record and Java object.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, Final

from labs.linearizability.recording import DEEPEST, TOO_DEEP, BadLine
from labs.linearizability.values import Name

TOKEN: Final = re.compile(r';.*|\n|"(?:[^"\\]++|\\.)*+"|#[{_]|(?:\\.|[^\s,;"()\[\]{}])[^\s,;"()\[\]{}]*|[^\s,]')
INTEGER: Final = re.compile(r"[+-]?\d+N?")
FLOAT: Final = re.compile(r"[+-]?\d+(\.\d*)?([eE][+-]?\d+)?")
CLOSING: Final = {"(": ")", "[": "]", "{": "}", "#{": "}"}
CONSTANTS: Final = {"nil": None, "true": True, "false": False}
END: Final = ""


class _Map(dict[Any, Any]):
    """A map that can be a key of a map, or a member of a set."""

    def __hash__(self) -> int:  # type: ignore[override]  # it is never changed
        return hash(frozenset(self.items()))


class Reader:
    """Reads the values of a text one by one. Lists and vectors become tuples. Raises `BadLine`."""

    def __init__(self, text: str, line: int = 1) -> None:
        self._line = line
        self._tokens = TOKEN.finditer(text)
        self._atoms: dict[str, Any] = dict(CONSTANTS)

    def value(self) -> Any:
        """Return the next value."""
        return self._value(self._next(0), 0)

    def entries(self) -> Iterator[tuple[int, Any]]:
        """Yield each value with its line. If the whole text is one list or vector, yield its items."""
        token, closing = self._next(0), END
        if token in ("(", "["):
            token, closing = self._next(0), CLOSING[token]
        while token != closing:
            yield self._line, self._value(token, 0)
            token = self._next(0)
        if self._next(0) != END:
            raise self._bad("there is more text after the end of the history")

    def _next(self, depth: int) -> str:
        if depth > DEEPEST:
            raise BadLine(f"line {self._line} {TOO_DEEP}")
        for match in self._tokens:
            token = match[0]
            if token == "\n":
                self._line += 1
            elif token == "#_":  # discards the next value
                self._value(self._next(depth + 1), depth + 1)
            elif token[0] != ";":
                return token
        return END

    def _value(self, token: str, depth: int) -> Any:
        if token in self._atoms:
            return self._atoms[token]
        if token in CLOSING:
            return self._collection(token, depth + 1)
        if token in (END, ")", "]", "}", '"'):
            raise self._bad(f"unmatched {token}" if token else "the text ends too early")
        if token[0] == "#" and not token.startswith(("##", "#'")):
            tagged = self._value(self._next(depth + 1), depth + 1)
            return tagged if isinstance(tagged, dict) else (Name(token), tagged)  # a record is a map with a tag
        try:
            return self._atom(token)
        except ValueError:
            raise self._bad(f"invalid value {token[:40]}") from None

    def _atom(self, token: str) -> Any:
        if token[0] == '"':
            self._line += token.count("\n")
            return json.loads(token, strict=False).encode().decode()  # refuses half of a surrogate pair
        if INTEGER.fullmatch(token):
            return int(token.removesuffix("N"))
        return float(token) if FLOAT.fullmatch(token) else self._atoms.setdefault(token, Name(token))

    def _collection(self, opening: str, depth: int) -> Any:
        items = []
        while (token := self._next(depth)) != CLOSING[opening]:
            items.append(self._value(token, depth))
        if opening != "{":
            return frozenset(items) if opening == "#{" else tuple(items)
        found = _Map(zip(items[::2], items[1::2], strict=False))
        if 2 * len(found) != len(items):
            raise self._bad("a map has a key twice, or a key without a value")
        return found

    def _bad(self, reason: str) -> BadLine:
        return BadLine(f"line {self._line} cannot be read as EDN: {reason}")
