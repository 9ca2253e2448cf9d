"""Records the field names of the classes whose pickles contain only the values of their fields.

The names precede the pickle, as a string that unpicklers discard. Keys do not include it.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any, BinaryIO

# The opcodes around the string: PROTO 4 and BINUNICODE, and POP.
_START, _END = b"\x80\x04X", b"0"
_TITLE = b"coflux fields\n"


def name_of(kind: type) -> str:
    """Returns the name of a class in headers and messages."""
    return f"{kind.__module__}.{kind.__qualname__}"


def positional_fields(kind: Any) -> tuple[str, ...] | None:
    """Returns the fields of a named tuple or of a frozen dataclass with slots, or else None."""
    if issubclass(kind, tuple):
        fields = getattr(kind, "_fields", None)
        module = getattr(getattr(kind, "__getnewargs__", None), "__module__", None)
        return fields if module == "collections" and type(fields) is tuple else None
    if getattr(getattr(kind, "__getstate__", None), "__module__", None) == "dataclasses":
        return tuple(field.name for field in sys.modules["dataclasses"].fields(kind))
    return None


def header(classes: Iterable[type]) -> bytes:
    """Returns the bytes to put in front of a pickle that refers to these classes."""
    lines = {
        f"{name_of(kind)}:{' '.join(fields)}"
        for kind in classes
        if (fields := positional_fields(kind)) is not None
    }
    if not lines:
        return b""
    text = _TITLE + "\n".join(sorted(lines)).encode()
    return _START + len(text).to_bytes(4, "little") + text + _END


def read_header(file: BinaryIO) -> dict[str, tuple[str, ...]]:
    """Returns the recorded fields by class name, and moves to the start of the pickle."""
    position = file.tell()
    start = file.read(len(_START) + 4 + len(_TITLE))
    if not (start.startswith(_START) and start.endswith(_TITLE)):
        file.seek(position)
        return {}
    size = int.from_bytes(start[len(_START) : -len(_TITLE)], "little") - len(_TITLE)
    text = file.read(size + len(_END))[:size].decode()
    lines = (line.rpartition(":") for line in text.split("\n"))
    return {name: tuple(fields.split()) for name, _, fields in lines}
