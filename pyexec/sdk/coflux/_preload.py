"""Imports what executions need beyond the least, in the process from which they are forked: each would import it for itself otherwise."""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeVar

    T = TypeVar("T")


def load() -> None:
    from coflux import _lookups

    _lookups.install()
    apart(_modules)


def _modules() -> None:
    import ast  # noqa: F401  # for tracebacks
    import importlib.util  # noqa: F401  # for the lines of a traceback, as is tokenize
    import tokenize  # noqa: F401

    from coflux import _again, _batch, _canonical, _conversion, _failures, _fragments, _mapping, _paths, _streams, _traceback, _turns, _versions  # noqa: F401


def apart(imports: Callable[[], T]) -> T:
    """Modules of the user that have the name of one of Python's are not taken for it, and take its place when the user imports them."""
    own = [os.path.realpath(path) for path in os.environ.get("PYTHONPATH", "").split(os.pathsep) if path]
    before, paths = set(sys.modules), sys.path[:]
    sys.path[:] = [path for path in paths if os.path.realpath(path) not in own]
    try:
        imported = imports()
    finally:
        sys.path[:] = paths
    names = {name.partition(".")[0] for path in own if os.path.isdir(path) for name in os.listdir(path)} - {"coflux"}
    for module in set(sys.modules) - before:
        if module.partition(".")[0] in names:
            del sys.modules[module]
    return imported
