"""The parser of `-k` reads `and`, `or`, `not` and parentheses as Python does."""

import ast
import random
from collections import Counter

import pytest

from labs.catalogue.keyword_expression import MAX_DEPTH, InvalidExpression, evaluate
from labs.support.exit_status import BadUsage

TESTS = {"", "a", "b", "c", "ab", "ac", "bc", "abc"}
"""One test for each row of a truth table. A word is true for the tests that contain it."""


def selected(expression):
    try:
        return evaluate(expression, TESTS, lambda word: {test for test in TESTS if word in test})
    except InvalidExpression:
        return None


def selected_by_python(expression):
    try:
        tree = ast.parse(expression, mode="eval")
    except SyntaxError:
        return None
    if any(isinstance(node, ast.Call | ast.Tuple) for node in ast.walk(tree)):
        return None
    return {test for test in TESTS if eval(expression, {word: word in test for word in "abc"})}


def random_expression(rng, depth):
    if depth == 0:
        return rng.choice("abc")
    shape = rng.choice(["{}", "not {}", "( {} )", "{} and {}", "{} or {}"])
    return shape.format(random_expression(rng, depth - 1), random_expression(rng, depth - 1))


def test_random_expressions_and_their_typos_mean_the_same_as_in_python():
    rng = random.Random(1)
    outcomes = Counter()
    for _ in range(1000):
        tokens = random_expression(rng, depth=4).split()
        for _ in range(rng.randrange(3)):
            tokens[rng.randrange(len(tokens))] = rng.choice(["", "a", "and", "or", "not", "(", ")"])
        expression = " ".join(tokens).strip()
        expected = selected_by_python(expression)
        assert selected(expression) == expected, expression
        outcomes["invalid" if expected is None else "valid"] += 1
    assert min(outcomes["valid"], outcomes["invalid"]) > 300


def test_long_expressions_do_not_overflow_the_stack():
    for expression in "not " * 10_000 + "a", "(a) or " * 10_000 + "a", "(" * MAX_DEPTH + "a" + ")" * MAX_DEPTH:
        assert selected(expression) == {"a", "ab", "ac", "abc"}


@pytest.mark.parametrize("depth", [MAX_DEPTH + 1, 10_000])
def test_deep_nesting_is_refused(depth):
    with pytest.raises(BadUsage, match="parentheses"):
        selected("(" * depth + "a" + ")" * depth)
