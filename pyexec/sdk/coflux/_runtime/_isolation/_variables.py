"""Detects changes to the environment and to the variables of the project's modules.

A scope is an object with entries: a module, the environment, a collection, or a class or instance
of the project. Reading one runs none of the project's code.
"""

from __future__ import annotations

import os
import sys
from types import MemberDescriptorType, ModuleType, SimpleNamespace

from coflux._base._package import is_user_code
from coflux._code import _snapshot

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any, TypeAlias

    Variable: TypeAlias = tuple[int, object]  # the id of a scope, and a key

ANY = object()  # the key that stands for all entries of a scope
SCALARS = frozenset((str, int, float, bool, bytes, type(None)))

_CELLS = (("_contextvars", "ContextVar"), ("threading", "Event"))

_MAX_ITEMS = 200  # larger collections are compared by their length
_MAX_ENTRIES = 10_000  # in all the scopes inside modules
_MAX_DEPTH = 2  # reaches CONFIG["db"]["host"]


class Snapshot:
    """The current values of all variables."""

    def __init__(self) -> None:
        self._scopes: dict[int, tuple[str, object, dict[object, object]]] = {}  # with their names
        pending: list[tuple[str, object, int]] = [("os.environ", os.environ, 0)]
        # In a forked process, reading all modules would copy a page for each.
        for name in _snapshot.module_names() or list(sys.modules):
            if is_project_module(module := sys.modules.get(name)):
                pending.append((name, module, 0))
        remaining = _MAX_ENTRIES
        for name, scope, depth in pending:
            if id(scope) in self._scopes or remaining < 0:
                continue
            self._scopes[id(scope)] = name, scope, (state := _state(scope))
            remaining -= len(state) if depth else 0
            if depth < _MAX_DEPTH and ANY not in state:
                pending += [
                    (_name(name, scope, key), value, depth + 1)
                    for key, value in entries(scope).copy().items()
                    if key in state and is_scope(value)
                ]

    def changes(self) -> Iterator[tuple[Variable, str]]:
        """Yields the variables that have changed since, with their names."""
        for name, scope, before in self._scopes.values():
            if (after := _state(scope)) != before:
                for key in {**before, **after}:
                    if before.get(key, ANY) != after.get(key, ANY):
                        key = os.fsdecode(key) if scope is os.environ else key  # type: ignore[arg-type]
                        yield (id(scope), key), _name(name, scope, key)


def decimal_settings() -> tuple[int, str]:
    if (decimal := sys.modules.get("decimal")) is None:
        return 28, "ROUND_HALF_EVEN"  # its defaults
    context = decimal.getcontext()
    return context.prec, context.rounding


def is_project_module(module: object) -> bool:
    # A subclass may be a lazy module, which any access would import.
    return type(module) is ModuleType and is_user_code(str(vars(module).get("__file__") or ""))


def is_project_class(kind: type) -> bool:
    return is_project_module(sys.modules.get(kind.__module__))


def is_collection(value: object) -> bool:
    kind = type(value)
    if kind.__module__ == "collections":
        return issubclass(kind, dict) or kind.__name__ == "deque"
    return kind is dict or kind is list or kind is set


def is_scope(value: Any) -> bool:
    """Reports whether a value is a scope other than a module or the environment."""
    kind = type(value)
    if kind is SimpleNamespace or (kind.__module__, kind.__name__) == ("argparse", "Namespace"):
        return True
    return is_collection(value) or is_project_class(value if issubclass(kind, type) else kind)


def entries(scope: Any) -> dict[Any, Any]:
    """Returns the items of a dict, or the attributes that another object holds itself."""
    if is_collection(scope):
        return scope if isinstance(scope, dict) else {}
    if issubclass(type(scope), type):
        return dict(vars(scope))
    try:
        return object.__getattribute__(scope, "__dict__")  # type: ignore[no-any-return]
    except AttributeError:
        return slots(scope) if is_project_class(type(scope)) else {}


def slots(instance: object) -> dict[str, object]:
    """Returns the values of the slots that are set."""
    found = {}
    for base in reversed(type(instance).__mro__):
        for name, item in vars(base).items():
            if type(item) is MemberDescriptorType:
                try:
                    found[name] = item.__get__(instance)
                except AttributeError:
                    pass
    return found


def is_cell(value: object) -> bool:
    """Reports whether a value holds a single one, which its method set() changes."""
    return (type(value).__module__, type(value).__name__) in _CELLS


def _state(scope: Any) -> dict[object, object]:
    if scope is os.environ:
        return dict(vars(scope)["_data"])  # 100 times faster than decoding it
    if not is_collection(scope):
        found = entries(scope).copy().items()
        return {key: _identify(value) for key, value in found if not str(key).startswith("__")}
    if len(scope) > _MAX_ITEMS:
        return {ANY: len(scope)}
    if not isinstance(scope, dict):
        return {ANY: [*map(_identify, list(scope))]}
    return {
        _identify(key): (_identify(value), is_collection(value) and len(value))
        for key, value in list(scope.items())
    }


def _identify(value: Any) -> object:
    """Returns what identifies a value, without keeping an object alive."""
    if type(value) not in SCALARS and is_cell(value):
        value = value.is_set() if hasattr(value, "is_set") else value.get(ANY)
    return value if type(value) in SCALARS and value == value else (id(value),)


def _name(scope_name: str, scope: object, key: object) -> str:
    if scope is os.environ:
        return f"the environment variable {key}"
    return scope_name if is_collection(scope) else f"{scope_name}.{key}"  # keys may be private data
