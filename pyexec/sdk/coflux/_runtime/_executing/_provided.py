"""Converts a result that a user has provided as JSON to the return type of its function."""

from __future__ import annotations

from typing import Any

from coflux._definitions import _registry
from coflux._events import _types
from coflux._signatures import _results


def convert(value: Any, function: str) -> Any:
    """Raises TypeError if the value does not fit. function has the form "module/target"."""
    module, _, name = function.partition("/")
    stubs = (stub for key, stub in _registry.stubs.items() if key[1:] == (module, name))
    target = _registry.find(module, name) or next(stubs, None)
    annotation = None if target is None else _results.annotation(target.fn)
    if annotation is None:
        return value
    try:
        return _types.convert_strictly(value, annotation)
    except Exception as exc:
        type_name = annotation.__name__ if isinstance(annotation, type) else annotation
        raise TypeError(
            f"the result that was provided for {name}() is not a valid {type_name}: {exc}."
            " Provide it again with 'coflux runs repair'"
        ) from None
