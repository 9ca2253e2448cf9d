"""Copies values within an executor, as another process would receive them."""

from __future__ import annotations

import io

from coflux import _failures
from coflux._serialization import _blobs, _buffers, _unpickler
from coflux._serialization._writer import MAX_BUFFERS, Fragment, Writer

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any, TypeAlias

    # The path of a blob; or a format, the content and the parts.
    Stored: TypeAlias = "str | tuple[str, Any, list[Stored]]"


class Copier(Writer):
    """Large arrays are stored, and each copy maps them.

    constant: the originals never change.
    """

    separates_frames = True
    last: Stored | None = None  # the content of the latest copy; None if that has failed

    def __init__(self, storage: _blobs.Storage | None, constant: bool = False) -> None:
        super().__init__(storage)
        self._constant = constant
        self._mapped: dict[int, tuple[object, Fragment]] = {}

    def array_buffer(self, array: Any, memory: memoryview) -> Fragment:
        if not self._constant or type(array.base).__name__ != "mmap":
            return super().array_buffer(array, memory)
        if id(array) not in self._mapped:
            self._mapped[id(array)] = array, super().array_buffer(array, memory)
        return self._mapped[id(array)][1]

    def objects(self, value: object) -> dict[int, object]:
        """Returns the objects in a value, by id."""
        return self.dump(value, True, MAX_BUFFERS).objects

    def copy(self, value: object) -> tuple[Any, int]:
        """Returns a copy, and its size in bytes."""
        self.last = None
        try:
            fragment = self._dump_copy(value)
            copy = load(stored := _flatten(fragment))
        except OSError:  # such as a full disk
            fragment = Copier(None)._dump_copy(value)
            copy = load(stored := _flatten(fragment))
        self.last = stored
        return copy, fragment.total_size

    def _dump_copy(self, value: object) -> Fragment:
        if create := _failures.by_value_default:
            from coflux._serialization import _classes

            with _failures.sending_by_value(lambda: _classes.by_id_or(create())):
                return self.dump(value, False, MAX_BUFFERS).fragment
        return self.dump(value, False, MAX_BUFFERS).fragment


def _flatten(fragment: Fragment) -> Stored:
    if isinstance(fragment.blob, _blobs.BlobFile):
        return fragment.blob.path
    if fragment.format == "bytes":
        return "bytes" if type(fragment.chunks[0]) is bytes else "buffer", fragment.chunks[0], []
    kind = "polars" if fragment.layout.get("polars") else fragment.format
    return kind, b"".join(fragment.chunks), [*map(_flatten, fragment.parts)]


def load(stored: Stored) -> Any:
    """Returns a copy from its content."""
    if isinstance(stored, str):
        return _blobs.map_file(stored)
    kind, content, parts = stored
    if kind == "bytes":
        return content
    if kind == "buffer":  # it is read-only if it comes from a file
        return bytearray(content) if type(content) is bytes else content
    buffers = [*map(load, parts)]
    if kind == "polars":
        return _buffers.load_polars(buffers[0])
    return _unpickler.load(io.BytesIO(content), buffers=buffers)
