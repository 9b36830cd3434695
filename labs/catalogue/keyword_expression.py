"""Evaluate the expression of `-k`, such as `basic and not (unreliable or lab1::A)`. The grammar is that of pytest:

    disjunction = conjunction {"or" conjunction}
    conjunction = negation {"and" negation}
    negation    = {"not"} operand
    operand     = WORD | "(" disjunction ")"

The value of each part is the set of the tests for which it is true.
"""

import re
from collections import deque
from collections.abc import Callable
from typing import Final

from labs.support.exit_status import BadUsage

MAX_DEPTH: Final = 100
"""How deeply parentheses may be nested. Each level takes four of the 1,000 stack frames that Python allows."""
_OPERATORS: Final = ("and", "or", "not", "(", ")")


class InvalidExpression(Exception):
    """The text does not follow the grammar."""


def evaluate(expression: str, all_tests: set[str], tests_with: Callable[[str], set[str]]) -> set[str]:
    """Return those of `all_tests` for which an expression is true. `tests_with` returns the tests for a single word.

    Raises `InvalidExpression`, or `BadUsage` if the expression is nested too deeply.
    """
    tokens = re.findall(r"[()]|[^\s()]+", expression)
    by_word = {token: tests_with(token) & all_tests for token in tokens if token not in _OPERATORS}
    return _ExpressionParser(tokens, all_tests, by_word).parse()


def is_expression(text: str) -> bool:
    """Whether a text follows the grammar. Raises `BadUsage` if it is nested too deeply."""
    try:
        evaluate(text, set(), lambda word: set())
    except InvalidExpression:
        return False
    return True


class _ExpressionParser:
    """A recursive-descent parser, with one method for each rule of the grammar."""

    def __init__(self, tokens: list[str], all_tests: set[str], by_word: dict[str, set[str]]) -> None:
        self._tokens = deque(tokens)
        self._all_tests = all_tests
        self._by_word = by_word

    def parse(self) -> set[str]:
        tests = self._disjunction(depth=0)
        if self._tokens:
            raise InvalidExpression
        return tests

    def _disjunction(self, depth: int) -> set[str]:
        tests = self._conjunction(depth)
        while self._accept("or"):
            tests = tests | self._conjunction(depth)
        return tests

    def _conjunction(self, depth: int) -> set[str]:
        tests = self._negation(depth)
        while self._accept("and"):
            tests = tests & self._negation(depth)
        return tests

    def _negation(self, depth: int) -> set[str]:
        is_negated = False
        while self._accept("not"):
            is_negated = not is_negated
        tests = self._operand(depth)
        return self._all_tests - tests if is_negated else tests

    def _operand(self, depth: int) -> set[str]:
        if self._tokens and self._tokens[0] in self._by_word:
            return self._by_word[self._tokens.popleft()]
        self._expect("(")
        if depth == MAX_DEPTH:
            raise BadUsage(f"-k has more than {MAX_DEPTH} levels of parentheses. Write a simpler expression")
        tests = self._disjunction(depth + 1)
        self._expect(")")
        return tests

    def _accept(self, token: str) -> bool:
        """Consume the next token if it is `token`. Return whether it was."""
        if not self._tokens or self._tokens[0] != token:
            return False
        self._tokens.popleft()
        return True

    def _expect(self, token: str) -> None:
        if not self._accept(token):
            raise InvalidExpression
