"""Fill the HTML templates of all pages.

Some of the text in a page comes from submissions. Templates escape every value, so this text cannot become markup.
"""

import base64
import functools
import hashlib
from typing import TYPE_CHECKING

from labs.support.paths import HARNESS_FOLDER
from labs.support.text import printable

if TYPE_CHECKING:
    from jinja2 import Environment


def render(template: str, **values: object) -> str:
    """Fill a template with these values. `template` is its path in `labs`, as in `report/page.html`."""
    return printable(_environment().get_template(template).render(values))


@functools.cache
def _environment() -> Environment:
    from jinja2 import Environment, FileSystemLoader, StrictUndefined  # imported here, since most commands make no page

    environment = Environment(
        loader=FileSystemLoader(HARNESS_FOLDER),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters["sha256"] = _sha256
    return environment


def _sha256(text: str) -> str:
    """Return the hash of a script. A page's security policy allows the script by listing this hash."""
    return base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()
