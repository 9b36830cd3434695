"""Sphinx's settings for `./lab manual`. The pages are the project's Markdown files, unchanged.

The project's README is the first page. The navigation comes from the headings and lists of `docs/README.md`.
"""

import posixpath
import re
import shutil
from pathlib import Path

from sphinx.application import Sphinx

project = html_title = "Distributed-systems labs"
extensions = ["myst_parser"]
source_suffix = {".md": "markdown"}
root_doc = "README"
include_patterns = ["*.md", "docs/**", "examples/**", "lab?_*", "lab?_*/*.md"]
exclude_patterns = ["**/__pycache__"]
myst_heading_anchors = 4
highlight_language = "text"
suppress_warnings = ["misc.highlighting_failure"]  # tests read blocks in languages of their own, such as `frames`
smartquotes = False  # it would turn the hyphens of an option into a dash

html_theme = "furo"
html_static_path = html_css_files = ["wide.css"]
html_show_search_summary = False  # a browser lets a page on the disk read no other page
html_copy_source = False
html_show_copyright = False
html_use_index = False


def navigation(contents: str) -> str:
    """Return a hidden table of contents for each heading of `docs/README.md`, with the links below that heading."""
    lines = []
    for section in contents.split("\n## ")[1:]:
        heading, _, body = section.partition("\n")
        lines += ["", "```{toctree}", ":hidden:", f":caption: {heading}", ""]
        for title, page in re.findall(r"(?m)^- \[(.+?)\]\((.+?)\.md\)", body):
            lines.append(f"{title} <{posixpath.normpath(f'docs/{page}')}>")
        lines += ["```", ""]
    return "\n".join(lines)


def add_navigation(app: Sphinx, page: str, source: list[str]) -> None:
    """Add the navigation to the first page. Sphinx warns of each page that it does not list."""
    if page == root_doc:
        source[0] += "\n```{toctree}\n:hidden:\n\nAll pages <docs/README>\n```\n"
        source[0] += navigation(Path(app.srcdir, "docs/README.md").read_text(encoding="utf-8"))


def add_index_file(app: Sphinx, error: Exception | None) -> None:
    """Copy the first page to `index.html`, which a web server shows for a folder."""
    if error is None:
        shutil.copy(app.outdir / f"{root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    """Connect our two hooks."""
    app.connect("source-read", add_navigation)
    app.connect("build-finished", add_index_file)
