"""Protects the items that wait for their batch from a generator that reuses its objects."""

from __future__ import annotations

import io
import pickle
from collections import deque
from itertools import repeat
from types import FunctionType, ModuleType, SimpleNamespace

from coflux._failures import _VIEWS
from coflux._parallel._batching import MAX_BATCH_BYTES, is_reference

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from typing import Any

_IMMUTABLE = frozenset((str, int, float, bool, bytes, type(None)))

# Snapshots refer to these objects instead of copying them, because they need one of our picklers.
_KEPT = type, FunctionType, ModuleType, BaseException

# Snapshots share their equal blocks, so an object that many items contain is copied once.
_BLOCK_BYTES, _MIN_SHARED_BYTES, _PREFIX_BYTES = 1 << 18, 1 << 12, 32

# zip_as_yielded keeps this much in snapshots, or two of them. The items may not fit into memory.
_WINDOW_BYTES = 256 << 20


def generated_positions(iterables: tuple[Iterable[Any], ...]) -> list[int]:
    """Returns the positions of the iterables that may run the user's code."""
    return [
        i for i, items in enumerate(iterables) if type(items) not in (list, tuple, range, repeat)
    ]


class _Taken(tuple):  # type: ignore[type-arg]
    """The arguments of a call, with a pickle of those at some positions."""

    positions: list[int]
    blocks: list[bytes]
    kept: list[object]


class Snapshots:
    """Takes the snapshots of one map."""

    def __init__(self, generated: list[int]) -> None:
        self._generated = generated
        # The blocks of this batch and the previous one, by their position and prefix.
        self._current: dict[tuple[int, bytes], bytes] = {}
        self._previous: dict[tuple[int, bytes], bytes] = {}

    def start_batch(self) -> None:
        self._previous, self._current = self._current, {}

    def take(self, item: tuple[Any, ...]) -> tuple[Any, ...]:
        """Returns the item, with a snapshot of its mutable generated arguments."""
        positions = [
            i
            for i in self._generated
            if type(item[i]) not in _IMMUTABLE and not is_reference(item[i])
        ]
        if not positions:
            return item
        taken = _Taken(item)
        blocks: list[bytes] = []
        taken.positions, taken.blocks = positions, blocks
        try:
            taken.kept = _dump(taken, lambda data: blocks.append(self._copy(len(blocks), data)))
        except MemoryError:
            raise
        except Exception:  # submitting it reports that
            return item
        return taken

    def _copy(self, position: int, data: bytes | memoryview) -> bytes:
        if len(data) < _MIN_SHARED_BYTES:
            return bytes(data)
        key = position, bytes(data[:_PREFIX_BYTES])
        known = self._current.get(key) or self._previous.get(key, b"")
        block = self._current[key] = known if _equals(known, data) else bytes(data)
        return block


def restore(item: tuple[Any, ...]) -> tuple[Any, ...]:
    """Returns an item as it was taken. Unchanged objects are kept, because keys depend on them."""
    if type(item) is not _Taken or not _has_changed(item):
        return tuple(item)
    reader = _Unpickler(io.BytesIO(b"".join(item.blocks)))
    reader.kept = item.kept
    copies = dict(zip(item.positions, reader.load()))
    return tuple(copies.get(position, value) for position, value in enumerate(item))


def zip_as_yielded(iterables: tuple[Iterable[Any], ...]) -> Iterator[tuple[Any, ...]]:
    """Like zip, but replaces the items that a generator has changed with their earlier state."""
    generated = generated_positions(iterables)
    if not generated:
        yield from zip(*iterables)
        return
    snapshots, size = Snapshots(generated), 0
    window: deque[tuple[Any, ...]] = deque()
    for item in zip(*iterables):
        snapshots.start_batch()
        window.append(snapshots.take(item))
        size += _size(window[-1])
        while size > _WINDOW_BYTES and len(window) > 2:
            size -= _size(window[0])
            yield restore(window.popleft())
    while window:
        yield restore(window.popleft())


def _size(item: tuple[Any, ...]) -> int:
    return sum(map(len, item.blocks)) if type(item) is _Taken else 0


def needs_large_copy(item: tuple[Any, ...]) -> bool:
    """Reports whether restoring an item takes more memory than a batch should."""
    return type(item) is _Taken and _size(item) > MAX_BATCH_BYTES and _has_changed(item)


def _has_changed(item: _Taken) -> bool:
    blocks = iter(item.blocks)

    def compare(data: bytes | memoryview) -> None:
        if not _equals(next(blocks, b""), data):
            raise ValueError

    try:
        return [*map(id, _dump(item, compare))] != [*map(id, item.kept)]
    except Exception:
        return True


def _equals(block: bytes, data: bytes | memoryview) -> bool:
    return len(block) == len(data) and block.startswith(data)  # faster than a memoryview's ==


def _dump(item: _Taken, consume: Callable[[bytes | memoryview], None]) -> list[object]:
    """Passes on the blocks of an item's pickle, and returns the objects that it refers to."""

    def write(data: Any) -> None:
        if type(data) is bytes and len(data) <= _BLOCK_BYTES:
            return consume(data)
        memory = pickle.PickleBuffer(data).raw()
        for start in range(0, len(memory), _BLOCK_BYTES):
            consume(memory[start : start + _BLOCK_BYTES])

    pickler = _Pickler(SimpleNamespace(write=write), 5)
    pickler.kept = []
    pickler.dump([item[i] for i in item.positions])
    return pickler.kept


class _Pickler(pickle.Pickler):
    kept: list[object]

    def reducer_override(self, obj: Any) -> Any:
        if reduce_view := _VIEWS.get(type(obj)):
            return reduce_view(obj)
        if obj is _Unpickler or not (isinstance(obj, _KEPT) or is_reference(obj)):
            return NotImplemented
        self.kept.append(obj)
        return _Unpickler, (len(self.kept) - 1,)


class _Unpickler(pickle.Unpickler):
    """In a pickle, this class stands for the function that returns a kept object."""

    kept: list[object]

    def find_class(self, module: str, name: str) -> Any:
        return self.kept.__getitem__ if module == __name__ else super().find_class(module, name)
