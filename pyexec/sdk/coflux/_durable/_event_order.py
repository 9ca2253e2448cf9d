"""Delivers results and timers to a durable step's asyncio event loop in a deterministic order.

asyncio resumes coroutines in completion order, which varies. Results are therefore delivered one at
a time, when the loop is idle, and the order is recorded whenever several events could have come
next. On replay the recorded order is enforced: results wait for their turn, and timers fire early
or are delayed. Timers are not intercepted while no result is awaited, so tasks that make no calls
run as usual.

Where the recorded order ends, deadlines may have passed while the step had no process. Each is then
delivered after the results that arrived before it, and ahead of the others.
"""

from __future__ import annotations

import asyncio
import math
import sys
import threading
from bisect import insort
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import Context as Variables
from contextvars import copy_context
from typing import TYPE_CHECKING, Any

from coflux._durable import _asyncio_internals, _timers
from coflux._errors import Interrupted
from coflux._execution import _context

if TYPE_CHECKING:
    from coflux._base._messages import Key
    from coflux._durable._deadlines import Deadline
    from coflux._durable._history import History, Observation

# Seconds after which a recorded event is skipped if nothing waits for it and others are ready.
_STALL_TIMEOUT = 10.0
# The number of loop iterations after which an event is delivered even if the loop is still busy.
_MAX_SPINS = 100
# How many handles a suspended execution can wait for (scheduler/executions/suspend.go).
_MAX_HANDLES = 1000

_UNSUPPORTED = (
    "the order of asyncio's events cannot be replayed reliably, because Coflux cannot read these"
    " internals of asyncio in Python {}: {}. Upgrade Coflux, use an earlier version of Python, or"
    " write the function without asyncio."
)

_FOREIGN_LOOP = (
    "This durable step has started an event loop from {}, in which the order of results is not"
    " recorded, so a replay may take other branches. Define the workflow or task with 'async def'"
    " instead of starting a loop in it."
)


_BUSY = (
    "the function has sockets or threads of its own, and the timer is not directly around a handle"
)


def waiting() -> AbstractContextManager[Wait | None]:
    """Orders the running coroutine's wait relative to other events, if its loop has an Order."""
    loop = asyncio.get_running_loop()
    if (order := get_order(loop)) is not None:
        order.check()
        return order.waiting()
    if (history := _main_history()) is not None:
        warning = _FOREIGN_LOOP.format(type(loop).__module__)
        if warning not in history.warnings and len(asyncio.all_tasks(loop)) > 1:
            history.warn_once(warning)
    return nullcontext()


def get_order(loop: asyncio.AbstractEventLoop) -> Order | None:
    """Returns the Order of a loop, or None unless it runs on a durable step's main thread."""
    if (history := _main_history()) is None or not isinstance(loop, asyncio.BaseEventLoop):
        return None
    order: Order | None = vars(loop).get("_coflux_order")
    if order is None or order.history is not history:
        order = vars(loop)["_coflux_order"] = Order(loop, history)
    return order


def end_order(loop: asyncio.AbstractEventLoop) -> None:
    """Detaches the Order from a loop that stays open after its call has ended."""
    if (order := vars(loop).pop("_coflux_order", None)) is not None:
        order.close()


def _main_history() -> History | None:
    """Returns the History of a durable step on its main thread, and None anywhere else."""
    context = _context.entered()
    if (
        context is None
        or context.replay.history is None
        or threading.get_ident() != context.process.main_thread
    ):
        return None
    return context.replay.history if context.link.is_connected() else None


class _Event:
    """An awaited result or a timer."""

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.name: str | None = None  # None until the id of the handle is known
        self.variables = copy_context()
        self.task: asyncio.Task[Any] | None = None  # the task that waits, or that set the timer
        self.handle: asyncio.TimerHandle | None = None
        self.deliver: Callable[[], object] = lambda: None
        self.arrived_at: float | None = None  # in log time; None for a timer of this attempt
        self.due = 0.0  # in log time, if it is a deadline that an earlier attempt has set
        self.deadline: Deadline | None = None  # of a timer
        self.is_sleep = False  # the timer of asyncio.sleep
        self.expired = False  # the timer has also run its full length in this attempt


