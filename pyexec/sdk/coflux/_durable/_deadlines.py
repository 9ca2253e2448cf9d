"""Records the deadlines of a durable step's waits, so that an interruption does not extend them.

Deadlines are in log time, as are the arrival times of outcomes, so the clocks of the nodes do not
matter. A deadline is sent with the step's next request, or once its wait has lasted a second. It is
removed from the history when the wait ends, because the history then has the wait's outcome.
"""

from __future__ import annotations

from itertools import islice

from coflux._durable._timers import SHORT_WAIT

TYPE_CHECKING = False

if TYPE_CHECKING:
    from _thread import RLock
    from asyncio import TimerHandle

    from coflux._base._messages import Key, Outcome
    from coflux._durable._history import History
    from coflux._execution._interfaces import Parts

# Seconds by which each commit for a deadline delays the next one, until the step makes a call.
# Otherwise an endless polling loop would fill the history.
_BACKOFF = 0.01
# Seconds by which the length of a timer may be off, because it is the difference of two readings.
_PRECISION = 0.01
# A timer of this many seconds stands for no timeout.
_FOREVER = 100 * 365 * 86400
# How many of the newest recorded deadlines are checked for cancellation before each request.
_MAX_CHECKED = 100


_RESTARTED = (
    "A timeout may have started again when the function resumed, because {}. So something that"
    " arrived after its deadline may count. For a deadline that matters, use poll(timeout) or"
    " wait_for_event(timeout=)."
)


class Deadline:
    """The end of one wait."""

    def __init__(self, key: str, began: float, due: float, timer: TimerHandle | None) -> None:
        self.key, self.began, self.due, self._timer = key, began, due, timer
        self.id = 0  # of its observation, once it is recorded
        self.is_restored = False  # an earlier attempt has recorded it

    def is_cancelled(self) -> bool:
        return self._timer is not None and self._timer.cancelled()


