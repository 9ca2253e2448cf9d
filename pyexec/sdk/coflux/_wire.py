"""Helpers for wire values that depend on none of the types that values may contain."""

from __future__ import annotations

import os
import sys
from itertools import count

from coflux import _json

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

_files = count(1)


class Unpicklable(Exception):
    """Says what a value is that cannot be passed on, and what to write instead."""


def ordered(values: Iterable[Any]) -> list[Any]:
    """Equal sets, or the keys of equal dicts, in the same order; texts in the order in which the engine sorts them."""
    return sorted(values, key=None if set(map(type, values)) == {str} else repr)


def sha256(data: bytes | bytearray) -> str:
    """The hex digest. Importing hashlib takes a millisecond, which pays off only for large data."""
    name = "_sha2" if sys.version_info >= (3, 12) else "_sha256"
    try:
        module = __import__("hashlib" if len(data) > 1 << 18 or "hashlib" in sys.modules else name)
    except ImportError:
        module = __import__("hashlib")
    return str(module.sha256(data).hexdigest())


def write_file(data: bytes | bytearray, directory: str, suffix: str) -> str:
    """A new file that the engine takes over when it is sent."""
    if not os.path.isdir(directory):  # it is made for the first one
        os.makedirs(directory, 0o700, exist_ok=True)
    path = os.path.join(directory, f"coflux_{os.getpid()}_{next(_files)}_{os.urandom(4).hex()}{suffix}")
    with open(path, "xb", opener=_private) as file:
        file.write(data)
    return path


def _private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)


def is_exact(value: dict[str, Any]) -> bool:
    """Whether a value lies beside its JSON as Python has pickled it."""
    references = value.get("references") or [[]]
    return "exact" in value or references[-1][:2] == ["fragment", "exact"]


def plain(value: dict[str, Any] | None) -> Any:
    """The JSON of a wire value as it is."""
    if value is None or value.get("type") not in ("inline", "file"):
        return None
    if value["type"] == "inline":
        return value.get("value")
    with open(value["path"], "rb") as file:
        return _json.loads(file.read())


def parse_temporal(value: Any, kind: Any) -> Any:
    """The date, time or datetime that a text stands for, if that is what is wanted."""
    if kind not in _temporal_types() or not isinstance(value, str):
        return value
    if value.endswith("Z"):  # Python 3.10 does not know it
        value = value[:-1] + "+00:00"
    return kind.fromisoformat(value)


def _temporal_types() -> tuple[type, ...]:
    datetime = sys.modules.get("datetime")
    return () if datetime is None else (datetime.datetime, datetime.date, datetime.time)
