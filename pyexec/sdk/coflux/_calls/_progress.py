"""Tracks the loops and maps whose progress an execution reports. Maps import it, so it is light."""

from __future__ import annotations

from _weakref import ref
from itertools import repeat

from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

# A metric has a fixed total, so each total takes one. Further loops report no total.
MAX_TOTALS = 100
NAME_LENGTH = 45  # characters of a name that fit into a numbered key

# By the id of an iterator that imap() has returned: its total, and the reference that removes it.
imap_totals: dict[int, tuple[int | None, ref[Any]]] = {}


class Loops:
    """The loops and maps of one execution."""

    def __init__(self) -> None:
        self.active = 0  # progress() loops
        self.keys: dict[tuple[str, int | None, bool], str] = {}

    def series(self, name: str, total: int | None, is_map: bool) -> tuple[str, int | None]:
        """Returns the key and the total of a loop's metric. The node strips the key's number."""
        if (name, total, is_map) not in self.keys and len(self.keys) >= MAX_TOTALS:
            total = None
        if (key := self.keys.get((name, total, is_map))) is None:
            earlier = sum(other[0] == name for other in [*self.keys])
            key = f"{name[:NAME_LENGTH]} #{earlier + 1}" if earlier or is_map else name
            self.keys[name, total, is_map] = key
        return key, total


def loops() -> Loops:
    """Returns the loops of the current execution. Outside of a run, none are tracked."""
    if not _context.active():
        return Loops()
    context = _context.execution()
    if context.telemetry.progress_loops is None:
        context.telemetry.progress_loops = Loops()
    found: Loops = context.telemetry.progress_loops
    return found


class MapCounter:
    """Reports how many results a map has delivered. The agent throttles the points."""

    def __init__(self, name: str, total: int | None) -> None:
        self._context = _context.execution()
        self._key, total = loops().series(name, total, is_map=True)
        definition = {"progress": True, "upper": total, "throttle": 10}
        self._context.link.notify("define_metric", {"key": self._key, "definition": definition})
        self._count = -1
        self.record(0)

    def record(self, count: int) -> None:
        # A repeated last point would be throttled, and arrive after the next loop has begun.
        if count != self._count:
            self._count = count
            self._context.link.notify("metric", {"key": self._key, "value": count})


def count_map(name: str, total: int | None) -> MapCounter | None:
    """Returns a counter for a workflow's map, unless a progress() loop is already reporting."""
    is_workflow = _context.active() and _context.execution().function.is_workflow
    if not is_workflow or total == 0 or loops().active:
        return None
    return MapCounter(name, total)


def map_total(iterables: tuple[Any, ...]) -> int | None:
    """Returns the number of calls that a map makes, or None if only iterating would tell."""
    try:
        return min(
            items.__length_hint__() if type(items) is repeat else len(items)
            for items in iterables
            if not _is_constant(items)
        )
    except (TypeError, ValueError, OverflowError, NotImplementedError):
        return None


def _is_constant(items: object) -> bool:
    """Reports whether items is an itertools.repeat() without an end."""
    if type(items) is not repeat:
        return False
    try:
        items.__length_hint__()
    except TypeError:
        return True
    return False


def register_imap(results: Iterator[Any], total: int | None) -> Iterator[Any]:
    """Lets progress() recognize the results of imap(), and returns them."""
    key, remove = id(results), imap_totals.pop
    imap_totals[key] = total, ref(results, lambda _: remove(key))
    return results
