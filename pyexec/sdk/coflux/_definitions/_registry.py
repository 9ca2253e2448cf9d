"""The targets of this process, by module and name."""

from __future__ import annotations

import sys

from coflux._parameters import unwrapped

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType
    from typing import Any, TypeGuard

    from coflux._target import Target

# The targets defined at import time, by module and name. Executors look them up here.
_importable: dict[tuple[str, str], Target[..., Any]] = {}
_declared_modules: set[str] = set()  # see declare()
_replaced: dict[tuple[str, str], Target[..., Any]] = {}  # by a later target with the same name
# The stubs, by the module that declares them and the module and name of their function.
stubs: dict[tuple[str, str, str], Target[..., Any]] = {}

# True while the project's setup function runs. Every process repeats it, as it does an import.
setting_up = False


def find(module: str, name: str) -> Target[..., Any] | None:
    """Returns the target that the module defined under this name at import time."""
    return _importable.get((module, name))


def define(target: Target[..., Any]) -> None:
    """Registers a target that is defined at import time. The last definition wins, as in Python."""
    if (earlier := find(target.module, target.name)) is not None:
        _replaced[target.module, target.name] = earlier
    _importable[target.module, target.name] = target


def register(target: Target[..., Any]) -> None:
    """Registers a target that was sent to this process, under its name."""
    _importable[target.module, target.name] = target


def unregister(target: Target[..., Any]) -> None:
    """Reverts register()."""
    if _importable.get((target.module, target.name)) is target:
        del _importable[target.module, target.name]


def importable() -> list[Target[..., Any]]:
    """Returns the targets of all imported modules."""
    return [target for (module, _), target in sorted(_importable.items()) if is_loaded(module)]


def name_conflicts() -> list[str]:
    """Describes the targets that cannot be called, because a later one has taken their name."""
    problems = (target.problem() for target in _replaced.values() if _is_still_defined(target))
    return [problem for problem in problems if problem]


def _is_still_defined(replaced: Target[..., Any]) -> bool:
    """Reports whether a target's module is loaded, and has not simply been imported again."""
    current = find(replaced.module, replaced.name)
    if current is None or not is_loaded(replaced.module):
        return False
    old, new = (getattr(unwrapped(target.fn), "__code__", None) for target in (replaced, current))
    return old is new or location(replaced.fn) != location(current.fn)


def is_loaded(module: str) -> bool:
    return module in sys.modules or module in _declared_modules


def declare(target: Target[..., Any], module: str) -> None:
    """Serves a target under the name of a module that need not exist, and is not imported."""
    unregister(target)
    target.module = module
    register(target)
    _declared_modules.add(module)


def defining_module(fn: Any) -> tuple[str, bool]:
    """Returns the module whose import defines the target, and whether that import is in progress.

    This is the function's own module, unless it is decorated in another module.
    """
    if _is_importing(fn.__module__):
        return fn.__module__, True
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        name = frame.f_globals.get("__name__")
        if _is_importing(name):
            return name, True
        frame = frame.f_back
    return fn.__module__, setting_up


def _is_importing(module: Any) -> TypeGuard[str]:
    return getattr(getattr(sys.modules.get(module), "__spec__", None), "_initializing", False)


def location(fn: Any) -> str:
    """Returns the file and line of a function, as a suffix for a message."""
    code = getattr(unwrapped(fn), "__code__", None)
    return "" if code is None else f" ({code.co_filename}, line {code.co_firstlineno})"
