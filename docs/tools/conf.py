"""Sphinx's settings for `./lab manual`. A course can publish the site, so it has no solution and no answer.

The project's README is the first page. The other pages and the navigation come from the lists of `docs/README.md`,
without its section `PRIVATE_SECTION`. A link to any other file becomes plain text, or Sphinx would copy that file.
"""

import posixpath
import re
import shutil
from pathlib import Path
from typing import Final

from sphinx.application import Sphinx
from sphinx.config import Config

from labs.course import inherited_course
from labs.course.assignment_hints import without_hints

INDEX: Final = "docs/README"
PRIVATE_SECTION: Final = re.compile(r"^## Not for students\n.*?(?=^## |\Z)", re.MULTILINE | re.DOTALL)
ENTRY: Final = re.compile(r"^- \[(.+?)\]\((.+?)\.md\)", re.MULTILINE)
LINK: Final = re.compile(r"(?<!!)\[([^][]+)\]\(([^)#\s]+)(?:#[^)]*)?\)")

project = html_title = "Distributed-systems labs"
extensions = ["myst_parser"]
source_suffix = {".md": "markdown"}
root_doc = "README"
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
        for title, page in ENTRY.findall(body):
            lines.append(f"{title} <{posixpath.normpath(f'docs/{page}')}>")
        lines += ["```", ""]
    return "\n".join(lines)


def public_index(app: Sphinx) -> str:
    """Return the text of `docs/README.md` without the private pages."""
    return PRIVATE_SECTION.sub("", Path(app.srcdir, f"{INDEX}.md").read_text(encoding="utf-8"))


def choose_pages(app: Sphinx, config: Config) -> None:
    """Let Sphinx read only the listed pages. Remove what an earlier release may have left in the site's folder."""
    pages = {root_doc, INDEX, *(posixpath.normpath(f"docs/{page}") for _, page in ENTRY.findall(public_index(app)))}
    config.include_patterns = [f"{page}.md" for page in sorted(pages)]
    if (app.outdir / ".buildinfo").is_file():
        shutil.rmtree(app.outdir / "_downloads", ignore_errors=True)
        for file in list(app.outdir.rglob("*.html")):
            if (app.srcdir / file.relative_to(app.outdir)).with_suffix(".md").is_file():
                file.unlink()


def adapt_page(app: Sphinx, page: str, source: list[str]) -> None:
    """Remove the links to private files, and the hints if the course has none. Add the navigation to the first page."""

    def link_or_text(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link[2]))
        is_private = target not in app.config.include_patterns and (app.srcdir / target).exists()
        return link[1] if is_private else link[0]

    source[0] = LINK.sub(link_or_text, public_index(app) if page == INDEX else source[0])
    if not inherited_course().settings.hints and not page.startswith("docs/"):
        source[0] = without_hints(source[0])
    if page == root_doc:
        source[0] += f"\n```{{toctree}}\n:hidden:\n\nAll pages <{INDEX}>\n```\n{navigation(public_index(app))}"


def add_index_file(app: Sphinx, error: Exception | None) -> None:
    """Copy the first page to `index.html`, which a web server shows for a folder."""
    if error is None:
        shutil.copy(app.outdir / f"{root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    """Connect our hooks."""
    app.connect("config-inited", choose_pages)
    app.connect("source-read", adapt_page)
    app.connect("build-finished", add_index_file)
