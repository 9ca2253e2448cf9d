"""Copies values within an executor, as another process would receive them."""

from __future__ import annotations

import io

from coflux import _failures
from coflux._serialization import _blobs, _buffers, _unpickler
from coflux._serialization._writer import MAX_BUFFERS, Fragment, Writer

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any


class Copier(Writer):
    """Large arrays are stored, and each copy maps them.

    constant: the originals never change.
    """

    separates_frames = True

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
        try:
            return self._copy(value)
        except OSError:  # such as a full disk
            return Copier(None)._copy(value)

    def _copy(self, value: object) -> tuple[Any, int]:
        if create := _failures.by_value_default:
            from coflux._serialization import _classes

            with _failures.sending_by_value(lambda: _classes.by_id_or(create())):
                fragment = self.dump(value, False, MAX_BUFFERS).fragment
        else:
            fragment = self.dump(value, False, MAX_BUFFERS).fragment
        return _load(fragment), fragment.total_size


def _load(fragment: Fragment) -> Any:
    if isinstance(fragment.blob, _blobs.BlobFile):
        return _blobs.map_file(fragment.blob.path)
    if fragment.format == "bytes":
        return fragment.chunks[0]
    parts = [_load(part) for part in fragment.parts]
    if fragment.layout.get("polars"):
        return _buffers.load_polars(parts[0])
    return _unpickler.load(io.BytesIO(b"".join(fragment.chunks)), buffers=parts)
