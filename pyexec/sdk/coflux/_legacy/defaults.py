"""Supplies the defaults of version 0.6.0 and earlier as explicit options.

A node sets COFLUX_OLD_DEFAULTS for a version that was deployed with them, and for a run that began
with them (pyexec/old_defaults.go). With "installed", the project had edition = "2027", so
they apply only outside of its own files. With "all", they apply everywhere.
"""

from __future__ import annotations

import os
import sys

from coflux._base import _package
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._options import Cache, Retries, milliseconds
from coflux._parameters import unwrapped

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import FrameType
    from typing import Any

    from coflux._target import Target

_sent_files: dict[str, bool] = {}  # whether the defaults apply, by path


def add_sent_modules(directory: str, editions: Mapping[str, str]) -> None:
    """Records the editions of the files that a client has sent."""
    for name, edition in editions.items():
        _sent_files[os.path.join(directory, name)] = not edition


def _apply_to_file(file: str | None) -> bool:
    if not file or not _package.is_user_code(file):
        return True
    if file in _sent_files:
        return _sent_files[file]
    if os.environ.get(_package.OLD_DEFAULTS) == "all":
        return True
    project = os.environ.get("COFLUX_PROJECT_DIR")
    if not project:  # the line has been removed, and was its only setting
        return False
    forms = os.path.abspath, os.path.realpath  # either path may lead through a link
    return not any(form(file).startswith(os.path.join(form(project), "")) for form in forms)


def apply_to_function(fn: Any) -> bool:
    source = getattr(getattr(unwrapped(fn), "__code__", None), "co_filename", "")
    if source.startswith(_package.ROOT) or not hasattr(fn, "__module__"):
        return True
    module, _ = _registry.defining_module(fn)
    return _apply_to_file(getattr(sys.modules.get(module), "__file__", None) or source)


def apply_to_caller(frame: FrameType) -> bool:
    while frame.f_globals.get("__name__") == "typing" and frame.f_back:  # as in Prompt[bool](...)
        frame = frame.f_back
    is_sent = frame.f_globals.get("__name__") == "__main__" and _context.active()
    if is_sent and not _context.execution().job.old_run:  # it only uses the packages of old code
        return False
    return _apply_to_file(frame.f_globals.get("__file__"))


def decorator(factory: Callable[..., Any], kind: str, given: Mapping[str, Any]) -> Any:
    """Returns the decorator for the given options. kind is "task", "workflow" or "stub"."""
    current = factory(**given)

    def decorate(fn: Any) -> Any:
        if not apply_to_function(fn):
            return current(fn)
        options = {**_function_options(kind), **given, **call_options(given)}
        target: Target[..., Any] = factory(**options)(fn)
        target.has_old_defaults = True
        target.has_free_retries = False
        if "keep_limits" not in given:
            target.keep_limits = None
        return target

    return decorate


def _function_options(kind: str) -> dict[str, object]:
    if kind == "task":
        return {"on_unknown": "raise", "once_window": None}
    if kind == "workflow":
        return {"strict": False, "cleanup": 0}
    return {}


def call_options(given: Mapping[str, Any]) -> dict[str, object]:
    """Returns replacements for the given options that a call can set too."""
    completers = {"retries": _complete_retries, "cache": _complete_cache}
    return {name: complete(given[name]) for name, complete in completers.items() if name in given}


def _complete_retries(retries: object) -> object:
    if retries is True:
        return Retries(backoff=(1, 60))
    if isinstance(retries, int) and retries > 0:
        return Retries(retries, backoff=(0, 0))
    if isinstance(retries, Retries) and retries._has_default_backoff():
        return Retries(retries.limit, backoff=(1, 60), when=retries.when)
    return retries


def _complete_cache(cache: Any) -> object:
    if cache is True:
        return Cache(code=False)
    if not isinstance(cache, Cache):
        return Cache(cache, code=False) if milliseconds("cache", cache) else cache
    return cache._with_code(bool(cache.code))


def _old_state(options: Cache | Retries) -> dict[str, object]:
    """Returns the state to pickle. It identifies a recorded call that has the object as an argument."""
    if _package.OLD_DEFAULTS not in os.environ:
        return options._values()
    if isinstance(options, Cache):
        return options._with_code(bool(options.code))._values()
    if options._has_default_backoff():
        return Retries(options.limit, backoff=(1, 60), when=options.when)._values()
    return options._values()


for _kind in (Cache, Retries):
    _kind.__getstate__ = _old_state  # type: ignore[method-assign,assignment]
