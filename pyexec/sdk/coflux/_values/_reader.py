"""Loads fragments with parts (_writer.py), lossless pickles and graphs (_graph.py)."""

from __future__ import annotations

import binascii
import functools
import io

from coflux._base import _json, _wire
from coflux._serialization import _blobs, _buffers, _fragments, _package_versions, _unpickler
from coflux._values._graph import MAGIC

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, BinaryIO, TypeAlias

    from coflux._base._messages import Value
    from coflux._values._encoder import References

    # The graphs of a call that are loaded already, by the positions of their arguments.
    Graphs: TypeAlias = dict[tuple[int, ...], Any]


def load_fragment(references: References, index: int, provenance: list[Any] | None = None) -> Any:
    """Loads a fragment. provenance identifies the package version that created it."""
    fields: list[Any] = [*references[index], None, None, None, None]
    _, format, location, _, metadata = fields[:5]
    layout, metadata = _wire.layout(references[index]), metadata or {}
    if layout.get("mapped"):
        return _blobs.map_file(location) if isinstance(location, str) else location.memory()

    def load() -> Any:
        if format != "pickle" or "parts" not in layout:
            return _fragments.decode(format, location, metadata)
        parts = [load_fragment(references, part) for part in layout["parts"]]
        if layout.get("polars"):
            return _buffers.load_polars(parts[0])
        return _fragments.decode(format, location, metadata, parts)

    if not provenance:
        return load()
    return _package_versions.read(load, provenance, str(metadata.get("type") or ""))


def load_exact(
    value: Value,
    shown: object,
    notes: dict[int, dict[str, Any]],
    resolve: Callable[[int], Any],
    graphs: Graphs,
) -> Any:
    """Loads the lossless pickle or the graph of a wire value, whose JSON is shown."""
    references = value.get("references") or [[]]
    last, kind = references[-1], ""
    file: BinaryIO
    if "exact" in value and not _wire.layout(last).get("graph"):
        file = io.BytesIO(binascii.a2b_base64(value["exact"]))
    else:
        file, kind = open(last[2], "rb"), str((last[4] or {}).get("type") or "")
    with file:
        if file.read(len(MAGIC)) == MAGIC:
            return _load_graph(file, kind, notes, resolve, graphs)
        file.seek(0)
        load = functools.partial(_unpickler.load, file, kind, resolve, shown=shown)
        provenance = "exact" not in value and (notes.get(len(references) - 1) or {}).get("made")
        return _package_versions.read(load, provenance, kind) if provenance else load()


def _load_graph(
    file: BinaryIO,
    kind: str,
    notes: dict[int, dict[str, Any]],
    resolve: Callable[[int], Any],
    graphs: Graphs,
) -> Any:
    header = _json.loads(file.read(int.from_bytes(file.read(5)[1:], "little")))
    file.read(10)  # POP, and the opcode and length of the pickle
    group = tuple(header["group"])

    def load() -> Any:
        if group not in graphs or len(group) == 1:
            parts = [resolve(index) for index in header["parts"]]
            graphs[group] = _unpickler.load(file, kind, buffers=parts)
        return graphs[group][header["member"]]

    # Parts check their own package versions.
    origins = {
        tuple(note["made"][:3])
        for index, note in notes.items()
        if note.get("made") and index not in header["parts"]
    }
    checked: Callable[[], Any] = load
    for origin in origins:
        checked = functools.partial(_package_versions.read, checked, [*origin, None], kind)
    return checked()
