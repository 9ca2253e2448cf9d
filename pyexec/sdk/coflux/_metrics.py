"""Metrics and progress that an execution records."""

from __future__ import annotations

import contextlib
import contextvars
import itertools
import threading
import time
from collections.abc import Iterable, Iterator, Sized
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, TypeVar

from coflux._calls import _progress
from coflux._execution import _context
from coflux._handles import Handle

if TYPE_CHECKING:
    from coflux._base import _messages

T = TypeVar("T")

# The min interval between two points of progress(), in seconds. The engine keeps ten per second.
PROGRESS_INTERVAL = 0.05
# The seconds after which a count that was skipped is recorded after all.
PROGRESS_DELAY = 0.2


@dataclass(frozen=True)
class MetricGroup:
    """Metrics that are plotted together, on a shared x axis.

    name: the title.
    units: the units of the x axis.
    lower: the minimum of the x axis.
    upper: the maximum of the x axis.
    """

    name: str
    units: str | None = field(default=None, kw_only=True)
    lower: float | None = field(default=None, kw_only=True)
    upper: float | None = field(default=None, kw_only=True)

    def wire(self) -> dict[str, object]:
        fields = {
            "group": self.name,
            "group_units": self.units,
            "group_lower": self.lower,
            "group_upper": self.upper,
        }
        return {key: value for key, value in fields.items() if value is not None}


@dataclass(frozen=True)
class MetricScale:
    """The y axis of metrics.

    name: metrics that name the same scale share it.
    units: the units of the axis.
    progress: whether the values represent progress.
    lower: the minimum of the axis.
    upper: the maximum of the axis.
    """

    name: str | None = None
    units: str | None = field(default=None, kw_only=True)
    progress: bool = field(default=False, kw_only=True)
    lower: float | None = field(default=None, kw_only=True)
    upper: float | None = field(default=None, kw_only=True)

    def wire(self) -> dict[str, object]:
        fields = {"scale": self.name, "units": self.units, "lower": self.lower, "upper": self.upper}
        out: dict[str, object] = {key: value for key, value in fields.items() if value is not None}
        if self.progress:
            out["progress"] = True
        return out


class Metric:
    """A series of numbers that a task records while it runs.

    key: the name of the series.
    group: the group in which it is plotted.
    scale: its y axis.
    throttle: the maximum number of points kept per second; None keeps all.
    """

    def __init__(
        self,
        key: str,
        *,
        group: str | MetricGroup | None = None,
        scale: str | MetricScale | None = None,
        throttle: float | None = 10,
    ) -> None:
        self._key = key
        self._group = MetricGroup(group) if isinstance(group, str) else group
        self._scale = MetricScale(scale) if isinstance(scale, str) else scale
        self._throttle = throttle

    @property
    def key(self) -> str:
        """The name of the series."""
        return self._key

    def record(self, value: float, *, at: float | None = None) -> None:
        """Records one point. NaN and infinite numbers cannot be plotted and are ignored.

        value: the number.
        at: its position on the x axis; by default, the seconds since the start of the execution.
        """
        value, at = _to_builtin_number(value), None if at is None else _to_builtin_number(at)
        if value - value != 0 or at is not None and at - at != 0:
            return
        if (context := _context.running()) is None:
            return
        if context.telemetry.metrics is None:
            context.telemetry.metrics = _Definitions()
        if context.telemetry.metrics.add(self._key, self._group, self._scale):
            context.link.notify(
                "define_metric", {"key": self._key, "definition": self._definition()}
            )
        params: _messages.Metric = {"key": self._key, "value": value}
        if at is not None:
            params["at"] = at
        context.link.notify("metric", params)

    def _definition(self) -> dict[str, object]:
        definition: dict[str, object] = {}
        if self._group is not None:
            definition.update(self._group.wire())
        if self._scale is not None:
            definition.update(self._scale.wire())
        if self._throttle is not None:
            definition["throttle"] = self._throttle
        return definition


class _Definitions:
    """The metrics that an execution has defined. Definitions of the same name must agree."""

    def __init__(self) -> None:
        self._metrics: dict[str, object] = {}
        self._groups: dict[str, object] = {}
        self._scales: dict[str, object] = {}

    def add(self, key: str, group: MetricGroup | None, scale: MetricScale | None) -> bool:
        """Returns True for a new metric. A conflicting definition raises and changes nothing."""
        if key in self._metrics:
            _check_consistent(self._metrics, key, (group, scale), f"Metric '{key}'")
            return False
        if group is not None:
            _check_consistent(self._groups, group.name, group, f"Group '{group.name}'")
        if scale is not None and scale.name is not None:
            _check_consistent(self._scales, scale.name, scale, f"Scale '{scale.name}'")
            self._scales[scale.name] = scale
        if group is not None:
            self._groups[group.name] = group
        return self._metrics.setdefault(key, value := (group, scale)) is value


def _to_builtin_number(value: float) -> float:
    """Converts numbers such as numpy's to a type that JSON supports."""
    return value if isinstance(value, (int, float)) else float(value)


def _check_consistent(known: dict[str, object], name: str, value: object, label: str) -> None:
    if name in known and known[name] != value:
        raise ValueError(f"{label} already defined in this execution with different configuration")


