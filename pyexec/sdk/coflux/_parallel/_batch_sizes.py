"""Stores the batch sizes of map() and imap() for later attempts of the caller.

A later attempt must form the same batches to reuse their results. It may start its maps in a
different order, or skip some, so a map is identified by its target and its first item.

Checkpoints hold numbered slots: {slot: sizes, owner: slot}. An owner is a hash of the target and
the first item, and the map's position in the execution. Version 0.1.0 wrote no owners, and used the
position as the slot.
"""

from __future__ import annotations

from _thread import allocate_lock
from itertools import islice

from coflux import _checkpoints
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

# An execution may have 200 checkpoints, most of them the user's, so maps share them. Maps beyond
# MAX_BATCHED_MAPS are not batched.
MAPS_PER_CHECKPOINT = 50
MAX_BATCHED_MAPS = 5000

_PREFIX = "_maps"

_lock = allocate_lock()  # guards changes to the shared checkpoints


class Sizes:
    """One map's batch sizes: (first step, size) pairs, then the step at which the last one ends."""

    def __init__(self) -> None:
        context = _context.submitter()
        with _lock:
            if context.maps.slots is None or context.maps.count == 0:
                context.maps.slots = set()
            self._claimed = context.maps.slots  # the slots used by this execution's maps
            self._position = (
                context.maps.count
                if context.replay.history is None
                else context.replay.history.map_number(context.maps.count)
            )
            context.maps.count = self._position + 1
        self._stored = _context.active()  # a connected client has no later attempts
        self._owner = ""
        self._slot: int | None = None
        self._sizes: tuple[Any, ...] = (0,)
        self.inherited = 0  # the number of steps for which an earlier attempt chose sizes

    def load(self, target: str, first: tuple[Any, ...]) -> None:
        """Reads the sizes of earlier attempts, given the first call's arguments."""
        from zlib import crc32

        if not self._stored:
            return
        prefix = f"{crc32(ascii((target, _fingerprint(first, 3))).encode()):x}."
        self._owner = f"{prefix}{self._position}"
        with _lock:
            candidates = {
                owner: slot
                for owner, slot in _owners()
                if owner.startswith(prefix) and slot not in self._claimed
            }
            self._slot = candidates.get(self._owner, min(candidates.values(), default=None))
            if self._slot is not None:
                self._claimed.add(self._slot)
            # Only the first item may have changed.
            slot = self._position if self._slot is None else self._slot
            self._sizes = (
                (0,)
                if self._slot is None and slot in self._claimed
                else _slot_checkpoint(slot).get(slot, (0,))
            )
        self.inherited = self._sizes[-1]
        if self.inherited and self._owner not in candidates:
            self.set(self._sizes)

    def get(self) -> tuple[Any, ...]:
        return self._sizes

    def set(self, sizes: tuple[Any, ...]) -> None:
        """Stores the sizes and waits for the commit."""
        if not self._stored:
            self._sizes = sizes
            return
        with _lock:
            if self._slot is None:
                self._slot = self._free_slot()
                self._claimed.add(self._slot)
            others = {
                key: value
                for key, value in _slot_checkpoint(self._slot).items()
                if value != self._slot
            }
            _checkpoints.store(
                f"{_PREFIX}{self._slot // MAPS_PER_CHECKPOINT}",
                {**others, self._slot: sizes, self._owner: self._slot},
            )
            self._sizes = sizes

    def _free_slot(self) -> int:
        """Returns a slot that no other map uses.

        The search range is small, so that a step with unlimited attempts reuses slots.
        """
        candidate_slots = range(
            self._position, min(self._position + MAPS_PER_CHECKPOINT, MAX_BATCHED_MAPS)
        )
        return next(
            (slot for slot in candidate_slots if slot not in _slot_checkpoint(slot).values()),
            self._position,
        )


def _slot_checkpoint(slot: int) -> dict[Any, Any]:
    """Returns the value of the checkpoint that holds a slot."""
    slots: dict[Any, Any] = _checkpoints.read(f"{_PREFIX}{slot // MAPS_PER_CHECKPOINT}", {})
    return slots


def _owners() -> list[tuple[str, int]]:
    """Returns an (owner, slot) pair for each slot that has an owner."""
    stored = _context.execution().checkpoints.values if _context.active() else ()
    names = [
        name for name in list(stored) if name.startswith(_PREFIX) and name[len(_PREFIX) :].isdigit()
    ]
    return [
        (key, slot)
        for name in names
        for key, slot in _checkpoints.read(name, {}).items()
        if isinstance(key, str)
    ]


def _fingerprint(value: object, depth: int) -> object:
    """Returns a small part of a value that is the same in every process."""
    if type(value) is str or type(value) is bytes:
        return value[:200]
    if type(value) is int:
        return value % (1 << 64)
    if depth and isinstance(value, (list, tuple)):
        return [_fingerprint(part, depth - 1) for part in value[:8]]
    fields = (
        value
        if isinstance(value, dict)
        else (
            vars(value)
            if hasattr(type(value), "__dataclass_fields__") and hasattr(value, "__dict__")
            else None
        )
    )
    if depth and fields is not None:
        return [_fingerprint(pair, depth) for pair in islice(fields.items(), 8)]
    return type(value).__name__
