"""EventHandle, and how it waits.

Each time the function blocks on a handle, the node creates an input for it, which the
scheduler resolves with an event or a timeout. The handle consumes that outcome before the function
sees it. If the function continues without it, the input is withdrawn, and any event that it
received is requeued. See rule 15 in scheduler/RULES.md.
"""

from __future__ import annotations

from _thread import RLock
from bisect import bisect
from weakref import WeakValueDictionary

from coflux import _errors, _handles, _time
from coflux._base._generic import T_co
from coflux._events import _types
from coflux._execution import _context
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any, NoReturn

    from coflux._base._messages import Key, Outcome
    from coflux._execution._interfaces import Checkpoints, Parts, Process
    from coflux._execution._parts import Batch, Replay, Waits
    from coflux._options import Duration

# How long a durable workflow keeps its process during a long wait, in milliseconds.
_RELEASE_AFTER_MS = 1000
# How many handles a suspended execution can wait for (scheduler/executions/suspend.go).
_MAX_HANDLES = 1000
# Higher than the number of any input.
_NO_INPUT = 2**31 - 1

# Serializes the await_event requests of each key, because the reply to one determines the ordinal
# of the next. Other keys must not wait, because a strict replay may hold a request.
_key_locks: WeakValueDictionary[str, RLock] = WeakValueDictionary()
_key_locks_lock = RLock()


