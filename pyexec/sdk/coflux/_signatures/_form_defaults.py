"""Converts a default that JSON cannot express to the value that a form shows for it."""

from __future__ import annotations

import enum
import json
from typing import Any

from coflux._signatures import _schemas


def to_json(default: object) -> str | None:
    """Returns the JSON for a form, or None if a part may be secret or may vary between nodes."""
    try:
        text = json.dumps(_plain(default), allow_nan=False, separators=(",", ":"))
    except Exception:  # a default must not keep its module from being served
        return None
    return text if len(text) <= _schemas._MAX_SCHEMA_LENGTH else None


def _plain(value: Any) -> object:
    kind = type(value)
    if isinstance(value, enum.Enum):
        return _schemas.enum_choice(value)
    if value is None or kind in (bool, int, str):
        return value
    if kind is float:
        return value if abs(value) < float("inf") else str(value)
    if kind in (list, tuple):
        return [_plain(item) for item in value]
    if kind in (set, frozenset):
        return sorted(map(_plain, value), key=repr)
    if kind is dict:
        return {_plain(key): _plain(item) for key, item in value.items()}
    if hasattr(kind, "__dataclass_fields__"):
        import dataclasses

        fields = [field for field in dataclasses.fields(value) if field.init]
        if all(field.repr for field in fields):
            return {field.name: _plain(getattr(value, field.name)) for field in fields}
    match kind.__module__.partition(".")[0], kind.__name__:
        case "decimal", "Decimal":
            return str(value)
        case "datetime", "timedelta":
            return value.total_seconds()
        # Microseconds indicate now(), which differs in each process.
        case "datetime", "date" | "time" | "datetime" if not getattr(value, "microsecond", 0):
            return value.isoformat()
        case "pathlib", _ if not value.is_absolute():
            return value.as_posix()
    raise TypeError(f"a form cannot show a {kind.__name__}")
