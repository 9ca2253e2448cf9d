"""Converts the value of an event to the type that its receiver expects."""

from __future__ import annotations

import json
import reprlib
import types
import typing
from collections.abc import Collection, Mapping
from typing import Any

from coflux._errors import EventTypeError
from coflux._signatures import _conversion, _resolution


def form_schema(annotation: Any) -> str:
    """Returns a JSON Schema for the form that sends an event, or "" if any value is accepted."""
    if annotation in (None, Any, object):
        return ""
    from coflux._signatures import _results

    schema = _results.form_schema(annotation)
    if hasattr(annotation, "__required_keys__"):  # a TypedDict
        schema = {**schema, "type": "object"}
    return json.dumps(schema, separators=(",", ":"))


def convert(key: str, value: Any, annotation: Any) -> Any:
    """Returns the value as an instance of annotation, or unchanged if annotation is None."""
    if annotation is None:
        return value
    try:
        return convert_strictly(value, annotation)
    except Exception as exc:
        name = (
            annotation.__name__
            if typing.get_origin(annotation) is None and isinstance(annotation, type)
            else annotation
        )
        error = EventTypeError(
            f"the event {key!r} has the value {reprlib.repr(value)}, which is not a valid {name}:"
            f" {exc}"
        )
        error.key, error.value = key, value
        raise error from exc


def convert_strictly(value: Any, annotation: Any) -> Any:
    """Converts a value, and raises unless all of its parts then have their annotated types."""
    converted = _conversion.convert_checked(value, annotation)
    _check(converted, _resolution.resolve(annotation), "the value")
    return converted


def _check(value: Any, annotation: Any, location: str) -> None:
    """Raises TypeError if a value or one of its parts does not have its annotated type."""
    annotation = _resolution.expanded(annotation)
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated or isinstance(annotation, typing.NewType):
        _check(value, parts[0] if parts else annotation.__supertype__, location)
    elif origin in (typing.Union, types.UnionType):
        if not any(_matches(value, part) for part in parts):
            raise TypeError(f"{location} is {reprlib.repr(value)}, not {annotation}")
    elif origin is typing.Literal:
        if value not in parts:
            raise TypeError(f"{location} is {reprlib.repr(value)}, not one of {list(parts)}")
    elif hasattr(annotation, "__required_keys__"):  # a TypedDict
        _check(value, dict, location)
        if missing := sorted(annotation.__required_keys__ - value.keys()):
            raise TypeError(f"{location} has no field {missing[0]!r}")
        for name, hint in typing.get_type_hints(annotation).items():
            if name in value:
                _check(value[name], _resolution.resolve(hint), f"the field {name!r}")
    elif annotation is not Any and isinstance(base := origin or annotation, type):
        _check_instance(value, base, location)
        _check_parts(value, base, parts, location)


def _check_instance(value: Any, annotation: type[Any], location: str) -> None:
    if getattr(annotation, "_is_protocol", False):
        return
    accepted = (int, float) if annotation is float else annotation
    if not isinstance(value, accepted) or isinstance(value, bool) and annotation in (int, float):
        raise TypeError(f"{location} is {reprlib.repr(value)}, not {annotation.__name__}")


def _check_parts(value: Any, annotation: type[Any], parts: tuple[Any, ...], location: str) -> None:
    if hasattr(annotation, "__dataclass_fields__") or hasattr(annotation, "_fields"):
        for name, hint in typing.get_type_hints(annotation).items():
            if hasattr(value, name):
                _check(getattr(value, name), _resolution.resolve(hint), f"the field {name!r}")
    elif isinstance(value, Mapping) and len(parts) == 2:
        for name, item in value.items():
            _check(name, parts[0], f"a key of {location}")
            _check(item, parts[1], f"the field {name!r}")
    elif annotation is tuple and parts and parts[-1] is not ...:
        if len(value) != len(parts):
            raise TypeError(f"{location} has {len(value)} items, not {len(parts)}")
        for item, part in zip(value, parts):
            _check(item, part, f"an item of {location}")
    elif isinstance(value, Collection) and parts:
        for item in value:
            _check(item, parts[0], f"an item of {location}")


def _matches(value: Any, annotation: Any) -> bool:
    try:
        _check(value, annotation, "")
    except TypeError:
        return False
    return True