def progress(
    iterable: Iterable[T],
    key: str = "progress",
    *,
    group: str | MetricGroup | None = None,
    total: int | None = None,
) -> Iterator[T]:
    """Yields the items, and records how many are done: `for page in progress(pages): ...`.

    Items without a length are first read to the end, to count them, unless they come from imap() or
    you pass total. If reading raises an exception, the earlier items are yielded before it.

    iterable: the items.
    key: the name of the metric, and the message of Run.progress.
    group: the group in which it is plotted.
    total: the number of items, so that a cursor or generator is read lazily. If the first item is
        or holds a handle or a future, all are still read first, so that the calls run in parallel.
    """
    if not hasattr(type(iterable), "__iter__") and not hasattr(type(iterable), "__getitem__"):
        raise TypeError(
            f"progress() takes the items of a loop, not {iterable!r}: write `for page in"
            " progress(pages): ...`, or record your own values with Metric('progress',"
            " scale=MetricScale(progress=True, upper=TOTAL)).record(DONE)"
        )
    if total is not None:
        if not hasattr(total, "__index__") or total < 0:
            raise ValueError(f"total must be the number of items or None, not {total!r}")
        total = int(total)
    return _track_progress(iterable, key, group, total)


def _track_progress(
    iterable: Iterable[T], key: str, group: str | MetricGroup | None, total: int | None
) -> Iterator[T]:
    items, total = _items_and_total(iterable, total)
    loops = _progress.loops()
    key, total = loops.series(key, total, is_map=False)
    metric = Metric(key, group=group, scale=MetricScale(progress=True, upper=total))
    metric.record(0)
    counter = _Counter(metric)
    next_record_at = 0.0
    clock = time.monotonic
    loops.active += 1
    try:
        for item in items:
            yield item
            counter.done += 1
            if clock() >= next_record_at:
                counter.record()
                next_record_at = clock() + PROGRESS_INTERVAL
            elif not counter.is_scheduled:
                counter.record_soon()
    except GeneratorExit:  # the loop exits early, possibly because its execution has ended
        with contextlib.suppress(SystemExit):
            counter.record()
        raise
    finally:
        loops.active -= 1
        counter.close()


class _Counter:
    """The count of a loop. A short-lived thread records it if the next item is slow."""

    def __init__(self, metric: Metric) -> None:
        self.done = 0
        self.is_scheduled = False
        self._metric = metric
        self._recorded = 0
        self._lock = threading.Lock()  # keeps the points in order
        self._closed = threading.Event()
        self._thread: threading.Thread | None = None

    def record(self) -> None:
        with self._lock:
            if (done := self.done) > self._recorded:
                self._recorded = done
                self._metric.record(done)

    def record_soon(self) -> None:
        self.is_scheduled = True
        if not _context.active():
            return
        run = contextvars.copy_context().run
        thread = threading.Thread(target=run, args=[self._record_later], daemon=True)
        with contextlib.suppress(RuntimeError):  # out of threads, which must not fail the loop
            thread.start()
            self._thread = thread

    def _record_later(self) -> None:
        if not self._closed.wait(PROGRESS_DELAY):
            self.is_scheduled = False
            with contextlib.suppress(BaseException):  # the execution may have ended meanwhile
                self.record()

    def close(self) -> None:
        self._closed.set()
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join()  # a reused process must have no threads left
        self.record()


def _items_and_total(iterable: Iterable[T], total: int | None) -> tuple[Iterable[T], int | None]:
    if id(iterable) in _progress.imap_totals:
        return iterable, _progress.imap_totals[id(iterable)][0] if total is None else total
    if isinstance(iterable, Sized):
        return iterable, len(iterable) if total is None else total
    if total is None:
        return _read_all(iterable)
    return _read_lazily(iter(iterable)), total


def _read_all(iterable: Iterable[T]) -> tuple[Iterable[T], int | None]:
    """Returns the items and their number. An exception is raised after the items before it."""
    items: list[T] = []
    try:
        for item in iterable:
            items.append(item)
    except Exception as exc:
        return _raise_after(items, exc), None
    return items, len(items)


def _raise_after(items: list[T], error: Exception) -> Iterator[T]:
    yield from items
    raise error


def _read_lazily(items: Iterator[T]) -> Iterator[T]:
    """Yields the items. Submissions are read ahead, because the loop would wait for each in turn."""
    rest: Iterable[T] = items
    for first in itertools.islice(items, 1):
        if _holds_submission(first):
            rest, _ = _read_all(items)
        yield first
    for item in rest:  # `yield from` would close the caller's cursor if the loop exits early
        yield item


def _holds_submission(item: object, depth: int = 3) -> bool:
    if isinstance(item, Handle) or hasattr(type(item), "add_done_callback"):
        return True
    if depth == 0:
        return False
    parts: Iterable[object]
    if isinstance(item, dict):
        parts = item.values()
    elif isinstance(item, (tuple, list, set)):
        parts = item
    else:
        parts = getattr(item, "__dict__", {}).values()
    return any(_holds_submission(part, depth - 1) for part in parts)