class EventHandle(_handles.Handle[T_co]):
    """The next event with a key: the handle that next_event() returns.

    Its result is the value of the event. It belongs to the function that created it, and cannot be
    passed to other calls.
    """

    _kind = "event"

    def __init__(self, _key: str, _type: Any, _timeout_ms: int | None) -> None:
        self._event_key, self._type, self._timeout_ms = _key, _type, _timeout_ms
        self._lock = RLock()
        self._outcome: Outcome | None = None
        self._input: str | None = None  # the open input
        self._stale = False  # as in calls.AwaitEvent
        self._void = self._consumed = False  # as in core.WaitResponse
        self._order: list[int] = []  # as in core.WaitResponse
        self._previous_input = ""  # the last input that was withdrawn
        self._waiters = 0  # the threads and coroutines that are waiting

    @property
    def key(self) -> str:
        """The key of the event."""
        return self._event_key

    @property
    def id(self) -> str:
        """The same as key."""
        return self._event_key

    def result(self) -> T_co:
        """Waits for the event and returns its value, or raises TimeoutError."""
        if self._outcome is None:
            self._select([self], False)
        return self._read()

    async def _await_result(self) -> T_co:
        from coflux._durable import _event_order

        context = connected_context()
        with _WaitScope([self]):
            while (key := self._open()) is not None:
                suspense_ms = _context.suspense_timeout_ms.get()
                with _event_order.waiting() as wait:
                    if wait is not None:
                        wait.event_input = key[1]
                        if self._is_accepted():
                            wait.arrived_at = 0
                        if expired_at := self._expired_at():
                            wait.set_expired(expired_at)
                    if wait is not None and suspense_ms is None and _may_release([self]):
                        wait.suspend_at = (
                            context.process.clock.monotonic() + _RELEASE_AFTER_MS / 1000
                        )
                        wait.only_if_idle = True
                    outcome = await context.waits.outcome(key, suspense_ms, wait)
                self._settle(key, outcome)
        return self._read()

    if not TYPE_CHECKING:

        def poll(self, timeout=None, default=None):
            """Returns the value if an event arrives within the timeout, and otherwise the default.

            timeout: how long to wait; None or 0 does not wait.
            default: what to return if there is no event.
            """
            return self._read() if self._poll(timeout) else default

    def _poll(self, timeout: Duration | None) -> bool:
        context, timeout_ms = connected_context(), milliseconds("timeout", timeout)
        with _WaitScope([self]):
            while (key := self._open(skip=True)) is not None:
                if context.replay.history is not None:
                    outcome = context.replay.history.poll(key, timeout_ms, self._is_accepted())
                else:
                    selected = context.waits.select([key], timeout_ms, False)
                    outcome = selected and selected[1]
                if outcome is None:
                    return False
                self._settle(key, outcome)
        return True

    def cancel(self) -> None:
        """Makes result() raise ExecutionCancelled, unless the handle already has its outcome."""
        with self._lock:
            self._outcome = self._outcome or {"status": "cancelled"}
            if keys := self._withdraw():
                connected_context().waits.cancel(keys)

    def _select(self, handles: Sequence[_handles.Handle[Any]], cancel_remaining: bool) -> int:
        """Implements select() for handles that include this one."""
        context = connected_context()
        events = [handle for handle in handles if isinstance(handle, EventHandle)]
        others = [handle._key for handle in handles if not isinstance(handle, EventHandle)]
        skip = len(handles) == 1
        with _WaitScope(events):
            while not (done := [handle for handle in events if handle._outcome is not None]):
                keys = [h._open(skip) if isinstance(h, EventHandle) else h._key for h in handles]
                open_keys = [key for key in keys if key is not None]
                if len(open_keys) < len(keys):
                    continue  # another thread has finished a handle
                index = _select_first(
                    context.replay, context.waits, context.process, open_keys, events
                )
                if not isinstance(winner := handles[index], EventHandle):
                    break
                winner._settle(open_keys[index], context.waits.cached_outcome(open_keys[index]))
            else:
                winner = done[0]
        if cancel_remaining:
            for handle in events:
                handle.cancel()
            losers = [key for key in others if key[0] == "execution" and key != winner._key]
            if context.replay.history is not None:
                for _, name in losers:
                    context.replay.history.failed(name, "loser")  # a rerun does not undo this
            context.waits.cancel(losers)
        return next(index for index, handle in enumerate(handles) if handle is winner)

    def _open(self, skip: bool = False) -> Key | None:
        """Returns the input to wait for, or None if the handle has its outcome.

        skip: whether to skip a series of void inputs in one request.
        """
        with self._lock:
            if self._outcome is not None:
                return None
            if self._input is None:
                context = connected_context()
                context.batch.require_own_step()  # a wait would block the other items of a batch
                params: dict[str, object] = {
                    "timeout_ms": self._timeout_ms,
                    "continues": self._previous_input,
                }
                if schema := _types.form_schema(self._type):
                    params["schema"] = schema
                if skip and self._void:
                    params["skip_before"] = _next_recorded_input(
                        context.replay, self._previous_input
                    )
                params = {
                    **identity(context.batch, context.replay, context.checkpoints, self.key),
                    **params,
                }
                with _key_locks_lock:
                    key_lock = _key_locks.setdefault(self.key, RLock())
                with key_lock:
                    reply = context.link.request("await_event", params)
                self._void, self._consumed = reply.get("void", False), reply.get("consumed", False)
                self._order = reply.get("order", [])
                self._input, self._stale = reply["id"], reply.get("stale", False)
            return "input", self._input

    def _is_accepted(self) -> bool:
        """Reports whether an earlier attempt has consumed the outcome of the open input."""
        return self._consumed and not self._void

    def _expired_at(self) -> int:
        """Returns the deadline of the open input if it timed out before this attempt, or else 0."""
        return self._order[0] if self._order and not self._order[1] and not self._void else 0

    def _settle(self, key: Key, outcome: Outcome | None) -> None:
        """Stores the outcome of an input, unless the handle must wait again on a new input."""
        if outcome is None:
            raise TimeoutError("the wait ended without an outcome")
        with self._lock:
            if key[1] != self._input:
                return  # another waiter was faster
            self._input, self._previous_input = None, key[1]
            if outcome["status"] not in ("ok", "timeout") or not self._consume(key):
                return
            if (
                outcome["status"] == "ok"
                and self._has_valid_type(outcome)
                or self._failure_applies(key)
            ):
                self._outcome = outcome

    def _has_valid_type(self, outcome: Outcome) -> bool:
        if self._type is not None:
            try:
                self._convert(outcome)
            except Exception as exc:  # _read raises it again
                return not isinstance(exc, _errors.EventTypeError)
        return True

    def _consume(self, key: Key) -> bool:
        """Makes the outcome of an input final. Returns False if it was withdrawn first."""
        if self._consumed:
            return True
        return not connected_context().link.request("consume_event", {"input": key[1]}).get("stale")

    def _failure_applies(self, key: Key) -> bool:
        """Reports whether a timeout or a type error applies: after a retry, only if recorded."""
        history = _context.history()
        return not self._stale if history is None else history.timed_out(key, self._stale)

    def _withdraw(self) -> list[Key]:
        """Withdraws the open input, and returns it for the caller to cancel."""
        if self._input is None or self._is_accepted():
            return []  # a consumed outcome stays with its handle
        self._previous_input = self._input
        self._input = None
        return [("input", self._previous_input)]

    def _read(self) -> T_co:
        assert self._outcome is not None
        if self._outcome["status"] == "timeout":
            seconds = (self._timeout_ms or 0) / 1000
            raise TimeoutError(f"no event {self.key!r} arrived within {_format_duration(seconds)}")
        if self._outcome["status"] == "cancelled":
            raise _errors.ExecutionCancelled(f"the wait for the event {self.key!r} was cancelled")
        return self._convert(self._outcome)

    def _convert(self, outcome: Outcome) -> T_co:
        if "decoded" not in outcome:
            try:
                outcome["decoded"] = _context.values().deserialize(outcome.get("value"))
            except _errors.ClassChanged as exc:
                raise exc.about(f"the event {self.key!r}", "send it again to a new run") from None
        return _types.convert(self.key, outcome["decoded"], self._type)  # type: ignore[no-any-return]

    def __eq__(self, other: object) -> bool:
        return self is other

    def __hash__(self) -> int:
        return id(self)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"{self!r} belongs to the function that created it: pass its key or its result() instead"
        )

    def __repr__(self) -> str:
        return f"<EventHandle {self.key!r}>"


