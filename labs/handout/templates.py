"""Find and fill in the templates that lie in this package."""

import re
from pathlib import Path
from typing import Final

HERE: Final = Path(__file__).parent


def fill_template(template: Path, blanks: dict[str, str]) -> str:
    """Return the text of a file, with each blank replaced by its value."""
    any_blank = "|".join(re.escape(blank) for blank in blanks)
    return re.sub(any_blank, lambda match: blanks[match[0]], template.read_text())
