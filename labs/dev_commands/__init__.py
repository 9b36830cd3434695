"""The commands that need a checkout: `lab check` and `lab manual`.

* `project_check`: Runs lint, types and tests.
* `selection`: Which tests belong to a path.
* `manual_site`: Builds the guides as a site.
* `dev_tools`: Installs and starts the tools of both commands.
"""

from labs.dev_commands.manual_site import build_site, manual
from labs.dev_commands.project_check import run

__all__ = ["build_site", "manual", "run"]
