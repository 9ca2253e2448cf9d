"""Hashes the self-contained pickle of a value, which keys depend on, without keeping it."""

from __future__ import annotations

import hashlib
import pickle
from typing import Any

from coflux._serialization import _buffers, _fragments

# The pickler passes bytes of this size to its file in a separate write, after their length.
_PLACEHOLDER_BYTES = 1 << 16


def key(value: object) -> tuple[str, int]:
    """Returns the SHA-256 and the size of _fragments._dumps(value)."""
    out, protocol = _HashingFile(), _fragments.protocol(value)
    (_Pickler(out) if protocol == 4 else _fragments.Pickler(out, protocol)).dump(value)
    out.write(b"")
    return out.digest.hexdigest(), out.size


class _HashingFile:
    """Hashes each write when the next one arrives, and replaces placeholders with their arrays."""

    def __init__(self) -> None:
        self.digest, self.size = hashlib.sha256(), 0
        self.arrays: dict[int, Any] = {}  # by the id of the placeholder
        self._pending: Any = b""

    def write(self, data: Any) -> None:
        if id(data) in self.arrays:
            data = _buffers.ndarray_memory(self.arrays.pop(id(data)))[0]
            self._pending = self._pending[:-4] + len(data).to_bytes(4, "little")
        self.digest.update(self._pending)
        self.size += len(self._pending)
        self._pending = data.raw() if type(data) is pickle.PickleBuffer else data


class _Pickler(_fragments.Pickler):
    """Avoids the copy that NumPy makes of an array for protocol 4."""

    def __init__(self, file: _HashingFile) -> None:
        super().__init__(file, 4)
        self._arrays = file.arrays

    def reducer_override(self, obj: Any) -> Any:
        reduced = super().reducer_override(obj)
        if reduced is NotImplemented and _buffers.is_large_ndarray(obj) and obj.nbytes < 1 << 32:
            placeholder = bytes(_PLACEHOLDER_BYTES)
            self._arrays[id(placeholder)] = obj
            return _buffers.reduce_ndarray_as_protocol_4(obj, placeholder)
        return reduced
