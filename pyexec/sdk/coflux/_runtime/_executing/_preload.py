"""Preloads optional modules in the fork server, so that executors need not import them."""

from __future__ import annotations

import os
import sys

from coflux._code import _import_hooks

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeVar

    T = TypeVar("T")

_SQLITE = "sqlite3.dbapi2"


def load() -> None:
    from coflux._runtime import _version_guard
    from coflux._runtime._filesystem import _missing_paths

    watch_libraries()
    _missing_paths.install()
    _version_guard.install()
    import_isolated(_import_modules)


def watch_libraries() -> None:
    def patch(name: str, module: object) -> None:
        if name == _SQLITE:
            from coflux._runtime._filesystem import _deployed_sqlite

            _deployed_sqlite.patch(module)
        else:
            from coflux._runtime._stopping import _http_sockets

            _http_sockets.patch(name, module)

    databases = [_SQLITE] if "COFLUX_DEPLOYED" in os.environ else []
    _import_hooks.Watcher(["socket", "ssl", *databases], patch)


def load_if_shadowed() -> None:
    """Preloads in a spawned executor, if a later import could find a user's module instead."""
    if not _module_names(_user_paths()).isdisjoint(sys.stdlib_module_names):
        import_isolated(_import_modules)


def _import_modules() -> None:
    import ast  # noqa: F401  # for tracebacks
    import importlib.util  # noqa: F401  # for source lines in tracebacks, like tokenize
    import tokenize  # noqa: F401

    from coflux import _failures, _streams  # noqa: F401
    from coflux._base import _wire  # noqa: F401
    from coflux._durable import _iterations, _release  # noqa: F401
    from coflux._parallel import _iterables, _map  # noqa: F401
    from coflux._runtime._executing import _batch, _reuse  # noqa: F401
    from coflux._runtime._isolation import _check  # noqa: F401
    from coflux._runtime._reporting import _error_hints, _traceback  # noqa: F401
    from coflux._runtime._stopping import _unwind  # noqa: F401
    from coflux._serialization import _copies  # noqa: F401
    from coflux._signatures import _conversion  # noqa: F401
    from coflux._values import _reader  # noqa: F401

    if sys.version_info >= (3, 15):
        __import__("_colorize")  # traceback imports it lazily
    _wire.sha256(b"")  # imports the hash function for the idempotency keys of map items


def import_isolated(imports: Callable[[], T]) -> T:
    """Runs imports so that user and standard modules of the same name stay separate."""
    user_paths = _user_paths()
    already_loaded, paths = set(sys.modules), sys.path[:]
    sys.path[:] = [path for path in paths if os.path.realpath(path) not in user_paths]
    try:
        imported = imports()
    finally:
        sys.path[:] = paths
    names = _module_names(user_paths)
    for module in set(sys.modules) - already_loaded:
        if module.partition(".")[0] in names:
            del sys.modules[module]
    return imported


def _user_paths() -> list[str]:
    paths = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    return [os.path.realpath(path) for path in paths if path]


def _module_names(paths: list[str]) -> set[str]:
    return {
        name.partition(".")[0] for path in paths if os.path.isdir(path) for name in os.listdir(path)
    } - {"coflux"}
