"""Resolves edition = "2027" into the ordinary options of a project's functions.

pyexec/project resolves the settings of the project itself. No other code has the defaults.
"""

from __future__ import annotations

import os
import sys

from coflux import _package, _registry
from coflux._options import Cache, Retries, milliseconds
from coflux._parameters import is_generator_function, unwrapped

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

    from coflux._target import Target

EDITION = "2027"  # as in project.Edition

# Three retries outlast an outage of half a minute.
_BACKOFF = (5, 600)

# A Django task with any of these reuses no process by default. The first three make it durable, so
# it gets a clean-up, which needs its own process. The others apply to a whole process.
_PROCESS_OPTIONS = "durable strict once cleanup limits needs linger share_process".split()

_by_directory: dict[str, str] = {}


def of_file(file: str | None) -> str:
    """Returns the edition that covers a source file, or ""."""
    if not file or not _package.is_user_code(file):
        return ""
    directory = os.path.dirname(file)
    if directory not in _by_directory:
        _by_directory[directory] = _find(file)
    return _by_directory[directory]


def _find(file: str) -> str:
    if (edition := os.environ.get("COFLUX_EDITION")) is not None:
        project = os.environ.get("COFLUX_PROJECT_DIR", "")
        forms = os.path.abspath, os.path.realpath  # either path may lead through a link
        is_inside = any(form(file).startswith(os.path.join(form(project), "")) for form in forms)
        return edition if is_inside else ""
    from coflux import _project_file

    settings, value = _project_file.setting(file, "edition")
    if value is not None and str(value) != EDITION:
        raise ValueError(
            f'{settings} has an unknown edition "{value}" in [tool.coflux]: this version of coflux'
            f' knows only edition = "{EDITION}"'
        )
    return "" if value is None else EDITION


def of_function(fn: Any) -> str:
    """Returns the edition that covers a function, or ""."""
    source = getattr(getattr(unwrapped(fn), "__code__", None), "co_filename", "")
    if source.startswith(_package.ROOT) or not hasattr(fn, "__module__"):
        return ""  # such as the function that runs a Celery task
    module, _ = _registry.defining_module(fn)
    return of_file(getattr(sys.modules.get(module), "__file__", None) or source)


def decorate(
    factory: Callable[..., Any], kind: str, given: Mapping[str, Any], fn: Any
) -> Target[..., Any]:
    """Applies a decorator with the edition's defaults. kind is "task", "workflow" or "stub"."""
    added = {**call_defaults(given, is_stub=kind == "stub"), **_function_defaults(kind, given, fn)}
    target: Target[..., Any] = factory(**{**given, **added})(fn)
    target.edition = EDITION
    target.edition_changes = tuple(_describe(name, value) for name, value in added.items())
    target.has_exemption, target.has_free_retries = False, True
    target.has_default_cleanup = "cleanup" in added
    return target


def call_defaults(given: Mapping[str, Any], is_stub: bool) -> dict[str, object]:
    """Returns replacements for the options that a call can set too."""
    completed = {
        "retries": _with_backoff(given.get("retries")),
        "cache": None if is_stub else _with_code(given.get("cache")),
    }
    return {name: value for name, value in completed.items() if value is not None}


def _with_backoff(retries: object) -> Retries | None:
    if isinstance(retries, Retries):
        if retries._was_given("backoff") or retries._was_given("exponential"):
            return None
        limit, when = retries.limit, retries.when
    elif isinstance(retries, int) and retries > 0:
        limit, when = None if retries is True else retries, None
    else:
        return None
    return Retries(limit, backoff=_BACKOFF, exponential=True, when=when)


def _with_code(cache: Any) -> Cache | None:
    if cache is True:
        return Cache(code=True)
    if not isinstance(cache, Cache):
        return Cache(cache, code=True) if milliseconds("cache", cache) else None
    if cache._was_given("code") or cache.namespace:  # a namespace is shared with other code
        return None
    return Cache(cache.max_age, params=cache.params, version=cache.version, code=True)


def _function_defaults(kind: str, given: Mapping[str, Any], fn: Any) -> dict[str, object]:
    defaults: dict[str, object] = {}
    has_key = given.get("once") is not None
    if kind == "task" and has_key:
        defaults.update(once_window="23h", on_unknown="stop")
    if kind == "workflow" and (has_key or given.get("durable") or given.get("strict")):
        defaults["strict"] = True
        if not given.get("reuse_process") and not is_generator_function(fn):
            defaults["cleanup"] = "5m"
        if _has_lock(given.get("concurrency")):
            defaults["keep_limits"] = True
    if getattr(type(fn), "is_django_task", False) and not any(map(given.get, _PROCESS_OPTIONS)):
        defaults["reuse_process"] = True
    return {name: value for name, value in defaults.items() if name not in given}


def _has_lock(concurrency: Any) -> bool:
    return hasattr(concurrency, "values") and 1 in concurrency.values()


def _describe(name: str, value: object) -> str:
    if name == "retries":
        return f"Retries(backoff={_BACKOFF}, exponential=True)"
    if name == "cache":
        return "Cache(code=True)"
    return f'{name}="{value}"' if isinstance(value, str) else f"{name}={value}"


def with_prompt_defaults(init: Callable[..., None]) -> Callable[..., None]:
    """Wraps Prompt.__init__, so that the questions in the project's files share no answer."""
    import functools

    @functools.wraps(init)
    def wrapper(*args: object, **options: object) -> None:
        caller: Any = sys._getframe(1)
        while caller.f_globals.get("__name__") == "typing":  # as in Prompt[bool](...)
            caller = caller.f_back
        if of_file(caller.f_globals.get("__file__")):
            options.setdefault("reuse_answer", False)
        init(*args, **options)

    return wrapper