class Deadlines:
    """The deadlines of one execution. Any thread may use it.

    lock: the lock of the history.
    offset: log time minus the monotonic clock, in seconds.
    """

    def __init__(self, context: Parts, history: History, lock: RLock, offset: float) -> None:
        self._context, self._history, self._lock, self._offset = context, history, lock, offset
        self._unrecorded: dict[Deadline, None] = {}  # oldest first
        self._recorded: dict[Deadline, None] = {}
        self._ended: list[int] = []  # the observations to remove
        self._commits = self._call_count = 0  # the commits since the step had this many calls
        self._position = 0, 0  # the ID of the latest event, and how many events it has stood for
        self._timer_counts: dict[str, int] = {}
        self.has_waited = False  # the step has waited for a handle or a sleep

    def now(self) -> float:
        """Returns the log time, in milliseconds."""
        return (self._context.process.clock.monotonic() + self._offset) * 1000

    def advance(self, event_id: int) -> None:
        """Notes that the event loop has delivered an event that the history has under an ID."""
        last_id, count = self._position
        self._position = event_id, count + 1 if event_id == last_id else 1
        self._timer_counts.clear()

    def begin_timer(self, name: str, seconds: float, timer: TimerHandle) -> Deadline | None:
        """Returns the deadline of an asyncio timer, or None if it is not worth recording.

        A timer is identified by the function that sets it, its length, the latest recorded event,
        and its number among the equal timers since that event.
        """
        if (
            not SHORT_WAIT + _PRECISION < seconds < _FOREVER
            or self._context.checkpoints.read  # skipped iterations would change the numbers
            or self._context.batch.is_running
        ):
            return None
        name = f"timer {name} {round(seconds - _PRECISION)}"
        number = self._timer_counts[name] = self._timer_counts.get(name, 0) + 1
        return self._begin("{} {}.{}.{}".format(name, *self._position, number), seconds, timer)

    def _begin(self, key: str, seconds: float, timer: TimerHandle | None = None) -> Deadline:
        """Returns the deadline of a wait: the recorded one for its key, or a new one."""
        now = self.now()
        deadline = Deadline(key, now, now + seconds * 1000, timer)
        with self._lock:
            if recorded := self._history.recorded_deadline(key):
                deadline.id, deadline.is_restored = recorded["id"], True
                deadline.due = min(deadline.due, recorded["value"])  # log time can be set back
            elif not self._history.events and self._history.has_unused_deadline():
                self.warn("its length or the function that sets it has changed")
            (self._recorded if recorded else self._unrecorded)[deadline] = None
        return deadline

    def warn(self, reason: str) -> None:
        """Warns that a deadline has not been kept."""
        if (warning := _RESTARTED.format(reason)) not in self._history.warnings:
            self._history.flush({"deadline_lost": True})
            self._history.warn_once(warning)

    def warn_if_unrecorded(self, seconds: float) -> None:
        """Warns about the timeout of a resumed step, if a checkpoint keeps it from being recorded."""
        if (
            SHORT_WAIT + _PRECISION < seconds < _FOREVER
            and self._context.checkpoints.read
            and self._context.function.is_workflow
            and not self._history.events
            and not self._context.execution_id.endswith(":1")
        ):
            self._history.warn_once(_RESTARTED.format("the function has read a checkpoint"))

    def end(self, deadline: Deadline, keep: bool = False) -> None:
        """Ends a wait. keep: whether a deadline that has been recorded stays in the history."""
        with self._lock:
            self._unrecorded.pop(deadline, None)
            if deadline in self._recorded:
                del self._recorded[deadline]
                if not keep:
                    self._ended.append(deadline.id)

    def record(self) -> None:
        """Adds the changes to the history, which is about to be sent. The caller holds the lock."""
        for deadline in list(islice(reversed(self._recorded), _MAX_CHECKED)):
            if deadline.is_cancelled():
                self.end(deadline)
        for number in self._ended:
            self._history.skip(number)
        self._ended.clear()
        if self._may_record():
            unrecorded, self._unrecorded = self._unrecorded, {}
            for deadline in unrecorded:
                if not deadline.is_cancelled():
                    deadline.id = self._history.add_deadline(deadline.key, round(deadline.due))
                    self._recorded[deadline] = None

    def _may_record(self) -> bool:
        """Reports whether new deadlines count: not during replay, nor in a task on its own."""
        return not self._history.events and bool(
            self.has_waited or self._context.function.is_workflow or self._history.call_count
        )

    def send_if_due(self) -> float | None:
        """Sends the deadlines if a wait has lasted long enough.

        Returns the seconds after which to call it again, or None if no deadline is waiting.
        """
        with self._lock:
            if not self._may_record():
                return None
            if self._call_count != self._history.call_count:
                self._commits, self._call_count = 0, self._history.call_count
            now, delay = self.now(), SHORT_WAIT + self._commits * _BACKOFF
            for deadline in self._unrecorded:
                if deadline.is_cancelled() or deadline.due - deadline.began <= delay * 1000:
                    continue
                remaining = delay - (now - deadline.began) / 1000
                if remaining > 0.001 and self._context.replay.delays_deadlines:
                    return remaining
                self._commits += 1
                self._history.flush()
                break
            return None

    def is_polling(self, key: Key) -> bool:
        """Reports whether a poll() of a handle is in progress, and its deadline is recorded."""
        with self._lock:
            return any(deadline.key.startswith(f"{key[1]} ") for deadline in self._recorded)

    def poll(self, key: Key, timeout_ms: int, consumed: bool) -> Outcome | None:
        """Returns the outcome of a handle if it arrives before the deadline. See History.poll."""
        self.has_waited = True
        deadline = self._begin(f"{key[1]} {timeout_ms}", timeout_ms / 1000)
        try:
            selected = None
            while selected is None and (remaining := deadline.due - self.now()) >= 1:
                if not deadline.id and (delay := self.send_if_due()) is not None:
                    remaining = min(remaining, delay * 1000)
                selected = self._context.waits.select([key], int(remaining) + 1, False)
            if not deadline.is_restored:
                return None if selected is None else selected[1]
            # Only the leader knows what has arrived while the step had no process.
            selected = selected or self._context.waits.select([key], 0, False)
            if selected is None or not consumed and selected[1].get("at", 0) > deadline.due:
                return None
            return selected[1]
        finally:
            self.end(deadline)
