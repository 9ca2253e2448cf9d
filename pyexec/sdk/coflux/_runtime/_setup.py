"""Calls the project's setup function: [tool.coflux] setup in its pyproject.toml."""

from __future__ import annotations

import os
import sys

from coflux import _target
from coflux._definitions import _registry
from coflux._errors import CofluxError

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any


modules: set[str] = set()  # the modules that had targets when the setup returned


class SetupError(CofluxError):
    """The project's settings are invalid, or do not name a function that can be called."""


def configured() -> str:
    """Returns the setting as "module:function", or ""."""
    return os.environ.get("COFLUX_SETUP", "")


def run() -> None:
    """Calls the setup function, if the project has one."""
    if problem := os.environ.get("COFLUX_PROJECT_ERROR"):
        raise SetupError(problem)
    if not (setting := configured()):
        return
    function = _find(setting)
    _registry.setting_up = True
    try:
        result = function()
    except TypeError as exc:
        if exc.__traceback__ is None or exc.__traceback__.tb_next is not None:
            raise
        raise _error(setting, f"it must be a function without arguments: {exc}") from None
    finally:
        _registry.setting_up = False
    modules.update(target.module for target in _registry.importable())
    if hasattr(result, "cr_await"):
        result.close()
        raise _error(setting, "it is async. Write a plain function, which may call asyncio.run()")
    if hasattr(result, "gi_frame") or hasattr(result, "ag_frame"):
        raise _error(setting, "it is a generator. Write a plain function")


def _find(setting: str) -> Any:
    module, _, path = setting.partition(":")
    try:
        __import__(module)
    except ModuleNotFoundError as exc:
        if not f"{module}.".startswith(f"{exc.name}."):
            raise
        raise _error(setting, f"there is no module {exc.name}") from None
    found: Any = sys.modules[module]
    for name in path.split("."):
        if not hasattr(found, name):
            raise _error(setting, f"module {module} has no function {path}")
        found = getattr(found, name)
    if isinstance(found, _target.Target):
        raise _error(setting, f"it is a {found.kind}. Write a plain function")
    return found


def _error(setting: str, reason: str) -> SetupError:
    return SetupError(f'cannot call setup = "{setting}" of pyproject.toml: {reason}')
