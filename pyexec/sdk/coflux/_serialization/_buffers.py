"""Reduces NumPy, Arrow and Polars objects without copying their memory."""

from __future__ import annotations

import sys

from coflux._base._wire import LARGE_BYTES

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._serialization._blobs import Chunks

# A slice of an Arrow array is compacted if its buffers have this many unused bytes.
MIN_UNUSED_BYTES = 1 << 16

# From this size, converting a Polars DataFrame to Arrow is worth importing PyArrow.
MIN_POLARS_BYTES = 32 << 20

NDARRAY, ARROW_BUFFER, ARROW_ARRAY, POLARS_FRAME = range(1, 5)

_KINDS = {
    ("numpy", "ndarray"): NDARRAY,
    ("pyarrow.lib", "Buffer"): ARROW_BUFFER,
    ("polars.dataframe.frame", "DataFrame"): POLARS_FRAME,
}


def classify(kind: type) -> int:
    """Returns which of the constants above applies to a class, or 0."""
    if issubclass(kind, getattr(sys.modules.get("pyarrow"), "Array", ())):
        return ARROW_ARRAY
    return _KINDS.get((str(kind.__module__), kind.__name__), 0)


def is_flat(array: Any) -> bool:
    """Reports whether a NumPy array loads as exactly its memory. Protocol 4 swaps foreign bytes."""
    dtype = array.dtype
    return bool(dtype.kind in "biufcmMSUV" and dtype.isnative and not dtype.hasobject)


def is_large_ndarray(value: Any) -> bool:
    """Reports whether a value is a large NumPy array whose pickle has exactly its memory."""
    return (
        type(value) is getattr(sys.modules.get("numpy"), "ndarray", None)
        and value.nbytes >= LARGE_BYTES
        and value.flags.forc
        and is_flat(value)
    )


def ndarray_memory(array: Any) -> tuple[memoryview, str]:
    """Returns the bytes of an array, which are a copy only if it has gaps, and their order."""
    order = "F" if array.flags.fnc else "C"
    return memoryview(array.ravel(order).view("u1")), order


def reduce_ndarray_as_protocol_4(array: Any, data: object) -> tuple[Any, ...]:
    """Returns array.__reduce__(), with data in place of the copy of its bytes."""
    create, arguments, (version, *_) = type(array)(0).__reduce__()
    return create, arguments, (version, array.shape, array.dtype, array.flags.fnc, data)


def compact(array: Any) -> Any:
    """Returns a copy of a slice of an Arrow array without the other rows, or None for no slice."""
    pyarrow = sys.modules["pyarrow"]
    try:
        total = array.get_total_buffer_size()
        if total < MIN_UNUSED_BYTES:
            return None
        if plain := {"string_view": "large_string", "binary_view": "large_binary"}.get(
            str(array.type)
        ):
            copy = array.cast(plain).cast(array.type)
            return copy if copy.get_total_buffer_size() < total / 2 else None
        if total - array.nbytes < max(MIN_UNUSED_BYTES, total / 8):
            return None
        return pyarrow.concat_arrays([array])
    except (pyarrow.ArrowException, AttributeError):  # unsupported for this type or version
        return None


class _ChunkFile:
    """A file that keeps the written buffers instead of copying them."""

    closed = False

    def __init__(self) -> None:
        self.chunks: list[memoryview] = []

    def write(self, data: Any) -> None:
        if len(data):
            self.chunks.append(memoryview(data).cast("B"))


def polars_stream(frame: Any) -> Chunks | None:
    """Returns a large Polars DataFrame as an Arrow IPC stream, if that preserves it."""
    polars, size = sys.modules["polars"], frame.estimated_size()
    if size < MIN_POLARS_BYTES or polars.Object in frame.dtypes:
        return None
    try:
        pyarrow = __import__("pyarrow.ipc")
        table = frame.to_arrow(compat_level=polars.CompatLevel.newest())
        if polars.from_arrow(table.slice(0, 1)).schema != frame.schema:
            return None
        out = _ChunkFile()
        with pyarrow.ipc.new_stream(out, table.schema) as writer:
            writer.write_table(table)
    except Exception:  # PyArrow is missing, or lacks one of the types
        return None
    # A slice or a filtered frame may refer to all strings of the original.
    views = 16 * frame.height * sum(kind in (polars.String, polars.Binary) for kind in frame.dtypes)
    return out.chunks if sum(map(len, out.chunks)) < 1.15 * (size + views) else None


def load_polars(stream: Any) -> Any:
    """Loads the result of polars_stream, without copying it if PyArrow is installed."""
    polars = __import__("polars")
    try:
        pyarrow = __import__("pyarrow.ipc")
        table = pyarrow.ipc.open_stream(pyarrow.py_buffer(stream)).read_all()
        return polars.from_arrow(table, rechunk=False)
    except Exception:
        return polars.read_ipc_stream(bytes(stream))
