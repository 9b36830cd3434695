"""A failed `assert` in a test shows the values that it has compared."""

import asyncio

import pytest

from labs.course.file_imports import load_tests


def run(tmp_path, line):
    code = f"async def word():\n    return 'ab'\nasync def test():\n    n, seen = 2, []\n    {line}\n    return seen\n"
    (tmp_path / "test_it.py").write_text(code)
    return asyncio.run(load_tests(tmp_path / "test_it.py").test())


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("assert await word() == 'a'", "assert 'ab' == 'a'"),
        ("assert n < 1, f'n is {n}'", "n is 2\nassert 2 < 1"),
        ("assert 1 < n < 2", "assert 1 < 2 < 2"),
        ("assert n == 3 and seen[0] == 1", "assert 2 == 3 and seen[0] == 1"),
        ("assert not [n for _ in 'ab']", "assert not [2, 2]"),
        ("assert (m := n + 1) in seen", "assert 3 in []"),
        ("assert '\\0' * n is None", "assert '\\x00\\x00' is None"),
    ],
)
def test_the_values_are_shown(tmp_path, line, message):
    with pytest.raises(AssertionError) as raised:
        run(tmp_path, line)
    assert str(raised.value) == message
    assert raised.traceback[-1].lineno + 1 == 5


def test_each_operand_is_evaluated_once_and_the_message_only_after_a_failure(tmp_path):
    assert run(tmp_path, "assert seen.append(1) is None or seen.append(2), seen.append(3)") == [1]


def test_a_long_value_is_shortened(tmp_path):
    with pytest.raises(AssertionError) as raised:
        run(tmp_path, "assert 'x' * 10**6 == ''")
    assert len(str(raised.value)) < 300
