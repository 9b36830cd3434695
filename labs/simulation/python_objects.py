"""Look into Python objects without calling any of their code.

Almost every ordinary way to look at an object can run a method of its class or metaclass: `isinstance`, `getattr`,
`len`, a loop, even a class as the key of a dict. So this module uses only the descriptors of built-in types.
"""

import gc
import sys
from collections.abc import Mapping
from types import GetSetDescriptorType, MemberDescriptorType, ModuleType
from typing import Any, Final

import msgspec

MAX_CACHED_LAYOUTS: Final = 1000
PY_TPFLAGS_MANAGED_DICT: Final = 1 << 4
"""The flag of a class whose instances get their `__dict__` only when somebody asks for it."""

_OPAQUE_PACKAGES: Final = ("labs.simulation.", "msgspec")
_TRANSPARENT_MODULES: Final = ("collections", "types")
"""The only modules of the standard library whose objects have attributes of interest, such as `UserDict.data`."""

id_of: Final = object.__hash__
"""A number that no other living object has. `id` is slow during a run, because it calls the guard's audit hook."""

_name_of: Final = vars(type)["__name__"].__get__
_bases_of: Final = vars(type)["__mro__"].__get__
_namespace_of: Final = vars(type)["__dict__"].__get__
_flags_of: Final = vars(type)["__flags__"].__get__
_module_of: Final = vars(type)["__module__"].__get__
_struct_fields_of: Final = vars(type(msgspec.Struct))["__struct_fields__"].__get__


class Layout:
    """A class, and where its instances keep their attributes."""

    def __init__(self, cls: type) -> None:
        self.cls = cls
        self.name = class_name(cls)
        module = _module_of(cls)
        module = module if type(module) is str else ""
        self.is_standard = module.partition(".")[0] in sys.stdlib_module_names
        """Whether the class belongs to Python's standard library."""
        self._namespaces: list[Mapping[str, Any]] = [_namespace_of(base) for base in _bases_of(cls)]
        self._base_ids = {id_of(base) for base in _bases_of(cls)}
        self._slots = self._find_slots()
        is_library = self.is_standard or module.startswith(_OPAQUE_PACKAGES)
        self.is_opaque = (is_library and module not in _TRANSPARENT_MODULES) or self.inherits(type, ModuleType)
        """Whether the attributes of an instance are internals of Python or of the simulation."""
        self.get_dict = self._find_dict()

    def inherits(self, *bases: type) -> bool:
        """Whether the class is one of `bases`, or a subclass of one."""
        return not self._base_ids.isdisjoint(map(id_of, bases))

    def names_in(self, class_variable: str) -> list[str]:
        """Return the names that a class variable such as `_fields` lists."""
        for namespace in self._namespaces:
            if class_variable in namespace:
                return _names(namespace[class_variable])
        return []

    def attributes(self, instance: Any) -> dict[str, Any]:
        """Return the attributes of an instance, in the order in which they were declared or set."""
        attributes = {}
        for name, get in self._slots:
            try:
                attributes[name] = get(instance)
            except AttributeError:  # this slot has no value yet
                continue
        if self.get_dict is not None:
            attributes |= {name: value for name, value in dict.items(self.get_dict(instance)) if type(name) is str}
        return attributes

    def _find_slots(self) -> list[tuple[str, Any]]:
        slots = {}
        declared = list(_struct_fields_of(self.cls)) if self.inherits(msgspec.Struct) else []
        for namespace in reversed(self._namespaces):
            if "__slots__" not in namespace:
                continue
            declared += _names(namespace["__slots__"])
            for name, member in namespace.items():
                if type(member) is MemberDescriptorType and self.inherits(member.__objclass__):
                    slots[name] = member.__get__
        return [(name, slots[name]) for name in dict.fromkeys([*declared, *slots]) if name in slots]

    def _find_dict(self) -> Any:
        for namespace in self._namespaces:
            descriptor = namespace.get("__dict__")
            if type(descriptor) is GetSetDescriptorType or type(descriptor) is MemberDescriptorType:
                return descriptor.__get__
        return None


_layouts: Final[dict[int, Layout]] = {}
"""By the id of the class. A layout refers to its class, so no other class can get that id."""


def layout_of(instance: Any) -> Layout:
    """Return the layout of an object's class."""
    layout = _layouts.get(id_of(type(instance)))
    if layout is None:
        if len(_layouts) >= MAX_CACHED_LAYOUTS:
            _layouts.clear()
        layout = _layouts[id_of(type(instance))] = Layout(type(instance))
    return layout


def attributes_of(instance: Any) -> dict[str, Any]:
    """Return the attributes of an object."""
    return layout_of(instance).attributes(instance)


def referents_of(instance: Any) -> list[Any]:
    """Like `gc.get_referents`, but with the same result before and after a look at the object's attributes.

    That look can make Python create a `__dict__`. So the attributes' values are returned in the place of such a dict.
    """
    referents = gc.get_referents(instance)
    if not _flags_of(type(instance)) & PY_TPFLAGS_MANAGED_DICT or not any(type(each) is dict for each in referents):
        return referents
    get_dict = layout_of(instance).get_dict
    attributes = get_dict(instance) if get_dict else {}
    return [each for each in referents if each is not attributes] + list(dict.values(attributes))


def class_name(cls: type) -> str:
    """Return the name of a class."""
    return str.__str__(_name_of(cls))


def _names(names: Any) -> list[str]:
    if type(names) is not tuple and type(names) is not list:
        return []
    return [name for name in names if type(name) is str]
