"""wait_for_event, next_event and send_event."""

from __future__ import annotations

from coflux._events import _waits
from coflux._events._waits import EventHandle
from coflux._execution import _context
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any, TypeVar, overload

    from coflux._options import Duration

    T = TypeVar("T")

_MAX_KEY_BYTES = 200  # core.MaxEventKey
_WARNING = 4  # log level

if TYPE_CHECKING:

    @overload
    def wait_for_event(key: str, type: type[T], *, timeout: Duration | None = None) -> T: ...
    @overload
    def wait_for_event(
        key: str, type: object = None, *, timeout: Duration | None = None
    ) -> Any: ...


def wait_for_event(key: str, type: Any = None, *, timeout: Duration | None = None) -> Any:
    """Waits for the next event with a key, without holding a slot, and returns its value.

    Events are queued per key, and each goes to one waiter. A step that is replayed, retried or
    rerun gets the same events again.

    A durable workflow releases its process after a second, unless the timeout is under 10 seconds.
    A pending `asleep` or asyncio timeout keeps the process, so prefer `timeout=`.

    key: any string of up to 200 bytes, such as "paid:7".
    type: the type to convert the value to, such as a dataclass, a pydantic model or list[int]. A
        value that does not match raises EventTypeError.
    timeout: how long to wait before raising TimeoutError, such as 30 or "2d". None waits forever,
        and 0 only returns an event that has already arrived.
    """
    return next_event(key, type, timeout=timeout).result()


if TYPE_CHECKING:

    @overload
    def next_event(
        key: str, type: type[T], *, timeout: Duration | None = None
    ) -> EventHandle[T]: ...
    @overload
    def next_event(
        key: str, type: object = None, *, timeout: Duration | None = None
    ) -> EventHandle[Any]: ...


def next_event(key: str, type: Any = None, *, timeout: Duration | None = None) -> EventHandle[Any]:
    """Returns a handle for the next event with a key, to await or to pass to select().

    An event is consumed only while the function waits for it, so a handle that loses a select() or
    whose coroutine is cancelled consumes nothing.

    Such a handle can be waited for again. An event that had reached it goes to the next wait,
    possibly after newer events.

    In a `select()`, the order of the list decides between events that were already queued, and
    between an event and a call that both finished while the run had no process. `asyncio.wait` may
    report all of those as done at once.

    key: as for wait_for_event().
    type: as for wait_for_event().
    timeout: as for wait_for_event(). It starts at the first wait on the handle.
    """
    check_key(key)
    if isinstance(type, (str, int, float)):
        raise TypeError(f"{type!r} is not a type: to set a timeout, write timeout={type!r}")
    timeout_ms = None if timeout is None else milliseconds("timeout", timeout)
    if _context.entered() is None:
        from coflux._events._local import LocalEventHandle

        return LocalEventHandle(key, type, timeout_ms)
    return EventHandle(key, type, timeout_ms)


def send_event(key: str, value: object = None, *, idempotency_key: str | None = None) -> None:
    """Sends an event from a task or workflow, and returns once the mesh has stored it.

    If the step is replayed, retried or rerun, it does not send the event again. To send from
    outside a run, use Client.send_event().

    key: the key that the receiver waits for.
    value: anything that can be passed to a task.
    idempotency_key: deduplicates events that have the same key and idempotency key within 7 days,
        whichever run or client they come from.
    """
    check_key(key)
    if _context.entered() is None:
        from coflux._events import _local

        return _local.send(key, value, idempotency_key)
    context = _waits.connected_context()
    params = {
        **_waits.identity(context.batch, context.replay, context.checkpoints, key),
        "value": context.values.serialize(value, f"the event {key!r} was given", keyed=True),
        "idempotency_key": idempotency_key or "",
    }
    if context.function.cleanup is not None:
        params["cleanup"] = context.function.cleanup.is_cleaning_up()
    try:
        reply = context.link.request("send_event", params)
    except _context.RequestInterrupted:
        assert context.function.cleanup is not None
        raise context.function.cleanup.interrupt("send_event") from None
    if reply.get("stale"):
        context.logs.log(
            _WARNING,
            "An earlier attempt already sent the event {key} with a different value. It was not"
            " sent again.",
            {"key": key},
        )


def check_key(key: str) -> None:
    if not isinstance(key, str):
        raise TypeError(f"an event key must be a string, not {type(key).__name__}")
    if not 0 < len(key.encode()) <= _MAX_KEY_BYTES:
        raise ValueError(
            f"the event key is {len(key.encode())} bytes long: use 1 to {_MAX_KEY_BYTES} bytes"
        )
    if any(c < " " or "\x7f" <= c <= "\x9f" for c in key):
        raise ValueError(f"the event key {key!r} is not valid: it contains a control character")
