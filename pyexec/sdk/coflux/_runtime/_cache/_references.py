"""Finds the strings and objects that a function refers to, and the paths in its arguments and result."""

from __future__ import annotations

import os
import sys
from types import FunctionType, ModuleType

from coflux._base._package import is_user_code
from coflux._code import _hash, _snapshot

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import CodeType
    from typing import Any

_MAX_STRINGS = 2000
_MAX_STRING_LENGTH = 20_000
_MAX_OBJECTS = 100_000  # in the arguments, or in the result

# The modules of the standard library whose objects hold configuration or data.
_STATEFUL = {"_io", "argparse", "configparser", "dbm", "gettext", "mmap", "sqlite3", "string"}
_SCALARS = {bool, int, float, bytes, type(None)}


class References(_hash.Hasher):
    """Follows what the code hash covers, except for other tasks, which record their own inputs."""

    def __init__(self, fn: Any) -> None:
        super().__init__()
        self.strings: set[str] = set()
        self.modules: set[str] = set()  # of its functions
        self.has_objects = False  # it uses objects whose state the code hash does not cover
        self.uses_libraries = False
        self.visit(fn)
        if self.has_objects:  # they were created by the top-level code
            for code, _ in filter(None, map(_snapshot.recorded, self.modules)):
                self.strings.update(value for value in code.co_consts if isinstance(value, str))

    def covers_module(self, name: str) -> bool:
        return name in self._seen

    def visit(self, value: Any) -> None:
        if type(value).__module__ == "coflux._target" and self._seen:
            return
        if isinstance(value, (str, os.PathLike)):
            if len(self.strings) < _MAX_STRINGS and len(text := str(value)) < _MAX_STRING_LENGTH:
                self.strings.add(text)
            return
        if isinstance(value, FunctionType) and is_user_code(value.__code__.co_filename):
            self.modules.add(value.__module__)
        super().visit(value)

    def _visit_global(
        self, namespace: dict[str, Any], name: str, code: CodeType, names: set[str]
    ) -> None:
        value = namespace[name]
        if isinstance(value, ModuleType) and not is_user_code(vars(value).get("__file__") or ""):
            self.uses_libraries |= _is_library(value.__name__)
        super()._visit_global(namespace, name, code, names)

    def _data(self, value: Any) -> None:
        """Skips large constants, whose content is not needed."""

    def _opaque(self, value: Any) -> None:
        module = str(type(value).__module__)
        self.has_objects |= _is_library(module) or module.partition(".")[0] in _STATEFUL


def _is_library(module: str) -> bool:
    package = module.partition(".")[0]
    return package != "coflux" and package not in sys.stdlib_module_names


class Contents:
    """What a value contains. A File is no path: it has its content."""

    def __init__(self, value: object) -> None:
        self.paths: dict[str, None] = {}
        self.strings: set[str] = set()  # only some
        self._definitions: set[object] = set()
        path_type = getattr(sys.modules.get("pathlib"), "PurePath", ())
        pending: list[Any] = [value]
        seen = set()
        for item in pending:
            kind = type(item)
            if kind in _SCALARS or id(item) in seen:
                continue
            seen.add(id(item))
            if kind is str:
                if len(self.strings) < _MAX_STRINGS and len(item) < _MAX_STRING_LENGTH:
                    self.strings.add(item)
            elif isinstance(item, path_type):
                if kind.__module__ != "coflux._files":
                    self.paths[str(item)] = None
            elif issubclass(kind, (type, FunctionType)):
                self._definitions.add(item)
            else:
                self._definitions.add(kind)
                if len(pending) < _MAX_OBJECTS:
                    pending += [part for part, _ in zip(_parts(item), range(_MAX_OBJECTS))]

    def definitions(self) -> list[str]:
        """Returns the names of the project's classes and functions, for find_definition()."""
        names = []
        for definition in self._definitions:
            module = str(getattr(definition, "__module__", ""))
            name = f"{module}:{getattr(definition, '__qualname__', '')}"
            file = getattr(sys.modules.get(module), "__file__", None) or ""
            if is_user_code(file) and find_definition(name) is definition:
                names.append(name)
        return sorted(names)


def find_definition(name: str) -> object:
    """Returns a class or function, or None if this version of the code does not have it."""
    module, _, qualified_name = name.partition(":")
    try:
        __import__(module)
        found: object = sys.modules[module]
        for part in qualified_name.split("."):
            found = getattr(found, part)
    except (ImportError, AttributeError):
        return None
    return found


def _parts(item: Any) -> Any:
    if isinstance(item, dict):
        return (part for pair in item.items() for part in pair)
    if isinstance(item, (list, tuple, set, frozenset)):
        return item
    kind = type(item)
    if fields := getattr(kind, "__dataclass_fields__", None):
        return [getattr(item, name, None) for name in fields]
    file = getattr(sys.modules.get(kind.__module__), "__file__", None) or ""
    if is_user_code(file) or kind.__module__ in ("types", "argparse", "__main__"):
        slots = [getattr(item, name, None) for name in getattr(kind, "__slots__", ())]
        return [*getattr(item, "__dict__", {}).values(), *slots]
    return ()
