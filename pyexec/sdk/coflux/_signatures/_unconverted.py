"""Finds the strings in a converted argument whose annotations ask for another type."""

from __future__ import annotations

import collections
import types
import typing
from collections.abc import Iterator, Mapping
from typing import Any

from coflux._signatures import _resolution


def find(value: Any, annotation: Any) -> Iterator[Any]:
    """Yields the annotation of each such string. annotation must be resolved."""
    annotation = _resolution.expanded(annotation)
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        yield from find(value, parts[0])
    elif origin in (typing.Union, types.UnionType):
        found = [[*find(value, part)] for part in parts if _may_describe(part, value)]
        yield from min(found, key=len, default=[])
    elif type(value) is str:
        if not _accepts(annotation, value):
            yield annotation
    else:
        for item, kind in _members(value, annotation):
            yield from find(item, kind)


def warning(function: str, parameter: str, annotation: Any) -> str:
    """Describes an annotation that find() has found. The value may be a secret."""
    is_class = isinstance(annotation, type) and typing.get_origin(annotation) is None
    name = annotation.__name__ if is_class else annotation
    advice = "Pass a value of that type, or annotate it as str and convert it in the function"
    if isinstance(annotation, _resolution.Undefined):
        advice = f"{name} is not defined at run time: import it outside of `if TYPE_CHECKING:`"
    return (
        f"{function}() has received a string in '{parameter}' that was not converted to {name}."
        f" {advice}"
    )


def _accepts(annotation: Any, text: str) -> bool:
    if isinstance(annotation, _resolution.Undefined):
        return False
    if typing.get_origin(annotation) is typing.Literal:
        return text in typing.get_args(annotation)
    kind = typing.get_origin(annotation) or annotation
    if not isinstance(kind, type) or kind.__name__ == "EmailStr":  # pydantic's is a str in effect
        return True
    try:
        return isinstance(text, kind)
    except TypeError:  # Any, a protocol or a TypedDict
        return not _resolution.is_record(kind)


def _may_describe(annotation: Any, value: Any) -> bool:
    """Reports whether a member of a union may be the one that describes a value."""
    annotation = _resolution.expanded(annotation)
    kind = typing.get_origin(annotation) or annotation
    if kind is typing.Annotated:
        return _may_describe(typing.get_args(annotation)[0], value)
    if type(value) is str:
        return kind is not type(None)
    try:
        return isinstance(value, dict if hasattr(kind, "__required_keys__") else kind)
    except TypeError:
        return kind is not typing.Literal


def _members(value: Any, annotation: Any) -> Iterator[tuple[Any, Any]]:
    """Yields the fields, keys and items of a value, with their annotations."""
    kind, parts = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if hasattr(kind, "__pydantic_validator__"):
        return
    if _resolution.is_record(kind):
        for name, hint in _resolution.fields(annotation).items():
            # Only stored fields: a property may have side effects.
            stored = value if isinstance(value, dict) else getattr(value, "__dict__", None)
            yield getattr(value, name, None) if stored is None else stored.get(name), hint
    elif isinstance(value, Mapping) and parts:
        for key, item in value.items():
            yield from zip((key, item), parts)
    elif kind is tuple and isinstance(value, tuple):
        yield from zip(value, _resolution.item_types(parts, len(value)))
    elif isinstance(value, (list, set, frozenset, collections.deque)) and len(parts) == 1:
        yield from ((item, parts[0]) for item in value)
