"""`lab new-lab`: write a small working lab, which staff turn into their own. Its files are in `first-lab/`."""

import re
from pathlib import Path

from labs.course import built_in_labs
from labs.handout.templates import HERE, fill_template
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files, is_empty


def new_lab(folder: Path) -> str:
    """Write a lab that is named after its folder, and return this name. Raises `BadUsage`."""
    name = folder.resolve().name
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9]*", name):
        raise BadUsage(f"{name!r} cannot be the name of a lab. Use letters and digits, as in lock or lab4")
    if any(name in lab.names for lab in built_in_labs() if not lab.extra):
        raise BadUsage(f"there is already a lab or suite named {name!r}. Choose another name")
    try:
        if folder.exists() and not is_empty(folder, ignored={".git"}):
            raise BadUsage(f"{folder} contains other files. Choose a new folder")
        for inside, template in glob_files(HERE / "first-lab").items():
            file = folder / str(inside.with_suffix("")).replace("NAME", name)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(fill_template(template, {"NAME": name}))
    except OSError as error:
        raise BadUsage(f"cannot write {folder}: {error.strerror}") from None
    return name
