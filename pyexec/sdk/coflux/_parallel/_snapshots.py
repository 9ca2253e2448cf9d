"""Protects the items that wait for their batch from a generator that reuses its objects."""

from __future__ import annotations

import pickle
from itertools import repeat

from coflux._parallel._batching import MAX_BATCH_BYTES, is_reference

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

_IMMUTABLE = frozenset((str, int, float, bool, bytes, type(None)))


def generated_positions(iterables: tuple[Iterable[Any], ...]) -> list[int]:
    """Returns the positions of the iterables that may run the user's code."""
    return [
        i for i, items in enumerate(iterables) if type(items) not in (list, tuple, range, repeat)
    ]


class _Taken(tuple):  # type: ignore[type-arg]
    """The arguments of a call, with a pickle of those at some positions."""

    positions: list[int]
    data: bytes


def take(item: tuple[Any, ...], generated: list[int]) -> tuple[Any, ...]:
    """Returns the item, with a snapshot of its mutable generated arguments."""
    positions = [
        i for i in generated if type(item[i]) not in _IMMUTABLE and not is_reference(item[i])
    ]
    if not positions or not (data := _dumps(item, positions)):
        return item
    taken = _Taken(item)
    taken.positions, taken.data = positions, data
    return taken


def restore(item: tuple[Any, ...]) -> tuple[Any, ...]:
    """Returns an item as it was taken. Unchanged objects are kept, because keys depend on them."""
    if type(item) is not _Taken or _dumps(item, item.positions) == item.data:
        return tuple(item)
    copies = dict(zip(item.positions, pickle.loads(item.data)))
    return tuple(copies.get(position, value) for position, value in enumerate(item))


class _LimitedFile(bytearray):
    def write(self, data: Any) -> None:
        if len(self) + memoryview(data).nbytes > MAX_BATCH_BYTES:
            raise OverflowError
        self.extend(pickle.PickleBuffer(data).raw())


def _dumps(item: tuple[Any, ...], positions: list[int]) -> bytes:
    """Returns b"" for arguments that are too large, or that need one of our picklers."""
    out = _LimitedFile()
    try:
        pickle.dump([item[i] for i in positions], out, 5)
    except Exception:
        return b""
    return bytes(out)
