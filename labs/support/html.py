"""Fill the HTML templates of all pages.

Some of the text in a page comes from submissions. Templates escape every value, so this text cannot become markup.
"""

import base64
import functools
import hashlib
import os
import pickle
import zlib
from contextlib import suppress
from importlib.util import cache_from_source
from pathlib import Path
from typing import TYPE_CHECKING

from labs.support.paths import HARNESS_FOLDER
from labs.support.text import printable

if TYPE_CHECKING:
    from jinja2 import Environment
    from jinja2.bccache import Bucket


def render(template: str, **values: object) -> str:
    """Fill a template with these values. `template` is its path in `labs`, as in `report/page.html`."""
    return printable(_environment().get_template(template).render(values))


@functools.cache
def _environment() -> Environment:
    import jinja2  # imported here, since most commands make no page

    class OptionalCache(jinja2.FileSystemBytecodeCache):
        """Like Python, go on without the cache if it cannot be read or written."""

        def load_bytecode(self, bucket: Bucket) -> None:
            with suppress(OSError, EOFError, pickle.UnpicklingError):
                super().load_bytecode(bucket)

        def dump_bytecode(self, bucket: Bucket) -> None:
            with suppress(OSError):
                super().dump_bytecode(bucket)

    # Compiling a template takes much longer than filling it. Its bytecode also depends on the options here.
    version = zlib.crc32(jinja2.__version__.encode() + Path(__file__).read_bytes())
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader(HARNESS_FOLDER),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        bytecode_cache=OptionalCache(os.path.dirname(cache_from_source(__file__)), f"template-{version}-%s.pyc"),
    )
    environment.filters["sha256"] = _sha256
    return environment


def _sha256(text: str) -> str:
    """Return the hash of a script. A page's security policy allows the script by listing this hash."""
    return base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()
