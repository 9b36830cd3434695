"""`lab manual`: build the guides as a site."""

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.text import Text

from labs.dev_commands.dev_tools import install_tools, require_checkout, start_tool
from labs.report.show_command import open_in_browser
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED
from labs.support.paths import display_path, root


def manual(out: Path | None, opens: bool) -> int:
    """Build the manual as a site, by default in `build/manual`. Return the exit status. Raises `BadUsage`."""
    require_checkout("manual")
    console = Console(highlight=False)
    install_tools(console, "requirements-manual.txt")
    site = (out or root() / "build/manual").absolute()
    if out is None:
        shutil.rmtree(site, ignore_errors=True)  # Sphinx would leave pages that no longer exist
    console.print("building the manual")
    if not build_site(root(), site):
        console.print(Text("lab manual: failed (see above)", "red"))
        return EXIT_FAILED
    print(f"manual  {display_path(site / 'index.html')}")
    if opens and not open_in_browser(site / "index.html"):
        print("There is no screen here. Open the manual in a browser.")
    return EXIT_PASSED


def build_site(project: Path, site: Path) -> bool:
    """Run Sphinx on the pages of a project. Return False if it has printed an error, such as a broken link."""
    with TemporaryDirectory() as cache:  # with an old cache, Sphinx would not check the links of unchanged pages
        options = ["--quiet", "--fail-on-warning", "--conf-dir", str(root() / "docs/tools"), "--doctree-dir", cache]
        return start_tool(["sphinx", *options, str(project), str(site)]).wait() == 0
