"""The sizes of the batches that map() and imap() have made, for a caller that is called again."""

from __future__ import annotations

from _thread import allocate_lock

from coflux import _checkpoints, _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

# An execution may have 200 checkpoints, most of which are the user's: so many calls of map share one, and after MAPS of them there are no batches.
SHARE = 50
MAPS = 5000

_turn = allocate_lock()  # held while one of those that share a checkpoint changes it


class Sizes:
    """Those of the next map() of this execution: the step from which on each size holds, and the one before which the last one does."""

    def __init__(self) -> None:
        context = _context.current()
        self._number = context.maps if context.history is None else context.history.map_number(context.maps)
        self._name = f"_maps{self._number // SHARE}"
        context.maps = self._number + 1

    def get(self) -> tuple[Any, ...]:
        found: tuple[Any, ...] = _checkpoints.read(self._name, {}).get(self._number, (0,))
        return found

    def set(self, known: tuple[Any, ...]) -> None:
        """Returns when they are committed."""
        with _turn:
            _checkpoints.store(self._name, {**_checkpoints.read(self._name, {}), self._number: known})