class Wait(_Event):
    """A coroutine's wait for an external event."""

    def __init__(self, order: Order) -> None:
        super().__init__("result")
        self._order = order
        self.task = asyncio.current_task(order.loop)
        self.event_input = ""  # the input ID, for a wait on a next_event() handle
        self.key: Key | None = None  # the key of the awaited handle
        self.suspend_at: float | None = None  # inside suspense, on the monotonic clock
        self.only_if_idle = False  # as for a sleep, do not suspend while threads or I/O are active
        self.wake_at: float | None = None  # the end of a sleep that may release the process
        self.suspend: Callable[[], None] = lambda: None
        self.pending_at = 0.0  # a log time at which the handle had no outcome
        self.is_parked = False
        self._runs_inline = False

    @property
    def awaits_id(self) -> bool:
        """Whether the reply to its submission is in flight."""
        return self.name is None and not self._runs_inline

    @contextmanager
    def running_inline(self) -> Iterator[None]:
        """Marks the time in which its call runs in this process, or waits for a retry."""
        self._runs_inline = True
        self._order.schedule()
        try:
            yield
        finally:
            self._runs_inline = False

    def set_name(self, name: str) -> None:
        self.name = name
        self._order.register(self)

    def set_expired(self, due: float) -> None:
        """Marks the wait as a timeout that has passed at a log time."""
        self.arrived_at = due
        self._order.restore(self, due)

    def set_end(self, end: float) -> None:
        """Marks the wait as a sleep until a time, in epoch seconds."""
        if (deadlines := self._order.deadlines) is not None:
            remaining = end - _context.clock().time()
            self.arrived_at = deadlines.now() + remaining * 1000
            if remaining <= 0:
                self.set_expired(self.arrived_at)

    def park(self) -> None:
        """Marks the wait as one that the workflow's interruption will end."""
        self.is_parked = True
        self._order.schedule()

    async def turn(self) -> None:
        """Returns when the coroutine may see the awaited result."""
        future = self._order.loop.create_future()
        self.deliver = lambda: future.done() or future.set_result(None)  # type: ignore[func-returns-value]
        self._order.arrive(self)
        await future


