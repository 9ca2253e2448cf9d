"""Helpers for wire values. They do not depend on any of the types that values may contain."""

from __future__ import annotations

import contextvars
import os
import sys
from itertools import count

from coflux._base import _json

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

    from coflux._base._messages import Value

# Content of this size is stored once, however often it is sent.
LARGE_BYTES = 1 << 20

# From these sizes, a file of an argument, or an object within one, is reused if it is repeated.
MIN_REUSED_BYTES, MIN_PART_BYTES = 1 << 12, 1 << 16

HASH_BLOCK_BYTES = 1 << 18  # idempotency keys depend on it

# Set while none of the user's code runs between calls. It caches their large arguments.
unchanged: contextvars.ContextVar[dict[object, Any] | None] = contextvars.ContextVar(
    "coflux_unchanged", default=None
)

# Set once the process has pickled a random generator. Until then, no call is searched for one.
has_generators = False

_file_counter = count(1)


class Description(str):
    """A string whose JSON only describes the value that its pickle contains."""

    value: object


class Unpicklable(Exception):
    """A value cannot be serialized. The message describes it and gives advice."""


def ordered(values: Iterable[Any]) -> list[Any]:
    """Sorts set items or dict keys deterministically. Strings sort as they do in the engine."""
    try:
        return sorted(values, key=None if set(map(type, values)) == {str} else repr)
    except Exception:
        return sorted(values, key=safe_repr)


def safe_repr(value: object) -> str:
    """Like repr(), but never raises."""
    try:
        return repr(value)
    except Exception:
        return f"<{type(value).__name__}>"


def sha256(data: bytes | bytearray | memoryview) -> str:
    """Returns the hex digest.

    Importing hashlib takes a millisecond, which pays off only for large data.
    """
    name = "_sha2" if sys.version_info >= (3, 12) else "_sha256"
    try:
        module = __import__("hashlib" if len(data) > 1 << 18 or "hashlib" in sys.modules else name)
    except ImportError:
        module = __import__("hashlib")
    return str(module.sha256(data).hexdigest())


def new_path(directory: str, suffix: str) -> str:
    """Returns an unused path in a directory, which is created on first use."""
    if not os.path.isdir(directory):
        os.makedirs(directory, 0o700, exist_ok=True)
    return os.path.join(
        directory, f"coflux_{os.getpid()}_{next(_file_counter)}_{os.urandom(4).hex()}{suffix}"
    )


def write_file(data: bytes | bytearray, directory: str, suffix: str) -> str:
    """Writes a new file. The engine takes ownership of it when the value is sent."""
    return write_chunks([data], directory, suffix)


def write_chunks(chunks: Iterable[Any], directory: str, suffix: str) -> str:
    path = new_path(directory, suffix)
    with open(path, "xb", opener=_open_private) as file:
        file.writelines(chunks)
    return path


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)


def layout(reference: list[Any]) -> dict[str, Any]:
    """Returns the layout of a reference: see "Layouts" in pyexec/DESIGN.md."""
    is_fragment = len(reference) > 4 and reference[0] == "fragment"
    return is_fragment and reference[4] and reference[4].get("layout") or {}


def is_exact(value: Value) -> bool:
    """Reports whether a wire value has a pickle for types that its JSON does not express."""
    last = (value.get("references") or [[]])[-1]
    return "exact" in value or last[:2] == ["fragment", "exact"] and "json" not in layout(last)


def plain(value: Value | None) -> Any:
    """Returns the undecoded JSON of a wire value."""
    if value is None or value.get("type") not in ("inline", "file"):
        return None
    if value["type"] == "inline":
        return value.get("value")
    with open(value["path"], "rb") as file:
        data = file.read()
    if data[:1] == b'"' and b"\\" not in data and data.find(b'"', 1) == len(data) - 1:
        return str(memoryview(data)[1:-1], "utf-8")  # a string without escapes needs no parser
    return _json.loads(data)


def parse_temporal(value: Any, kind: Any) -> Any:
    """Parses an ISO string if kind is date, time or datetime. Otherwise it returns the value."""
    if kind not in _temporal_types() or not isinstance(value, str):
        return value
    if value.endswith("Z"):  # Python 3.10 cannot parse the Z
        value = value[:-1] + "+00:00"
    return kind.fromisoformat(value)


def _temporal_types() -> tuple[type, ...]:
    datetime = sys.modules.get("datetime")
    return () if datetime is None else (datetime.datetime, datetime.date, datetime.time)
