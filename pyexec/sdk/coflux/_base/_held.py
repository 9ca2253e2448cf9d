"""Collects the assets and runs that a value refers to, so that retention keeps them.

Each kind of reference records itself whenever it is encoded or pickled. So it is found at any depth,
even inside a pickle that a user's __reduce__ makes.
"""

from __future__ import annotations

import contextvars
import os

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator

    from coflux._base._messages import Value

HIDDEN = "?"  # state.HiddenID

# Set while values are being serialized.
ids: contextvars.ContextVar[set[str] | None] = contextvars.ContextVar("coflux_held", default=None)


def record(reference_id: str) -> None:
    """Records an asset or its file, or the run of an execution, an input or a stream."""
    if (held := ids.get()) is not None:
        held.add(reference_id.partition(":")[0].partition("/")[0])


def has_hidden(held: set[str], wires: list[Value]) -> bool:
    """Reports whether a search of the values would miss an ID, as in compressed state."""
    missing = {name.removeprefix("F").encode() for name in held}
    for content in _contents(wires):
        if not (missing := {name for name in missing if name not in content}):
            return False
    return True


def _contents(wires: list[Value]) -> Iterator[bytes]:
    """Yields the parts of values that the node searches, in overlapping blocks."""
    from binascii import a2b_base64

    from coflux._base._wire import layout

    paths = []
    for wire in wires:
        yield " ".join(str(r[1]) for r in wire["references"] if r[0] != "fragment").encode()
        yield ascii(wire.get("value")).encode()
        yield a2b_base64(wire.get("exact", ""))
        paths += [wire["path"]] if "path" in wire else []
        paths += [
            r[2] for r in wire["references"] if r[0] == "fragment" and not layout(r).get("mapped")
        ]
    for path in filter(os.path.isabs, paths):  # a client has only the key of what it has uploaded
        with open(path, "rb") as file:
            block = b""
            while part := file.read(1 << 20):
                block = block[-64:] + part
                yield block
