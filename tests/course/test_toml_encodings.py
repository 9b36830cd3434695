"""TOML files as editors on Windows save them."""

import pytest

from labs.course import read_course, submission
from labs.support import input_size_limit
from labs.support.exit_status import BadUsage

READERS = {
    "course.toml": lambda file: read_course(str(file)),
    "manifest.toml": lambda file: read_course(str(file)),
    "lab.toml": lambda file: submission._sections(file.parent),
}


@pytest.mark.parametrize("name", READERS)
@pytest.mark.parametrize(
    ("text", "encoding"), [("# Müller\n", "cp1252"), ("# Lab 1\n", "utf-16"), ("# Lab 1\n", "utf-16-le")]
)
def test_another_encoding_is_refused_with_advice(tmp_path, name, text, encoding):
    (tmp_path / name).write_text(text, encoding=encoding)
    with pytest.raises(BadUsage, match=f'{name}: it is not in UTF-8.*"Save as"'):
        READERS[name](tmp_path / name)


def test_a_byte_order_mark_and_windows_line_ends_are_accepted(tmp_path):
    (tmp_path / "course.toml").write_bytes("# Müller\r\n".encode("utf-8-sig"))
    assert input_size_limit.read_text(tmp_path / "course.toml") == "# Müller\n"
