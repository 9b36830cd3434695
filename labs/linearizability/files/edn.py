"""Read EDN, the data notation of Clojure, as Jepsen prints it.

The library edn-format does not fit here: it reports no line numbers, and it stops at tags that it does not know. Jepsen
prints such a tag for every record and Java object.
"""

import json
import re
from collections.abc import Iterator
from decimal import MAX_EMAX, MIN_EMIN, Context, Decimal
from typing import Any, Final

from labs.linearizability.files.parsed_history import MAX_DEPTH, TOO_DEEP_MESSAGE, BadLine
from labs.linearizability.non_string_values import EdnName, EdnNumber, EdnSet, literal

COMMENT: Final = r";[^\0-\x08\n-\x1f\x85\udc85\u2028\u2029]*"
"""A comment ends at any character that some program uses to end a line. Otherwise it could hide the events after it."""
TOKEN: Final = re.compile(
    COMMENT
    + r"|\n"
    + r'|"(?:[^"\\]++|\\.)*+"'  # a string
    + r"|#[{_]"  # the start of a set, or the mark that discards a value
    + r'|(?:\\.|[^\s,;"()\[\]{}])[^\s,;"()\[\]{}]*'  # a word, a number or a character
    + r"|[^\s,]"  # a bracket, or a quote without its partner
)
INTEGER: Final = re.compile(r"[+-]?\d+N?")
FLOAT: Final = re.compile(r"[+-]?\d+(\.\d*)?([eE][+-]?\d{1,9})?M?")
CLOSING_BRACKETS: Final = {"(": ")", "[": "]", "{": "}", "#{": "}"}
CONSTANTS: Final = {"nil": None, "true": True, "false": False}
EOF_TOKEN: Final = ""
"""The token at the end of the text."""
MAX_SHOWN_TOKEN_LENGTH: Final = 40
"""An error message shows at most this many characters of a token."""


class Reader:
    """Reads the values of a text one by one. Raises `BadLine`.

    Lists and vectors become tuples. Each key of a map becomes the `EdnName` of its `literal`, which keeps 0 apart from
    false, and :a from ":a".
    """

    def __init__(self, text: str, line: int = 1) -> None:
        self._line = line
        self._tokens = TOKEN.finditer(text)
        self._atoms: dict[str, Any] = dict(CONSTANTS)

    def value(self) -> Any:
        """Return the next value."""
        return self._value(self._next(0), 0)

    def has_more(self) -> bool:
        """Skip the next word or bracket. Return whether there was one."""
        return next(self._tokens, None) is not None

    def entries(self) -> Iterator[tuple[int, Any]]:
        """Yield each value with its line. If the whole text is one list or vector, yield its items."""
        token = self._next(0)
        closing = EOF_TOKEN
        if token in ("(", "["):
            closing = CLOSING_BRACKETS[token]
            token = self._next(0)
        while token != closing:
            yield self._line, self._value(token, 0)
            token = self._next(0)
        if self._next(0) != EOF_TOKEN:
            raise self._bad("there is more text after the end of the history")

    def _next(self, depth: int) -> str:
        if depth > MAX_DEPTH:
            raise BadLine(f"line {self._line} {TOO_DEEP_MESSAGE}")
        for match in self._tokens:
            token = match[0]
            if token == "\n":
                self._line += 1
            elif token == "#_":  # discards the next value
                self._value(self._next(depth + 1), depth + 1)
            elif token[0] != ";":
                return token
        return EOF_TOKEN

    def _value(self, token: str, depth: int) -> Any:
        if token in self._atoms:
            return self._atoms[token]
        if token in CLOSING_BRACKETS:
            return self._collection(token, depth + 1)
        if token in (EOF_TOKEN, ")", "]", "}", '"'):
            raise self._bad(f"unmatched {token}" if token else "the text ends too early")
        if token[0] == "#" and not token.startswith(("##", "#'")):  # a tag such as #inst, but not ##Inf or #'name
            tagged = self._value(self._next(depth + 1), depth + 1)
            return tagged if type(tagged) is dict else (EdnName(token), tagged)  # a record is a map with a tag
        try:
            return self._atom(token)
        except UnicodeEncodeError:
            raise BadLine(f"line {self._line} is not UTF-8") from None
        except ValueError:
            raise self._bad(f"invalid value {token[:MAX_SHOWN_TOKEN_LENGTH]}") from None

    def _atom(self, token: str) -> Any:
        token.encode()  # refuses bytes that could not be decoded
        if token[0] == '"':
            self._line += token.count("\n")
            return json.loads(token, strict=False).encode().decode()  # refuses half of a surrogate pair
        if INTEGER.fullmatch(token):
            return self._atoms.setdefault(token, int(token.removesuffix("N")))
        return self._atoms.setdefault(token, _number(token) if FLOAT.fullmatch(token) else EdnName(token))

    def _collection(self, opening: str, depth: int) -> Any:
        items = []
        while (token := self._next(depth)) != CLOSING_BRACKETS[opening]:
            items.append(self._value(token, depth))
        if opening == "#{":
            return EdnSet((literal(each), each) for each in items)
        if opening != "{":
            return tuple(items)
        keys = [key if isinstance(key, EdnName) else EdnName(literal(key)) for key in items[::2]]
        mapping = dict(zip(keys, items[1::2], strict=False))
        if 2 * len(mapping) != len(items):
            raise self._bad("a map has a key twice, or a key without a value")
        return mapping

    def _bad(self, reason: str) -> BadLine:
        return BadLine(f"line {self._line} cannot be read as EDN: {reason}")


def _number(token: str) -> EdnNumber:
    """Spell a float or a decimal so that equal numbers, such as 1.5M and 1.50M, have the same text."""
    if not token.endswith("M"):
        return EdnNumber(float(token))
    exact = Context(prec=len(token), Emax=MAX_EMAX, Emin=MIN_EMIN)
    return EdnNumber(f"{Decimal(token[:-1]).normalize(exact)}M")