class _WaitScope:
    """Withdraws the inputs of handles once they have no waiters left."""

    def __init__(self, handles: Sequence[EventHandle[Any]]) -> None:
        self._handles = handles

    def __enter__(self) -> None:
        for handle in self._handles:
            with handle._lock:
                handle._waiters += 1

    def __exit__(self, *exc_info: object) -> None:
        keys: list[Key] = []
        for handle in self._handles:
            with handle._lock:
                handle._waiters -= 1
                if not handle._waiters:
                    keys += handle._withdraw()
        if keys and _context.active() and _context.execution().link.is_connected():
            _context.waits().cancel(keys)


def _select_first(
    replay: Replay,
    waits: Waits,
    process: Process,
    keys: list[Key],
    events: Sequence[EventHandle[Any]],
) -> int:
    """Returns the index of the first key that has an outcome."""
    suspense_ms = _context.suspense_timeout_ms.get()
    if (
        suspense_ms is None
        and len(keys) <= _MAX_HANDLES
        and not _context.in_event_loop()
        and _may_release(events)
        and process.is_only_thread()
    ):
        suspense_ms = _RELEASE_AFTER_MS
    eligible = _eligible(replay, waits, keys, events)
    if replay.history is not None:
        winner = replay.history.select(keys, suspense_ms, False, eligible)
    else:
        selected = waits.select(eligible, suspense_ms, True)
        winner = None if selected is None else keys.index(eligible[selected[0]])
    if winner is None:
        raise TimeoutError("the wait ended without an outcome")
    return winner


def _eligible(
    replay: Replay, waits: Waits, keys: list[Key], events: Sequence[EventHandle[Any]]
) -> list[Key]:
    """Returns the keys that may win a select whose winner is not recorded.

    The oldest outcome that an earlier attempt consumed wins again. Void inputs are replaced one at
    a time, oldest first, so that no handle gets ahead of the select that consumed an outcome. Of
    the outcomes that arrived while the step had no process, the first one wins. If that is a
    timeout, only a result or an answer that arrived before it can win instead.
    """
    inputs = {name: handle for handle in events if (name := handle._input) is not None}
    if consumed := [name for name, h in inputs.items() if h._is_accepted()]:
        return [("input", min(consumed, key=_input_number))]
    if void := [name for name, handle in inputs.items() if handle._void]:
        oldest = min(void, key=_input_number)
        return [key for key in keys if key[1] == oldest or key[1] not in inputs]
    if ended := [name for name, handle in inputs.items() if handle._order]:
        first = min(ended, key=lambda name: inputs[name]._order)
        if replay.history is not None and (deadline := inputs[first]._expired_at()):
            others = [key for key in keys if key[1] not in inputs]
            return [_first_in_time(waits, others, deadline) or ("input", first)]
        return [key for key in keys if key[1] == first or key[1] not in inputs]
    return keys


def _first_in_time(waits: Waits, keys: list[Key], deadline: int) -> Key | None:
    """Returns the first key whose outcome had arrived by a deadline, or None."""
    while keys and (selected := waits.plain_select(keys, 0, False)) is not None:
        index, outcome = selected
        if outcome.get("at", 0) <= deadline:
            return keys[index]
        keys = keys[index + 1 :]
    return None


def _input_number(name: str) -> int:
    return int(name.rpartition("/i")[2])


def _next_recorded_input(replay: Replay, after: str) -> int:
    """Returns the number of the next input that the history replays, which must not be skipped."""
    recorded = [] if replay.history is None else replay.history.recorded_inputs()
    index = bisect(recorded, _input_number(after))
    return recorded[index] if index < len(recorded) else _NO_INPUT


def _may_release(events: Sequence[EventHandle[Any]]) -> bool:
    """Reports whether a wait may be long, and replaying up to this point would be cheap."""
    context = _context.execution()
    return (
        context.function.is_workflow
        and context.replay.history is not None
        and not context.streams.open_count
        and all(
            handle._timeout_ms is None or handle._timeout_ms >= _time.SUSPEND_THRESHOLD * 1000
            for handle in events
        )
        and context.replay.history.is_worth_replaying()
        and _time.can_resume()
    )


def _format_duration(seconds: float) -> str:
    for unit, length in (("d", 86400), ("h", 3600), ("m", 60)):
        if seconds >= length and not seconds % length:
            return f"{seconds / length:g}{unit}"
    return f"{seconds:g}s"


def connected_context() -> Parts:
    """Returns the current execution, or raises if it can no longer make requests."""
    if not _context.active() or not _context.execution().link.is_connected():
        raise RuntimeError(
            "events can only be used in the execution's own process, before its function returns:"
            " use coflux.Client to send them from anywhere else"
        )
    return _context.execution()


def identity(batch: Batch, replay: Replay, checkpoints: Checkpoints, key: str) -> dict[str, object]:
    """Returns the parameters that the node uses to match a send or wait across attempts."""
    params: dict[str, object] = {"key": key, "item": batch.item}
    if replay.history is None and checkpoints.read:
        from coflux import _checkpoints

        params["position"] = _checkpoints.position(_content_key)
    return params


def _content_key(value: object) -> str:
    from coflux import _prompt

    serialized = _context.values().serialize(value, keyed=True, canonical=True)
    return str(serialized.get("canonical") or _prompt._content(serialized))
