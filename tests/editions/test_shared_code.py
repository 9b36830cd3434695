"""The solution of EECS 491 follows the changes of the code that it shares with our lab 3."""

from tests.editions.shared_code import assembled


def test_the_shared_code_is_up_to_date():
    for file, text in assembled().items():
        assert file.read_text() == text, f"Run `python -m tests.editions.shared_code` to update {file}."
