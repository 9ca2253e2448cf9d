"""Resolves the lazy imports of Python 3.15, which leave placeholders among a module's globals."""

from __future__ import annotations

import sys
import types

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Collection
    from typing import Any

Placeholder: type | None = getattr(types, "LazyImportType", None)


def pending() -> Collection[str]:
    """Returns the names that lazy imports have not loaded yet. `from a import b` adds a and a.b."""
    return tuple(getattr(sys, "lazy_modules", ()))  # a copy, because other threads may import


def imported_name(placeholder: object) -> str:
    """Returns the dotted name of a placeholder, which only its repr exposes."""
    return repr(placeholder).partition("'")[2].rpartition("'")[0]


def resolve(namespace: dict[str, Any], name: str) -> Any:
    """Returns a global, after importing it if it is a placeholder."""
    if type(namespace[name]) is Placeholder:
        return eval(name, namespace)  # this replaces the placeholder, as any use of the name does
    return namespace[name]


def load_submodules(package: types.ModuleType, names: Collection[str]) -> bool:
    """Completes each `lazy import package.name`, at any depth, and reports whether there was one.

    Such an import adds nothing to the package until it is used.
    """
    prefix, loaded = f"{package.__name__}.", False
    children = {
        name.removeprefix(prefix).partition(".")[0] for name in pending() if name.startswith(prefix)
    }
    for name in sorted(children.intersection(names)):
        if name not in vars(package):
            try:
                getattr(package, name)
            except Exception:
                continue  # the function fails with the same error if it uses the attribute
            loaded = True
        value = vars(package).get(name)
        if isinstance(value, types.ModuleType) and value.__name__ == prefix + name:
            loaded |= load_submodules(value, names)
    return loaded