class Order:
    """Delivers the events of one loop to its coroutines, one at a time."""

    def __init__(self, loop: asyncio.BaseEventLoop, history: History) -> None:
        self.loop, self.history = loop, history
        self._waits: set[Wait] = set()
        self._timers: dict[_Event, None] = {}
        self._by_name: dict[tuple[str, str], list[_Event]] = {}  # oldest first
        self._arrived: dict[_Event, None] = {}  # in order
        self._scheduled = False
        self._spins = 0
        self._stall_timer: asyncio.TimerHandle | None = None
        self._suspense_timer: asyncio.TimerHandle | None = None
        self._release_timer: asyncio.TimerHandle | None = None
        self._diverged = False
        self._clock = _context.clock()
        self._clock_offset = 0.0  # seconds by which replayed timers have advanced the loop's clock
        self._prune_at = 64
        self._checked = self._closed = False
        self._context, self.deadlines = _context.execution(), history.deadlines
        self._restored: list[_Event] = []  # the events with a due time, earliest first
        self._due_timer: asyncio.TimerHandle | None = None
        self._record_timer: asyncio.TimerHandle | None = None
        self._due_offset = 0.0  # the part of _clock_offset that recorded deadlines have added

    def check(self) -> None:
        """Warns if asyncio has changed too much for replay, or raises in a strict step."""
        if self._checked:
            return
        if missing := _asyncio_internals.missing():
            problem = _UNSUPPORTED.format(sys.version.split()[0], ", ".join(missing))
            if self.history.strict:
                raise RuntimeError(f"strict=True cannot be enforced: {problem}")
            self.history.warn_once(f"A replay may take other branches: {problem}")
        self._checked = True

    def close(self) -> None:
        """Drops the pending timers, as closing the loop would, and restores the loop's clock."""
        self._closed = True
        own = self._stall_timer, self._suspense_timer, self._due_timer, self._record_timer
        for handle in (*own, self._release_timer, *(timer.handle for timer in self._timers)):
            if handle is not None:
                handle.cancel()
        if self._clock_offset:
            del self.loop.time

    @contextmanager
    def waiting(self) -> Iterator[Wait]:
        wait = Wait(self)
        self._waits.add(wait)
        if self.deadlines is not None:
            self.deadlines.has_waited = True
            self._record_later()
        if self.history.blocking is not None:
            self.schedule()
        try:
            yield wait
        finally:
            self._remove(wait)
            self.schedule()

    def timer(
        self,
        when: float,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        variables: Variables | None,
    ) -> asyncio.TimerHandle:
        timer = _Event("timer")
        timer.name = _asyncio_internals.caller_name(sys._getframe(2))  # above ordered_call_at
        timer.is_sleep = _asyncio_internals.is_sleep(sys._getframe(2))
        timer.task = asyncio.current_task(self.loop)
        timer.deliver = lambda: self.loop.call_soon(
            callback, *args, context=variables or timer.variables
        )

        def expire(due_offset: float) -> None:
            if handle.cancelled():
                return
            if timer.due:
                timer.expired = True
                self.schedule()
            elif due_offset != self._due_offset:  # the clock has jumped for another timer
                moved = when + self._due_offset - first_offset
                _timers.call_at(self.loop, moved, expire, self._due_offset, context=variables)
            elif self._waits or self._arrived or self._restored:
                self.arrive(timer)
            else:
                self._remove(timer, keep_deadline=True)
                callback(*args)

        first_offset = self._due_offset
        handle = _timers.call_at(self.loop, when, expire, first_offset, context=variables)
        timer.handle, self._timers[timer] = handle, None
        self._begin_deadline(timer, handle)
        if len(self._timers) > self._prune_at:
            self._prune()
        self.register(timer)
        return timer.handle

    def _begin_deadline(self, timer: _Event, handle: asyncio.TimerHandle) -> None:
        """Gives a long timer the deadline of an earlier attempt, or a new one."""
        if self.deadlines is None:
            return
        seconds = handle.when() - self.loop.time()
        if (deadline := self.deadlines.begin_timer(timer.name or "", seconds, handle)) is None:
            if not timer.is_sleep:
                self.deadlines.warn_if_unrecorded(seconds)
            return
        timer.deadline = deadline
        if deadline.is_restored:
            self.restore(timer, deadline.due)
        else:
            self._record_later()

    def _record_later(self) -> None:
        """Sends the deadlines of timers once one of them has lasted long enough."""
        if self._record_timer is None and self._timers and self.deadlines is not None:
            if (delay := self.deadlines.send_if_due()) is not None:
                self._record_timer = _timers.call_at(
                    self.loop, self.loop.time() + delay, self._on_record_timer
                )

    def _on_record_timer(self) -> None:
        self._record_timer = None
        self._record_later()

    def restore(self, event: _Event, due: float) -> None:
        """Orders an event by a log time that has been fixed before."""
        if self.deadlines is not None:
            event.due = due
            insort(self._restored, event, key=lambda each: each.due)
            self.schedule()

    def register(self, event: _Event) -> None:
        assert event.name is not None
        self._by_name.setdefault((event.kind, event.name), []).append(event)
        self.schedule()

    def arrive(self, event: _Event) -> None:
        self._arrived[event] = None
        self.schedule()

    def schedule(self) -> None:
        is_active = self._waits or self._arrived or self._restored
        if not self._scheduled and is_active and not self.loop.is_closed():
            self._scheduled = True
            self.loop.call_soon(self._step)

    def _step(self) -> None:
        self._scheduled = False
        if self._closed:
            return
        if self._release_timer is not None:
            self._release_timer.cancel()
        if _asyncio_internals.has_ready_callbacks(self.loop) and self._spins < _MAX_SPINS:
            self._spins += 1
            self.schedule()
            return
        self._spins = 0
        while (
            self._arrived
            and (oldest := next(iter(self._arrived))).handle is not None
            and oldest.handle.cancelled()
        ):
            self._remove(oldest)
        self._report_if_blocked()
        if self._waits and self._approach_interruption():
            return
        if self.history.events and self._waits and self._replay():
            return
        if (overdue := self._overdue()) is not None:
            if (event := self._first_until(overdue)) is not None:
                self._deliver_new(event)
        elif self._arrived:
            if (event := self._next_arrival()) is not None:
                self._deliver_new(event)
        elif (
            not _asyncio_internals.is_stopping(self.loop)
            and not self._context.function.is_interrupted()
        ):
            self._suspend_if_asleep()
            self._suspend_if_due()
            if (releaser := self._context.replay.releaser) is not None:
                self._check_release_in(releaser.first_check, self.loop.time())

    def _next_arrival(self) -> _Event | None:
        """Returns the event to deliver, or None while that depends on a reply from the node.

        The results that arrived while the process was released keep their order.
        """
        context, first = self._context, next(iter(self._arrived))
        if context.replay.releaser is None or not context.replay.releaser.has_missed(
            _arrival(first)
        ):
            return first
        if (
            context.function.is_interrupted() or self.history.has_calls_ahead()
        ):  # a call may be held
            return first
        waiting = [wait for wait in self._waits if wait not in self._arrived]
        if any(wait.awaits_id for wait in waiting) and not self._diverged:
            self._start_stall_timer()
            return None
        if self._has_outcome_in_flight(waiting, context.job.resumed_at):
            return None
        return min(self._arrived, key=_arrival)

    def _report_if_blocked(self) -> None:
        """Tells the node if only the replies to submissions can wake the loop."""
        blocking = self.history.blocking
        if blocking is None or self._arrived or not blocking.is_all_awaited(len(self._waits)):
            return
        self._prune()
        if not (
            self._timers
            or self._has_own_work()
            or _asyncio_internals.has_ready_callbacks(self.loop)
        ):
            blocking.report_awaited()

    def _approach_interruption(self) -> bool:
        """Delivers what precedes a pending interruption, and then cancels the workflow.

        Returns False if no interruption is pending, or a shield delays it.
        """
        cleanup = self._context.function.cleanup
        events = self.history.events
        if cleanup is None or cleanup.interruption is None or cleanup.callers.main_interrupted:
            return False
        if cleanup.callers.shields:
            return False
        if events and events[0]["id"] < cleanup.point.first_id and self._replay():
            return True
        if result := next((event for event in self._arrived if event.kind == "result"), None):
            self._deliver_new(result)
        elif all(wait.is_parked for wait in self._waits):
            if cleanup.has_replayed() or not self._has_own_work():
                cleanup.cancel_main()
        return True

    def _deliver_new(self, event: _Event) -> None:
        """Delivers an event that is not replayed, and records it if another could have come."""
        if self._is_contended():
            key, count = self._key(event), int(event.kind == "timer")
            self._advance(
                event.variables.run(
                    self.history.add, event.kind, key, count, self._timed_out_input(event)
                )
            )
        else:
            self._remove(event, keep_deadline=True)
        if event.due:
            self._due_offset += self._skip_to(event)
        self._deliver(event)

    def _advance(self, observation: Observation) -> None:
        if self.deadlines is not None:
            self.deadlines.advance(observation["id"])

    def _overdue(self) -> _Event | None:
        """Returns the earliest restored event that is due, and arranges to check again later."""
        if not self._restored or self.deadlines is None:
            return None
        if self._due_timer is not None:
            self._due_timer.cancel()
        now, index = self.deadlines.now(), 0
        while index < len(self._restored):
            event = self._restored[index]
            if event.handle is None:
                return event
            if event.handle.cancelled():
                self._remove(event)
            elif event.due > now:
                when = self.loop.time() + (event.due - now) / 1000
                self._due_timer = _timers.call_at(self.loop, when, self.schedule)
                break
            elif self._may_fire_early(event):
                return event
            else:
                if not event.is_sleep and self._has_own_work():
                    self.deadlines.warn(_BUSY)
                index += 1
        return None

    def _may_fire_early(self, timer: _Event) -> bool:
        """Reports whether a timer may fire at its recorded deadline.

        It must not overtake what starts again in each attempt: the function's own I/O, the items of
        a stream, and timers whose order is not recorded.
        """
        if timer.expired:
            return True
        if not timer.is_sleep:
            awaited = _asyncio_internals.awaited_by(timer.task)
            if any(wait.key and id(wait.task) in awaited for wait in self._waits):
                return True
        if self._has_own_work():
            return False
        if self._waits:
            return True
        if any(_precedes(other, timer) for other in self._timers if not other.due):
            return False
        return timer.is_sleep or any(
            other.is_sleep and id(other.task) in awaited for other in self._timers
        )

    def is_replayable(self, concurrent: bool) -> bool:
        """Reports whether the recorded order alone determines what runs next."""
        if not concurrent:
            return self._context.process.is_only_thread()
        self._prune()
        return not self._has_own_work() and bool(self._waits or not self._timers)

    def _has_own_work(self) -> bool:
        return (
            _asyncio_internals.has_sockets(self.loop) or not self._context.process.is_only_thread()
        )

    def _first_until(self, overdue: _Event) -> _Event | None:
        """Returns an event that arrived before an overdue one, or else the overdue one.

        Returns None while that depends on a reply from the node.
        """
        for event in self._arrived:
            if event is not overdue and _arrival(event) <= overdue.due:
                return event
        waiting = [wait for wait in self._waits if wait not in self._arrived]
        if overdue in waiting:
            return None
        if any(wait.awaits_id for wait in waiting) and not self._diverged:
            if overdue.is_sleep or overdue.handle is None:  # a held call may be waiting for it
                self._start_stall_timer()
            return None
        return None if self._has_outcome_in_flight(waiting, overdue.due) else overdue

    def _has_outcome_in_flight(self, waiting: list[Wait], due: float) -> bool:
        """Reports whether one of the waits may be about to get an outcome from before a log time."""
        unknown = [wait for wait in waiting if wait.key and wait.pending_at < due]
        if unknown and self.deadlines is not None:
            now = max(self.deadlines.now(), due)
            if self._context.waits.plain_select(
                [wait.key for wait in unknown if wait.key], 0, False
            ):
                return True
            for wait in unknown:
                wait.pending_at = now
        return False

    def _timed_out_input(self, event: _Event) -> str:
        """Returns the input ID of the next_event() wait that this timer or sleep ends, or "".

        A timer whose task awaits no handle, as with a sleep or a queue, may be the timeout of any
        such wait.
        """
        if isinstance(event, Wait) and event.key is not None:
            return ""
        if not any(wait.event_input for wait in self._waits):
            return ""
        awaited = _asyncio_internals.awaited_by(event.task)
        waits = [wait for wait in self._waits if wait.key is not None and id(wait.task) in awaited]
        return max(wait.event_input for wait in waits or self._waits)

    def _replay(self) -> bool:
        """Replays the history. Returns False if it does not determine the next event."""
        events = self.history.events
        while events:
            event = self._find(events[0])
            if event is not None:
                if event.kind == "timer" or event in self._arrived:
                    self._replay_event(event)
                return True
            if not self._is_contended():
                return False
            if not self._arrived or any(wait.awaits_id for wait in self._waits):
                return True
            if not self._diverged:  # the function may be busy with its own I/O
                self._start_stall_timer()
                return True
            self.history.skip(events.popleft()["id"])
        return False

    def _replay_event(self, event: _Event) -> None:
        observation = self.history.events[0]
        self._advance(observation)
        if observation.get("value", 0) > 1:
            observation["value"] -= 1
        else:
            event.variables.run(self.history.mark_reached, self.history.events.popleft())
        self._skip_to(event)
        self._deliver(event)
        self._record_later()

    def _skip_to(self, event: _Event) -> float:
        """Advances the loop's clock for a timer that fires early, and returns the seconds."""
        if event.handle is None or (seconds := event.handle.when() - self.loop.time()) <= 0:
            return 0
        self._clock_offset += seconds
        self.loop.time = lambda: self._clock.monotonic() + self._clock_offset  # type: ignore[method-assign]
        return seconds

    def _deliver(self, event: _Event) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
            self._stall_timer = None
        self._remove(event)
        if event.handle is not None:
            event.handle.cancel()
        event.deliver()
        self.schedule()

    def _start_stall_timer(self) -> None:
        self._stall_timer = self._stall_timer or _timers.call_at(
            self.loop, self.loop.time() + _STALL_TIMEOUT, self._on_stall
        )

    def _on_stall(self) -> None:
        self._diverged = True
        self.schedule()

    def _suspend_if_asleep(self) -> None:
        """Releases the process if the loop is only waiting for long sleeps."""
        if not self._waits or any(wait.wake_at is None for wait in self._waits):
            return
        self._prune()
        if not self._timers and not _asyncio_internals.has_sockets(self.loop):
            min(self._waits, key=lambda wait: wait.wake_at or 0).suspend()

    def _suspend_if_due(self) -> None:
        """Releases the process inside suspense, if the loop is only waiting for handles."""
        if len(self._waits) > _MAX_HANDLES or any(wait.key is None for wait in self._waits):
            return
        waits = [wait for wait in self._waits if wait.suspend_at is not None]
        if any(wait.only_if_idle for wait in waits) and self._has_own_work():
            waits = [wait for wait in waits if not wait.only_if_idle]
        due = min((wait.suspend_at or 0 for wait in waits), default=None)
        self._prune()
        if due is None or self._timers:
            return
        if self._suspense_timer is not None:
            self._suspense_timer.cancel()
        if (remaining := due - self._clock.monotonic()) > 0:
            self._suspense_timer = _timers.call_at(
                self.loop, self.loop.time() + remaining, self.schedule
            )
        else:
            _context.execution().waits.suspend_until(
                sorted({wait.key for wait in self._waits if wait.key is not None})
            )

    def _check_release_in(self, seconds: float, idle_since: float) -> None:
        self._release_timer = _timers.call_at(
            self.loop, self.loop.time() + seconds, self._check_release, idle_since
        )

    def _check_release(self, idle_since: float) -> None:
        """Applies release-waiting, if the loop only waits for handles and recorded deadlines."""
        releaser = self._context.replay.releaser
        now = self.loop.time()
        keys = sorted({wait.key for wait in self._waits if wait.key is not None})
        if releaser is None or not keys or self._scheduled:
            return
        self._prune()
        only_handles = not self._timers and all(wait.key is not None for wait in self._waits)
        if only_handles and any(wait.suspend_at is not None for wait in self._waits):
            return  # _suspend_if_due decides
        remaining = self._time_to_deadline()
        if remaining is None or _asyncio_internals.has_ready_callbacks(self.loop):
            self._check_release_in(now - idle_since, idle_since)
            return
        try:
            self._check_release_in(releaser.check(keys, now - idle_since, remaining), idle_since)
        except (Interrupted, asyncio.CancelledError):
            pass  # the waits of the coroutines raise it too

    def _time_to_deadline(self) -> float | None:
        """Returns the seconds until a timer or a sleep ends, or None if a replay would lose one."""
        ends = [math.inf]
        for wait in self._waits:
            if wait.wake_at is not None:
                ends.append(wait.wake_at - self._clock.time())
            elif wait.key is None:
                return None
        for timer in self._timers:
            if self.deadlines is None or timer.deadline is None or not timer.deadline.id:
                return None
            ends.append((timer.deadline.due - self.deadlines.now()) / 1000)
        return None if _asyncio_internals.has_sockets(self.loop) else min(ends)

    def _is_contended(self) -> bool:
        if len(self._waits) == 1:
            self._prune()
        return len(self._waits) > 1 or bool(self._waits and self._timers)

    def _key(self, event: _Event) -> str:
        """Identifies an event by its handle or call site, and its index among pending events."""
        return f"{event.name} {self._peers(event.kind, event.name or '').index(event)}"

    def _find(self, observation: Observation) -> _Event | None:
        name, _, index = observation["key"].rpartition(" ")
        peers = self._peers(observation["kind"], name)
        return peers[int(index)] if int(index) < len(peers) else None

    def _peers(self, kind: str, name: str) -> list[_Event]:
        return [
            candidate
            for candidate in self._by_name.get((kind, name), ())
            if candidate.handle is None or not candidate.handle.cancelled()
        ]

    def _prune(self) -> None:
        for timer in [
            candidate
            for candidate in self._timers
            if candidate.handle is not None and candidate.handle.cancelled()
        ]:
            self._remove(timer)
        self._prune_at = 64 + 2 * len(self._timers)

    def _remove(self, event: _Event, keep_deadline: bool = False) -> None:
        """Forgets an event. keep_deadline: only its deadline shows a replay that it has fired."""
        if event.deadline is not None and self.deadlines is not None:
            self.deadlines.end(event.deadline, keep_deadline)
            event.deadline = None
        if event.due and event in self._restored:
            self._restored.remove(event)
        if isinstance(event, Wait):
            self._waits.discard(event)
        self._timers.pop(event, None)
        self._arrived.pop(event, None)
        key = (event.kind, event.name or "")
        if event in (peers := self._by_name.get(key, [])):
            peers.remove(event)
            if not peers:
                del self._by_name[key]


def _arrival(event: _Event) -> float:
    return math.inf if event.arrived_at is None else event.arrived_at


def _precedes(first: _Event, second: _Event) -> bool:
    """Reports whether a timer is pending, and expires before another one."""
    assert first.handle is not None and second.handle is not None
    return not first.handle.cancelled() and first.handle.when() < second.handle.when()
