"""The format of test results and durations on all pages.

The common colours of the pages are in `look.css`, and their common HTML is in `look.html`.
"""

from typing import Final

from labs.scoring.results import Status

STATUS_LABELS: Final[dict[Status, tuple[str, str]]] = {
    "passed": ("✓", "passed"),
    "failed": ("✗", "failed"),
    "error": ("✗", "error"),
    "inconclusive": ("?", "inconclusive"),
    "skipped": ("○", "did not run"),
}
"""The symbol and the description of each status."""


def format_duration(seconds: float) -> str:
    """Format a duration, for example as 48 s, 3 min 05 s, or 1 h 12 min."""
    if seconds < 100:
        return f"{seconds:.0f} s"
    minutes, rest = divmod(round(seconds), 60)
    if minutes < 60:
        return f"{minutes} min {rest:02d} s"
    return f"{minutes // 60} h {minutes % 60:02d} min"
