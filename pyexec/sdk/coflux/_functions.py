"""Pickles functions that cannot be imported, such as lambdas and closures, as code and cells.

Stored pickles refer to _made (which rebuilds a function) and _fill (which sets its state) by name.
"""

from __future__ import annotations

import marshal
import sys
from types import CellType, CodeType, FunctionType
from typing import Any


def reduce_function(fn: FunctionType) -> tuple[Any, ...] | None:
    """Returns the reduce tuple of a function, or None if it is importable."""
    if _importable(fn):
        return None
    if fn.__module__ in (None, "__main__"):
        raise TypeError(
            f"the function {fn.__qualname__} is defined in a script, which other processes cannot"
            " import: define it in a module"
        )
    names = fn.__module__, fn.__qualname__, len(fn.__closure__ or ())
    state = (
        [cell.cell_contents for cell in fn.__closure__ or ()],
        fn.__defaults__,
        fn.__kwdefaults__,
        dict(vars(fn)),
    )
    return _made, (sys.version_info[:2], _marshal(fn.__code__), *names), state, None, None, _fill


def _marshal(code: CodeType) -> bytes:
    try:
        # Later formats depend on reference counts, but equal functions must pickle identically.
        return marshal.dumps(code, 2)
    except ValueError:  # Python 3.14 keeps slices in the code, which format 2 does not support
        return marshal.dumps(code)


def _importable(fn: FunctionType) -> bool:
    resolved: Any = sys.modules.get(fn.__module__)
    for part in fn.__qualname__.split("."):
        resolved = getattr(resolved, part, None)
    return resolved is fn


def _made(
    version: tuple[int, int], code: bytes, module: str, name: str, cells: int
) -> FunctionType:
    if version != sys.version_info[:2]:
        source_version, local_version = (
            ".".join(map(str, numbers)) for numbers in (version, sys.version_info[:2])
        )
        raise ValueError(
            f"the function {name} comes from Python {source_version}, but this is Python {local_version}: define it"
            " with def at the top level of a module"
        )
    __import__(module)
    loaded: CodeType = marshal.loads(code)
    fn = FunctionType(
        loaded, vars(sys.modules[module]), closure=tuple(CellType() for _ in range(cells))
    )
    fn.__qualname__ = name
    return fn


def _fill(fn: FunctionType, state: tuple[Any, ...]) -> None:
    """Sets the closure after the function exists, because the closure may contain the function."""
    contents, fn.__defaults__, fn.__kwdefaults__, attributes = state
    for cell, value in zip(fn.__closure__ or (), contents):
        cell.cell_contents = value
    vars(fn).update(attributes)
