"""Protects the items that wait for their batch from a generator that reuses its objects."""

from __future__ import annotations

import pickle
from itertools import repeat

from coflux import _context
from coflux._parallel._batching import MAX_BATCH_BYTES, is_reference

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

_IMMUTABLE = frozenset((str, int, float, bool, bytes, type(None)))

_CHANGED = (
    "An item of a map has changed since its generator yielded it, and its call gets the changed"
    " value. Yield a new object each time, or pass chunksize=1"
)


def generated_positions(iterables: tuple[Iterable[Any], ...]) -> list[int]:
    """Returns the positions of the iterables that may run the user's code."""
    return [
        i for i, items in enumerate(iterables) if type(items) not in (list, tuple, range, repeat)
    ]


class _Taken(tuple):  # type: ignore[type-arg]
    """The arguments of a call, with a pickle of those at some positions."""

    positions: list[int]
    data: bytes | int  # only a hash of its beginning, if it is too large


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
    if isinstance(item.data, int):
        _context.current().log(4, _CHANGED, {})
        return tuple(item)
    copies = dict(zip(item.positions, pickle.loads(item.data)))
    return tuple(copies.get(position, value) for position, value in enumerate(item))


class _LimitedFile(bytearray):
    def write(self, data: Any) -> None:
        self.extend(pickle.PickleBuffer(data).raw()[: MAX_BATCH_BYTES - len(self)])
        if len(self) == MAX_BATCH_BYTES:
            raise OverflowError


def _dumps(item: tuple[Any, ...], positions: list[int]) -> bytes | int:
    """Returns _Taken.data, or b"" for arguments that need one of our picklers."""
    out = _LimitedFile()
    try:
        pickle.dump([item[i] for i in positions], out, 5)
    except OverflowError:
        return hash(bytes(out))
    except Exception:
        return b""
    return bytes(out)
