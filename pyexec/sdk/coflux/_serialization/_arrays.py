"""Stores the large arrays of sent code as blobs of its program, which executors map into memory.

Arguments use it only where they cannot have parts (_writer.py), and for their keys.

Stored pickles refer to _ndarray and _arrow_buffer by name.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable
from typing import Any

from coflux._serialization import _blobs, _buffers

MIN_BYTES = 1 << 20

# The max number of separate arrays in one value. Each is a reference in the step's row and an open
# file in its executor. Further arrays stay in the value's pickle.
MAX_COUNT = 64

# pandas, SciPy and scikit-learn keep their data in these types.
_NUMPY_TYPES = (("numpy", "ndarray"), ("numpy", "memmap"))
_ARROW_BUFFER = ("pyarrow.lib", "Buffer")

# In an executor: the files of the current call's arrays, by blob key.
files: dict[str, str] = {}


class Arrays:
    """The large arrays of some values. store saves a blob and returns its key."""

    def __init__(self, store: Callable[[memoryview], str]) -> None:
        self._store = store
        self.sizes: dict[str, int] = {}  # by blob key
        # By id. A value is pickled several times if it needs keys.
        self._reduced: dict[int, tuple[object, Any]] = {}

    def start_value(self) -> None:
        """Starts the next argument, whose key must not depend on the earlier ones."""
        self._reduced.clear()

    def reduce(self, obj: Any) -> Any:
        """Returns the reduce tuple of a large array, or NotImplemented."""
        name = type(obj).__module__, type(obj).__name__
        reduce: Callable[[Any], tuple[Any, ...]]
        if name in _NUMPY_TYPES and obj.nbytes >= MIN_BYTES and not obj.dtype.hasobject:
            reduce = self._reduce_ndarray
        elif name == _ARROW_BUFFER and obj.size >= MIN_BYTES:
            reduce = self._reduce_arrow_buffer
        else:
            return NotImplemented
        if id(obj) not in self._reduced:
            if len(self._reduced) >= MAX_COUNT:
                return NotImplemented
            self._reduced[id(obj)] = obj, reduce(obj)
        return self._reduced[id(obj)][1]

    def _reduce_ndarray(self, array: Any) -> tuple[Any, ...]:
        memory, order = _buffers.ndarray_memory(array)
        key = self._add(memory)
        return _ndarray, (key, array.shape, array.dtype, order)

    def _reduce_arrow_buffer(self, buffer: Any) -> tuple[Any, ...]:
        return _arrow_buffer, (self._add(memoryview(buffer).cast("B")),)

    def _add(self, memory: memoryview) -> str:
        key = self._store(memory)
        self.sizes[key] = memory.nbytes
        return key


def _ndarray(key: str, shape: tuple[int, ...], dtype: Any, order: str) -> Any:
    return importlib.import_module("numpy").ndarray(shape, dtype, _map(key), order=order)


def _arrow_buffer(key: str) -> Any:
    return importlib.import_module("pyarrow").py_buffer(_map(key))


def _map(key: str) -> Any:
    """Maps an array's file into memory. Writes to it affect only this mapping."""
    if key not in files:
        raise LookupError(
            "the value has a large array that can only be loaded by the execution it was sent to"
        )
    return _blobs.map_file(files[key])
