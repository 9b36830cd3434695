"""Which tests `lab check` runs without `--full`.

It runs the tests that only call functions or use the simulation. Tests that start programs take most of the time, so it
runs only one of them for each command of `lab`, which is marked `command`. The others are recognized by the names in
their code. If that goes wrong, no test is lost, because `--full` runs them all.
"""

import dis
import inspect
from functools import cache
from types import CodeType

STARTERS = {
    *("subprocess", "Popen", "create_subprocess_exec"),  # the helpers in `tests/commands.py` use these, too
    *("ProcessCluster", "ConfinedCluster", "Keepers", "ConfinedStarter", "Launcher", "ConfinedLauncher"),
    "Running",  # a job of `lab grade`
    "chromium",
}
"""The names with which tests start commands, real servers and the browser."""
REAL_WORLDS = ("process", "sandbox")
LOAD_GLOBAL = dis.opmap["LOAD_GLOBAL"]


def quick_tests(items):
    """Return those of pytest's items that belong to the quick check."""
    first = {}
    for item in items:
        if item.get_closest_marker("command"):
            first.setdefault(item.function, item)
        elif not item.get_closest_marker("slow") and not starts_programs(item):
            first.setdefault(item.function if item.get_closest_marker("sampled") else item, item)
    return list(first.values())


def starts_programs(item):
    """Return whether a test has a real world as its parameter, or whether it or a fixture uses one of `STARTERS`."""
    if hasattr(item, "callspec") and any(word in REAL_WORLDS for word in item.callspec.id.split("-")):
        return True
    fixtures = [definitions[-1].func for definitions in item._fixtureinfo.name2fixturedefs.values()]
    return any(map(uses_a_starter, [item.function, *fixtures]))


@cache
def uses_a_starter(function):
    """Return whether a function uses one of `STARTERS`, by itself or through other functions and classes of `tests`."""
    waiting, seen = [function], set()
    while waiting:
        thing = inspect.unwrap(waiting.pop())
        if thing in seen:
            continue
        seen.add(thing)
        if inspect.isclass(thing):
            waiting += filter(inspect.isfunction, vars(thing).values())
        elif inspect.isfunction(thing) and _is_ours(thing):
            variables, attributes = _names_in(thing.__code__)
            if STARTERS & (variables | attributes):
                return True
            for used in map(thing.__globals__.get, variables):
                if inspect.ismodule(used):  # as in `commands.lab`
                    waiting += filter(_is_ours, map(vars(used).get, attributes))
                elif _is_ours(used):
                    waiting.append(used)
    return False


def _is_ours(thing):
    return callable(thing) and str(getattr(thing, "__module__", "")).startswith("tests.")


@cache
def _names_in(code):
    """Return the global variables and the other names in some code, including the functions that it defines."""
    variables = set(_loaded_globals(code))
    attributes = set(code.co_names) - variables
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            inner_variables, inner_attributes = _names_in(constant)
            variables |= inner_variables
            attributes |= inner_attributes
    return variables, attributes


def _loaded_globals(code):
    """Read the bytecode directly. With `dis.get_instructions`, each worker would need five seconds more."""
    high_bytes = 0
    for operation, low_byte in zip(code.co_code[::2], code.co_code[1::2], strict=True):
        argument = high_bytes + low_byte
        if operation == LOAD_GLOBAL:
            yield code.co_names[argument >> 1]  # the lowest bit is a flag
        high_bytes = argument << 8 if operation == dis.EXTENDED_ARG else 0
