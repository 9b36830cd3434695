"""Write values as Python code, for the lines of a saved test."""

import re

from labs.cluster.disks import DiskFaults
from labs.cluster.faults import Faults


def literal(value: object) -> str:
    """Write a value as a Python literal, with strings in double quotes."""
    match value:
        case str() if value.isprintable():
            escaped = value.replace("\\", "\\\\").replace('"', '\\"')
            return f'"{escaped}"'
        case list():
            return "[" + ", ".join(map(literal, value)) + "]"
        case dict():
            pairs = [f"{literal(key)}: {literal(item)}" for key, item in value.items()]
            return "{" + ", ".join(pairs) + "}"
    return repr(value)


def variable(name: str) -> str:
    """Return the name of the variable for a server or clerk in a saved test: `ck_1` for `ck-1`."""
    return re.sub(r"\W", "_", name)


def changed_fields(value: Faults | DiskFaults, defaults: Faults | DiskFaults) -> str:
    """Return the code that makes `value`, such as `Faults(delay=0.1)`.

    Fields that are the same as in `defaults` are left out.
    """
    fields = {name: getattr(value, name) for name in value.__slots__}
    changed = (f"{name}={field!r}" for name, field in fields.items() if field != getattr(defaults, name))
    return f"{type(value).__name__}({', '.join(changed)})"
