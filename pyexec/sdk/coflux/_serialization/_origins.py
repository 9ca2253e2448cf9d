"""Remembers the stored form of migrated objects, from which their canonical keys are computed.

A call that is given such an object then matches the call that was recorded before its class changed.
"""

from __future__ import annotations

import copy
import copyreg
import functools
import importlib
import io
import operator
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from coflux._serialization import _object_state
from coflux._serialization._class_fields import KEYWORDS, LIST, MODEL, SLOTS, STRUCT, TUPLE

_MIN_PRUNED_SIZE = 64


class _Origin(NamedTuple):
    style: str
    sections: tuple[tuple[str, ...] | None, ...]  # the names in each part of the state
    added: dict[str, object]  # copies of the defaults
    dropped: dict[str, Any]  # the values of the fields that no longer exist
    dropped_given: tuple[str, ...]  # those among them that pydantic listed as explicitly set


# By id. Tuples and objects with slots have no weak references, so _prune() frees them instead.
_objects: dict[int, tuple[object, _Origin]] = {}
_prune_at = _MIN_PRUNED_SIZE


def record(
    obj: object,
    style: str,
    fields: Sequence[str],
    state: Any,
    added: dict[str, Any],
    dropped: Sequence[str],
) -> None:
    """Remembers the state from which an object was migrated."""
    sections = _object_state.sections(style, fields, state)
    given = state[_object_state.FIELDS_SET] if style == MODEL else ()
    origin = _Origin(
        style,
        tuple(None if section is None else tuple(section) for section in sections),
        {name: _snapshot(value) for name, value in added.items()},
        {name: part[name] for name in dropped for part in sections if part and name in part},
        tuple(name for name in dropped if name in given),
    )
    _objects[id(obj)] = obj, origin
    if len(_objects) >= _prune_at:
        _prune()


def _prune() -> None:
    """Forgets the objects that nothing else refers to."""
    global _prune_at
    probe = (object(),)
    unused = sys.getrefcount(probe[0])
    for key, entry in list(_objects.items()):
        if sys.getrefcount(entry[0]) <= unused:
            _objects.pop(key, None)
    _prune_at = max(_MIN_PRUNED_SIZE, 2 * len(_objects))


def _snapshot(value: object) -> object:
    try:
        return copy.deepcopy(value)
    except Exception:  # such as a lock, with which the object cannot be passed on
        return None


def reduce(obj: Any, key: Callable[[Any], object], name_set: type) -> Any:
    """Returns the reduce tuple that a migrated object would have with its former class.

    It has the object's current values, and includes new fields only if they have been modified.
    Other objects yield NotImplemented. key compares values, and name_set wraps pydantic's sets.
    """
    if id(obj) not in _objects:
        return NotImplemented
    origin = _objects[id(obj)][1]
    values = {**origin.dropped, **_object_state.current_values(obj)}
    sections: list[Any] = [
        None if names is None else {name: values.pop(name) for name in names if name in values}
        for names in origin.sections
    ]
    new = {
        name: value
        for name, value in values.items()
        if name not in origin.added
        or (origin.added[name] is not value and key(origin.added[name]) != key(value))
    }
    if origin.style == STRUCT:
        return type(obj), (*sections[0].values(), *new.items())
    if origin.style == KEYWORDS:
        return sys.modules["msgspec._utils"].rebuild, (type(obj), {**sections[0], **new})
    arguments: tuple[Any, ...] = (type(obj),)
    state, *items = obj.__reduce_ex__(4)[2:]
    if origin.style == TUPLE:
        arguments = (*arguments, *sections[0].values(), *new.items())
        state = state if isinstance(obj, tuple) else None
    elif origin.style == LIST:
        state = [*sections[0].values(), *new.items()]
    else:
        state = _named_state(obj, origin, sections, new, name_set)
    return copyreg.__newobj__, arguments, state, *items  # type: ignore[attr-defined]


def _named_state(
    obj: Any, origin: _Origin, sections: list[Any], new: dict[str, Any], name_set: type
) -> Any:
    if new:
        index = 1 if origin.style == SLOTS and not type(obj).__dictoffset__ else 0
        sections[index] = {**(sections[index] or {}), **new}
    if origin.style != MODEL:
        return tuple(sections) if origin.style == SLOTS else sections[0]
    given = {*getattr(obj, _object_state.FIELDS_SET, sections[0]), *origin.dropped_given}
    return {
        "__dict__": sections[0],
        _object_state.EXTRA: sections[1],
        _object_state.FIELDS_SET: name_set(given),
        _object_state.PRIVATE: sections[2],
    }


def formerly_pickled(value: object, pickled: Iterable[int]) -> set[int]:
    """Corrects the ids of a value's pickled parts for objects whose kind of class has changed.

    Keys depend on them, and named tuples and most pydantic models are sent as JSON instead.
    """
    result, pending = set(pickled), [value]
    while pending:
        part = pending.pop()
        if isinstance(part, (list, tuple, set, frozenset, dict)):
            pending += [*part, *part.values()] if isinstance(part, dict) else part
        elif id(part) in _objects:
            style = _objects[id(part)][1].style
            if style not in (MODEL, TUPLE):
                result.add(id(part))
            elif style == TUPLE or (
                not hasattr(part, _object_state.FIELDS_SET) and _has_json(part)
            ):
                result.discard(id(part))
    return result


def _has_json(obj: object) -> bool:
    """Reports whether a pydantic model with the values of an object would be sent as JSON."""
    try:
        importlib.import_module("pydantic_core").to_json(_object_state.current_values(obj))
    except Exception as exc:
        return isinstance(exc, ImportError)
    return True


def attach(value: Any, pickler: Any) -> Any:
    """Returns what to store in a checkpoint, so that the next attempt computes the same keys."""
    found = []

    class Finder(pickler):  # type: ignore[misc]
        def reducer_override(self, obj: Any) -> Any:
            if id(obj) in _objects:
                found.append((obj, tuple(_objects[id(obj)][1])))
            return super().reducer_override(obj)

    try:
        Finder(io.BytesIO(), 5, buffer_callback=lambda _: None).dump(value)
    except Exception:  # the serializer reports it
        return value
    return _WithOrigins([value, found]) if found else value


class _WithOrigins(list[Any]):
    """Loads as its first item. As a list, it lets the encoder find handles and files."""

    def __reduce__(self) -> tuple[Any, ...]:
        module = _Call(importlib.import_module, "coflux._checkpoints")
        # Older versions lack that function, and just take the item.
        return _Call(getattr, module, "_with_origins", operator.getitem), (tuple(self), 0)


class _Call(functools.partial[Any]):
    """Loads as the result of the call."""

    def __reduce__(self) -> tuple[Any, ...]:
        return self.func, self.args


def restore(origins: list[tuple[object, tuple[Any, ...]]]) -> None:
    """Remembers the origins that attach() has stored."""
    for obj, parts in origins:
        origin = _Origin(*parts)
        if id(obj) in _objects:  # its class has changed again
            later = _objects[id(obj)][1]
            origin = origin._replace(
                added={**later.added, **origin.added},
                dropped={**later.dropped, **origin.dropped},
                dropped_given=later.dropped_given + origin.dropped_given,
            )
        _objects[id(obj)] = obj, origin
