"""Converts between an object, its pickled state, and its values by name, for each style."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from coflux._serialization import _class_fields
from coflux._serialization._class_fields import DICT, LIST, MODEL, SLOTS, STRUCT, TUPLE

FIELDS_SET, EXTRA, PRIVATE = "__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__"
MODEL_SECTIONS = ("__dict__", EXTRA, PRIVATE)


def style_of(state: Any) -> str | None:
    """Returns the style that produces a state, or None if it comes from custom pickling."""
    if type(state) is list:
        return LIST
    if type(state) is tuple:
        is_pair = len(state) == 2 and type(state[1]) is dict
        return SLOTS if is_pair and (state[0] is None or type(state[0]) is dict) else None
    if type(state) is dict:
        return MODEL if FIELDS_SET in state else DICT
    return DICT if state is None else None


def sections(style: str, fields: Sequence[str], state: Any) -> list[dict[str, Any] | None]:
    """Returns the dicts that make up a state. The state of a named tuple is its values."""
    if style in (TUPLE, LIST):
        return [dict(zip(fields, state or ()))]
    if style == MODEL:
        return [state.get(name) for name in MODEL_SECTIONS]
    return list(state) if type(state) is tuple else [state]


def values(style: str, fields: Sequence[str], state: Any) -> dict[str, Any]:
    """Returns the values in a state, by name."""
    merged: dict[str, Any] = {}
    for section in sections(style, fields, state):
        merged.update(section or ())
    return merged


def current_values(obj: Any) -> dict[str, Any]:
    """Returns the values that an object would be pickled with, by name."""
    style, fields = _class_fields.shape_of(type(obj)) or (DICT, ())
    if style == STRUCT:
        return {name: getattr(obj, name) for name in fields}
    return values(style, fields, obj if style == TUPLE else obj.__reduce_ex__(4)[2])


def prepare_model(obj: Any, fields_set: set[str]) -> None:
    """Gives a new pydantic model an empty state."""
    kind = type(obj)
    extra: object = {} if kind.model_config.get("extra") == "allow" else None
    private: object = {} if kind.__private_attributes__ else None
    obj.__setstate__({"__dict__": {}, FIELDS_SET: fields_set, EXTRA: extra, PRIVATE: private})


def assign(obj: Any, style: str, slots: Sequence[str], name: str, value: Any) -> bool:
    """Sets an attribute, even of a frozen object. Returns False if there is no place for it."""
    if style == MODEL and name in type(obj).__private_attributes__:
        obj.__pydantic_private__[name] = value
    elif name in slots:
        object.__setattr__(obj, name, value)
    elif type(obj).__dictoffset__:
        vars(obj)[name] = value
    else:
        return False
    return True
