"""Converts the value of an event to the type that its receiver expects."""

from __future__ import annotations

import reprlib
import types
import typing
from collections.abc import Collection, Mapping
from typing import Any

from coflux._errors import EventTypeError
from coflux._signatures import _conversion


def convert(key: str, value: Any, kind: Any) -> Any:
    """Returns the value as an instance of kind, or unchanged if kind is None."""
    if kind is None:
        return value
    try:
        converted = _conversion.convert_checked(value, kind)
        _check(converted, kind, "the value")
    except Exception as exc:
        name = kind.__name__ if typing.get_origin(kind) is None and isinstance(kind, type) else kind
        error = EventTypeError(
            f"the event {key!r} has the value {reprlib.repr(value)}, which is not a valid {name}:"
            f" {exc}"
        )
        error.key, error.value = key, value
        raise error from exc
    return converted


def _check(value: Any, kind: Any, where: str) -> None:
    """Raises TypeError if a value or one of its parts does not have its annotated type."""
    origin, parts = typing.get_origin(kind), typing.get_args(kind)
    if origin is typing.Annotated or isinstance(kind, typing.NewType):
        _check(value, parts[0] if parts else kind.__supertype__, where)
    elif origin in (typing.Union, types.UnionType):
        if not any(_matches(value, part) for part in parts):
            raise TypeError(f"{where} is {reprlib.repr(value)}, not {kind}")
    elif origin is typing.Literal:
        if value not in parts:
            raise TypeError(f"{where} is {reprlib.repr(value)}, not one of {list(parts)}")
    elif hasattr(kind, "__required_keys__"):  # a TypedDict
        _check(value, dict, where)
        if missing := sorted(kind.__required_keys__ - value.keys()):
            raise TypeError(f"{where} has no field {missing[0]!r}")
        for name, hint in typing.get_type_hints(kind).items():
            if name in value:
                _check(value[name], hint, f"the field {name!r}")
    elif kind is not Any and isinstance(base := origin or kind, type):
        _check_instance(value, base, where)
        _check_parts(value, base, parts, where)


def _check_instance(value: Any, kind: type[Any], where: str) -> None:
    if getattr(kind, "_is_protocol", False):
        return
    accepted = (int, float) if kind is float else kind
    if not isinstance(value, accepted) or isinstance(value, bool) and kind in (int, float):
        raise TypeError(f"{where} is {reprlib.repr(value)}, not {kind.__name__}")


def _check_parts(value: Any, kind: type[Any], parts: tuple[Any, ...], where: str) -> None:
    if hasattr(kind, "__dataclass_fields__") or hasattr(kind, "_fields"):
        for name, hint in typing.get_type_hints(kind).items():
            if hasattr(value, name):
                _check(getattr(value, name), hint, f"the field {name!r}")
    elif isinstance(value, Mapping) and len(parts) == 2:
        for name, item in value.items():
            _check(name, parts[0], f"a key of {where}")
            _check(item, parts[1], f"the field {name!r}")
    elif kind is tuple and parts and parts[-1] is not ...:
        if len(value) != len(parts):
            raise TypeError(f"{where} has {len(value)} items, not {len(parts)}")
        for item, part in zip(value, parts):
            _check(item, part, f"an item of {where}")
    elif isinstance(value, Collection) and parts:
        for item in value:
            _check(item, parts[0], f"an item of {where}")


def _matches(value: Any, kind: Any) -> bool:
    try:
        _check(value, kind, "")
    except TypeError:
        return False
    return True
