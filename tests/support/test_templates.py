"""Check that the text of a submission cannot become markup in a page."""

import re
import subprocess
import sys

import pytest
from jinja2 import UndefinedError

from labs.support.html import render
from labs.support.paths import HARNESS_FOLDER


def test_values_cannot_become_markup() -> None:
    page = render("support/page.html", title="</title><script>alert('\x1b[31m')</script>")
    assert r"&lt;/title&gt;&lt;script&gt;alert(&#39;\x1b[31m&#39;)&lt;/script&gt;" in page
    assert "<script" not in page


def test_templates_escape_every_value() -> None:
    """Jinja does not protect an attribute without quotes, or a value that is marked as safe."""
    templates = {str(file.relative_to(HARNESS_FOLDER)): file.read_text() for file in HARNESS_FOLDER.glob("**/*.html")}
    assert not [name for name, text in templates.items() if re.search(r"=\{\{", text)]
    assert [name for name, text in templates.items() if re.search(r"\| *safe\b", text)] == ["report/page.html"]
    assert templates["report/page.html"].count("safe") == 1  # our own script


def test_a_missing_value_is_an_error() -> None:
    with pytest.raises(UndefinedError, match="'title' is undefined"):
        render("support/page.html")


@pytest.mark.slow
def test_the_template_engine_is_only_imported_when_a_page_is_created() -> None:
    """`lab test` has to start quickly, although it imports the modules that create pages."""
    code = "import sys, labs.report.page, labs.grade.output.class_page; print('jinja2' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False\n"
