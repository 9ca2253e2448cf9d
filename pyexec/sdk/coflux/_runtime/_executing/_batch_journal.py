"""Records each finished item of a batch in a file, which outlives the process.

The file is mapped into memory, so a record needs no system call. If the process dies, the node starts
another one that reads it (pyexec/batch_recovery.go).

It has a header of two integers, the number of records and whether the batch has ended, and then one
marshalled record for each item. A record is a scalar result, or a tuple of a kind and its content.
"""

from __future__ import annotations

import marshal
import mmap

from coflux._base import _wire
from coflux._serialization import _copies

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._base._messages import Outcome

FAILURE, COPY = range(2)

_HEADER_BYTES = 16
_GROWTH_BYTES = 64 << 10


class Journal:
    """The file of a running batch."""

    def __init__(self, directory: str) -> None:
        self.path = _wire.new_path(directory, ".items")
        with open(self.path, "x+b") as file:
            file.write(bytes(_GROWTH_BYTES))  # a write to a hole would be fatal on a full disk
            file.flush()
            self._data = mmap.mmap(file.fileno(), 0)
            self._header = memoryview(mmap.mmap(file.fileno(), _HEADER_BYTES)).cast("q")
        self._data.seek(_HEADER_BYTES)

    def add(self, record: Any, count: int) -> None:
        """Appends a record. count includes it. It raises OSError if the disk is full."""
        try:
            self._data.write(marshal.dumps(record))
        except ValueError:
            self._grow(marshal.dumps(record))
        self._header[0] = count

    def _grow(self, record: bytes) -> None:
        with open(self.path, "r+b") as file:
            file.seek(self._data.tell())
            file.write(record)
            end = file.tell()
            file.write(bytes(max(_GROWTH_BYTES, end // 4)))
            file.flush()
            self._data = mmap.mmap(file.fileno(), 0)
        self._data.seek(end)

    def close(self) -> None:
        """Records that no further item begins."""
        self._header[1] = 1
        self._header.release()
        self._data.close()


def read(path: str, lost: Outcome) -> tuple[list[object], dict[int, Outcome], bool]:
    """Returns the results, the failures by position, and whether the batch had ended.

    lost: the failure of an item whose result cannot be restored.
    """
    results: list[object] = []
    failures: dict[int, Outcome] = {}
    with open(path, "rb") as file:
        count, has_ended = memoryview(file.read(_HEADER_BYTES)).cast("q")
        for position in range(count):
            record = marshal.load(file)
            results.append(None if type(record) is tuple else record)
            if type(record) is tuple and record[0] == FAILURE:
                failures[position] = record[1]
            elif type(record) is tuple:
                try:
                    results[-1] = _copies.load(record[1])
                except Exception:
                    failures[position] = lost
    return results, failures, bool(has_ended)
