"""Detects changed classes in the pickles of older versions, which do not record their fields."""

from __future__ import annotations

import sys
from collections import deque
from operator import attrgetter

from coflux._serialization import _class_fields, _computed_fields, _field_defaults, _object_state
from coflux._serialization._class_fields import ATTRS, DICT, LIST, MODEL, TUPLE

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import Any

    from coflux._serialization._unpickler import Unpickler

_SCALARS = (str, int, bool, type(None))


def is_intact(reader: Unpickler, shown: object) -> bool:
    """Reports whether the objects that a reader has loaded are complete."""
    memo: dict[int, Any] = reader.memo.copy()  # type: ignore[attr-defined,unused-ignore]
    indexes: dict[type, list[int]] = {
        kind: []
        for kind in set(map(type, memo.values()))
        if _class_fields.declared_class(kind) in reader.suspects
    }
    for index, obj in memo.items():
        if type(obj) in indexes:
            indexes[type(obj)].append(index)
    for kind, found in indexes.items():
        style, fields = _class_fields.shape_of(kind) or (DICT, ())
        if style == LIST:
            state = memo.get(found[0] + 1)  # it follows its object
            if type(state) is not list or stored_fields(kind, fields, state, shown) != fields:
                return False
        elif style == TUPLE:
            arguments = memo.get(found[0] - 1)  # they precede their object
            if type(arguments) is not tuple or len(arguments) != len(fields):
                return False
        elif not _are_complete([memo[i] for i in found], style, fields):
            return False
        elif not _has_stored_layout(memo, found[0], style):
            return False
    return True


def _has_stored_layout(memo: dict[int, Any], index: int, style: str) -> bool:
    """Reports whether an object would be pickled with the state it had. Keys depend on that."""
    obj, state = memo[index], memo.get(index + 1)
    if type(state) is not dict or style == MODEL:
        return True
    if style == DICT:  # the state of slots is the second item of a pair
        return not any(
            type(o) is tuple and len(o) == 2 and o[0] is None and o[1] is state
            for o in memo.values()
        )
    if style == ATTRS or not type(obj).__dictoffset__:
        return list(state) == list(_object_state.current_values(obj))
    return True


def is_expected(kind: type, name: str) -> bool:
    """Reports whether an object can lack a field only because its class has gained it."""
    return not _field_defaults.is_managed(kind, name) and (
        _field_defaults.is_argument(kind, name)
        or _field_defaults.factory(kind, name) is not None
        or _computed_fields.is_always_assigned(kind, name)
    )


def is_computed(kind: type, name: str) -> bool:
    """Reports whether a hook assigns a field, and an object that lacks it must predate it."""
    if _field_defaults.is_argument(kind, name) or name in _class_fields.slots_of(kind):
        return _computed_fields.is_assigned(kind, name)
    return _computed_fields.is_always_assigned(kind, name)


def _are_complete(objects: list[Any], style: str, fields: Sequence[str]) -> bool:
    kind: Any = type(objects[0])
    names = {name for name in fields if is_expected(kind, name)}
    if style == MODEL:
        private = names.intersection(kind.__private_attributes__)
        if private and not all(private.issubset(o.__pydantic_private__ or ()) for o in objects):
            return False
        names -= private
    elif style == DICT:
        # The class provides plain defaults. Such objects stay as they are, because the oldest runs
        # match their calls by the bytes of their pickles.
        names = {name for name in names if not hasattr(kind, name) or is_computed(kind, name)}
        if _object_state.FIELDS_SET in vars(objects[0]):  # it was a pydantic model
            return False
    if style in (MODEL, DICT):
        return not names or all(vars(obj).keys() >= names for obj in objects)
    try:
        if names:
            deque(map(attrgetter(*names), objects), 0)
    except AttributeError:
        return False
    return True


def stored_fields(
    kind: type, fields: tuple[str, ...], values: Sequence[Any], shown: object
) -> tuple[str, ...] | None:
    """Returns the names for the values of an object that was pickled by position, if known."""
    same_length = fields if len(values) == len(fields) else None
    if issubclass(kind, tuple):
        fits = len(values) <= len(fields) and all(
            _field_defaults.factory(kind, name) for name in fields[len(values) :]
        )
        return fields[: len(values)] if fits else None
    if not hasattr(kind, "__dataclass_fields__") or not all(
        field.repr for field in sys.modules["dataclasses"].fields(kind)
    ):
        return same_length  # the JSON would not show all fields
    candidates = set()
    for names in _matching_keys(shown, values):
        if names == fields:
            return fields
        if not set(names).isdisjoint(fields):
            candidates.add(names)
    return candidates.pop() if len(candidates) == 1 else same_length


def _matching_keys(shown: object, values: Sequence[Any]) -> Iterator[tuple[str, ...]]:
    """Yields the keys of the dicts in a value's JSON that could show an object with these values."""
    pending: list[Any] = [shown]
    while pending:
        part = pending.pop()
        items = part.get("items") if type(part) is dict else part
        if type(items) is not list:
            continue
        pending += reversed(items)
        if type(part) is dict and part.get("type") == "dict" and len(items) == 2 * len(values):
            if all(
                type(key) is str and (type(value) not in _SCALARS or value == item)
                for key, item, value in zip(items[::2], items[1::2], values)
            ):
                yield tuple(items[::2])
