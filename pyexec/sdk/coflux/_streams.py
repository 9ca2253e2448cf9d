"""Streams: sequences of values that a task produces while it is still running."""

from __future__ import annotations

import contextvars
import threading
import time
from collections import deque
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any, Generic, SupportsIndex, TypeVar

from coflux import _checkpoints, _errors
from coflux._base import _held
from coflux._channel import Disconnected
from coflux._execution import _context
from coflux._options import Streams

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, AsyncIterator, Generator, Iterator

    from coflux._base._messages import Value
    from coflux._channel import Channel
    from coflux._execution._interfaces import Parts
    from coflux._options import Duration

T_co = TypeVar("T_co", covariant=True)

# How many items a reader prefetches, and how many it reads between acknowledgements.
PREFETCH, ACK_EVERY = 16, 8


class Stream(Generic[T_co]):
    """A sequence of values that can be read while its task is still producing them.

    A task with `yield` returns one. Read it with `for`. It can be passed to other tasks and
    returned like any value. Every reader gets all items from the start, even after its task has
    ended.

    If the task is cancelled, crashes or is lost, the loops raise `ExecutionCancelled`,
    `ExecutionCrashed` or `ExecutionAbandoned`. A timeout of the stream or its task raises
    `ExecutionTimeout`.

    A reader that may be restarted can skip the items that it has processed, with a Checkpoint:

        for block in blocks.slice(done.get(), None):
            save(block)
            done.set(done.get() + 1)

    Type checkers see the declared return type of a task with `yield`, usually `Iterator[float]`, so
    annotate a parameter that receives it as `Iterable[float]`. For `partition` and similar methods,
    create the stream with `stream()`, whose type is `Stream[float]`.
    """

    def __init__(
        self,
        stream_id: str,
        start: int = 0,
        stop: int | None = None,
        step: int = 1,
        *,
        _made: _LocalStream | None = None,
    ) -> None:
        self._id, self._start, self._stop, self._step = stream_id, start, stop, step
        self._made = _made

    @property
    def id(self) -> str:
        """The id, as shown by the command line and the HTTP API."""
        return self._id

    def slice(self, start: int, stop: int | None = None) -> Stream[T_co]:
        """Returns the items from start up to, but not including, stop.

        start: the position of the first item, starting at 0.
        stop: the position after the last one; None means the end.
        """
        return self.stride(start, stop)

    def partition(self, n: int, i: int) -> Stream[T_co]:
        """Returns one of n disjoint parts that cover the stream, so that tasks can share the work.

        The slowest reader sets the pace.

        n: the number of parts.
        i: the index of the part, starting at 0.
        """
        if n < 1 or not 0 <= i < n:
            raise ValueError(f"partition {i} of {n} does not exist")
        return self.stride(i, None, n)

    def stride(self, start: int = 0, stop: int | None = None, step: int = 1) -> Stream[T_co]:
        """Returns a slice of the stream with a step.

        start: the position of the first item, starting at 0.
        stop: the end position (exclusive); None means the end.
        step: the distance between consecutive items.
        """
        if start < 0 or step < 1 or stop is not None and stop < 0:
            raise ValueError(
                "a stream slice's start and stop must be at least 0, and its step at least 1"
            )
        ends = [
            end
            for end in (self._stop, None if stop is None else self._start + stop * self._step)
            if end is not None
        ]
        return Stream(
            self._id,
            self._start + start * self._step,
            min(ends, default=None),
            self._step * step,
            _made=self._made,
        )

    def __iter__(self) -> Iterator[T_co]:
        if self._made is not None:
            return self._made.read(self._start, self._stop, self._step)
        if not _context.active():
            if self._id in _context.local().streams:  # the stream was received through a Client
                return _context.local().streams[self._id](self._start, self._stop, self._step)
        return StreamIterator(self)

    def __aiter__(self) -> AsyncIterator[T_co]:
        return _async_items(iter(self), self._id)

    def _wire(self) -> dict[str, object]:
        if self._made is not None:
            raise TypeError("a stream created outside of a run cannot be sent to another process")
        _held.record(self._id)
        wire: dict[str, object] = {"type": "stream", "id": self._id}
        if (self._start, self._stop, self._step) != (0, None, 1):
            wire["stride"] = self._stride()
        return wire

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        _held.record(self._id)
        return super().__reduce_ex__(protocol)

    def _stride(self) -> dict[str, object]:
        return {"start": self._start, "stop": self._stop, "step": self._step}

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Stream) and (self._id, self._stride()) == (
            other._id,
            other._stride(),
        )

    def __hash__(self) -> int:
        return hash((self._id, self._start, self._stop, self._step))

    def __repr__(self) -> str:
        return f"<Stream {self._id}>"


def stream(
    generator: Generator[T_co, Any, Any] | AsyncGenerator[T_co, Any],
    *,
    buffer: int | None = ...,  # type: ignore[assignment]
    timeout: Duration | None = ...,  # type: ignore[assignment]
) -> Stream[T_co]:
    """Streams the items of a generator while the task continues.

    A task that uses `yield` itself does not need it.

    Use `stream()` to return a stream alongside other values.

    generator: produces the items. It runs in its own thread.
    buffer: how many items the producer may be ahead of the slowest reader. With 0, items are
        produced only on demand; None means no limit. The default is the task's streams option, or
        else 0.
    timeout: how long the stream may be idle before it is closed; None means forever. The default is
        the task's streams option, or else None.
    """
    if isinstance(generator, Stream):
        raise TypeError(
            "this is already a stream. To buffer it, call its task with"
            " TASK.with_streams(Streams(buffer=...))(...)"
        )
    if not is_generator(generator):
        raise TypeError(f"stream() takes a generator, not {type(generator).__name__}")
    unset: Any = ...
    explicit = Streams(
        buffer=0 if buffer is unset else buffer, timeout=None if timeout is unset else timeout
    ).wire()
    if not _context.active():
        return Stream("local", _made=_LocalStream(generator))
    context = _context.execution()
    limit = (context.streams.settings if buffer is unset else explicit).get("buffer")
    idle_timeout_ms = (context.streams.settings if timeout is unset else explicit).get("timeout_ms")
    return _Writer(context, generator, limit, idle_timeout_ms).stream


def is_generator(value: object) -> bool:
    return hasattr(type(value), "gi_frame") or hasattr(type(value), "ag_frame")


class _GeneratorDriver:
    """Advances a sync or async generator in the context in which it was created."""

    def __init__(self, generator: Any) -> None:
        self._context = contextvars.copy_context()
        self._generator = generator
        self._loop: Any = None

    def next(self) -> Any:
        """Returns the next item; raises StopIteration or StopAsyncIteration at the end."""
        if hasattr(self._generator, "gi_frame"):
            return self._context.run(next, self._generator)
        return self._run_async(self._generator.__anext__())

    def close(self) -> None:
        if hasattr(self._generator, "gi_frame"):
            self._context.run(self._generator.close)
            return
        self._run_async(self._generator.aclose())
        self._loop.close()

    def _run_async(self, step: Any) -> Any:
        import asyncio

        if self._loop is None:
            self._loop = asyncio.new_event_loop()
        return self._context.run(self._loop.run_until_complete, step)


class _LocalStream:
    """A stream outside of a run. Its items are produced on demand and cached."""

    def __init__(self, generator: object) -> None:
        self._driver = _GeneratorDriver(generator)
        self._items: list[Any] = []
        self._end: BaseException | None = None
        self._lock = threading.Lock()

    def read(self, start: int, stop: int | None, step: int) -> Iterator[Any]:
        position = start
        while (stop is None or position < stop) and self._advance_to(position):
            yield self._items[position]
            position += step

    def _advance_to(self, position: int) -> bool:
        with self._lock:
            while len(self._items) <= position and self._end is None:
                try:
                    self._items.append(self._driver.next())
                except BaseException as exc:
                    self._end = exc
        if len(self._items) > position:
            return True
        if isinstance(self._end, (StopIteration, StopAsyncIteration)):
            return False
        assert self._end is not None
        raise self._end


_writers: list[_Writer] = []
_writing_lock = threading.Lock()  # guards Streams.open_count


class _Writer:
    """Runs a generator in a thread and sends its items."""

    def __init__(
        self, context: Parts, generator: object, buffer: int | None, timeout: int | None
    ) -> None:
        self._context, self._driver, self._limited = (
            context,
            _GeneratorDriver(generator),
            buffer is not None,
        )
        params: dict[str, object] = {"position": next(context.streams.positions)}
        if buffer is not None:
            params["buffer"] = buffer
        if timeout is not None:
            params["timeout_ms"] = timeout
        self._dispatcher = _get_dispatcher(context.channel)
        reply = context.link.request("stream_register", params)
        _writers.append(self)
        with _writing_lock:
            context.streams.open_count += 1
        context.streams.has_opened = True
        self._index: int = reply["index"]
        self._next: int = reply["head"] + 1
        self.stream: Stream[Any] = Stream(reply["id"])
        self.thread = threading.Thread(target=self._run, name=f"stream {reply['id']}")
        self.thread.start()

    def _run(self) -> None:
        end: dict[str, object] | None = None
        try:
            while self._wait_for_demand():
                value = self._context.values.serialize(self._driver.next(), "the stream was given")
                self._context.link.notify(
                    "stream_append", {"index": self._index, "sequence": self._next, "value": value}
                )
                self._next += 1
        except Disconnected:
            pass  # the execution has finished
        except (StopIteration, StopAsyncIteration):
            end = {"index": self._index}
            self._context.telemetry.explain(None)
        except BaseException as exc:
            self._context.telemetry.explain(exc)
            error = self._context.values.describe_error(exc)
            end = {"index": self._index, "error": error}
            if self._context.telemetry.span is not None:
                self._context.telemetry.span.record_error(error)
        try:
            self._driver.close()
        finally:
            with _writing_lock:
                self._context.streams.open_count -= (
                    1  # before stream_close, which must be the last message
                )
            if end is not None:
                self._context.link.notify("stream_close", end)

    def _wait_for_demand(self) -> bool:
        """Waits for demand (backpressure). Returns False once the stream is closed."""
        if self._limited:
            self._context.channel.read_until(self._take_credit)
        else:
            self._context.channel.read_pending()
        return self._index not in self._dispatcher.closed

    def _take_credit(self) -> bool:
        if self._index in self._dispatcher.closed:
            return True
        if self._dispatcher.credits.get(self._index, 0) <= 0:
            return False
        self._dispatcher.credits[self._index] -= 1
        return True


def drain(seconds: float) -> list[str]:
    """Waits until the engine has closed all streams, then up to seconds for their generators.

    Returns the ids of the streams whose generators are still running.
    """
    if not any(writer.thread.is_alive() for writer in _writers):
        return []
    _writers[0]._context.channel.drain()  # this also delivers the close messages to the writers
    deadline = time.monotonic() + seconds
    for writer in _writers:
        writer.thread.join(max(0, deadline - time.monotonic()))
    return [writer.stream.id for writer in _writers if writer.thread.is_alive()]


class _Inbox:
    """The messages received for one reader."""

    def __init__(self) -> None:
        self.items: deque[tuple[int, Value]] = deque()
        self.end: dict[str, Any] | None = None


class _Dispatcher:
    """Dispatches stream notifications. The channel calls it for one message at a time."""

    def __init__(self) -> None:
        self.credits: dict[int, int] = {}  # by output stream index
        self.closed: set[int] = set()
        self.inboxes: dict[int, _Inbox] = {}  # by subscription
        self.subscriptions = 0
        self.loops: dict[str, int] = {}  # loops inside suspense, counted by stream slice

    def __call__(self, method: str, params: dict[str, Any]) -> None:
        if method == "stream_demand":
            self.credits[params["index"]] = self.credits.get(params["index"], 0) + params["n"]
        elif method == "stream_force_close":
            self.closed.add(params["index"])
        elif params["subscription_id"] in self.inboxes:
            inbox = self.inboxes[params["subscription_id"]]
            if method == "stream_items":
                inbox.items.extend(params["items"])
            else:
                inbox.end = params


def _get_dispatcher(channel: Channel) -> _Dispatcher:
    if channel.on_notification is None:
        channel.on_notification = _Dispatcher()
    return channel.on_notification  # type: ignore[return-value]


def _cursor(dispatcher: _Dispatcher, source: Stream[Any]) -> _checkpoints.Cursor:
    """Returns the cursor of a loop inside suspense. Each loop over a slice has its own."""
    name = f"{source.id}/{source._start},{source._stop},{source._step}"
    number = dispatcher.loops[name] = dispatcher.loops.get(name, -1) + 1
    return _checkpoints.Cursor(f"{name}#{number}" if number else name)


class StreamIterator(Generic[T_co]):
    """Reads a stream. `with iter(stream) as items:` unsubscribes at the end of the block."""

    def __init__(self, source: Stream[T_co]) -> None:
        if not _context.active():
            raise RuntimeError(f"{source!r} belongs to a run, and this process is not part of one")
        self._context = _context.execution()
        dispatcher = _get_dispatcher(self._context.channel)
        self._inboxes = dispatcher.inboxes
        self._subscription_id = dispatcher.subscriptions
        dispatcher.subscriptions += 1
        self._inbox = self._inboxes[self._subscription_id] = _Inbox()
        self._consumed = self._acked = 0
        self._is_async = False  # a thread reads it on behalf of a coroutine
        self._last: int | None = None  # the sequence number of the latest item
        self._suspense_timeout_ms = _context.suspense_timeout_ms.get()
        self._cursor = None if self._suspense_timeout_ms is None else _cursor(dispatcher, source)
        if self._cursor is not None:
            source = Stream(
                source.id,
                source._start + self._cursor.done * source._step,
                source._stop,
                source._step,
            )
        self._source = source
        self._context.link.notify(
            "stream_subscribe",
            {
                "subscription_id": self._subscription_id,
                "stream_id": source.id,
                "from_sequence": 0,
                "prefetch": PREFETCH,
                "stride": source._stride(),
            },
        )

    def __iter__(self) -> StreamIterator[T_co]:
        return self

    def __next__(self) -> T_co:
        if self._subscription_id not in self._inboxes:
            raise StopIteration
        self._consumed += self._last is not None
        if self._cursor is not None:
            self._cursor.finish()
        if self._consumed > self._acked and (
            self._consumed - self._acked >= ACK_EVERY or not self._inbox.items
        ):
            self._context.link.notify(
                "stream_ack",
                {
                    "subscription_id": self._subscription_id,
                    "count": self._consumed,
                    "sequence": self._last,
                },
            )
            self._acked = self._consumed
        inbox = self._inbox
        try:
            if self._cursor is not None and not inbox.items and inbox.end is None:
                self._wait()
            self._context.channel.read_until(lambda: bool(inbox.items) or inbox.end is not None)
        except Disconnected:
            raise _errors.ExecutionAbandoned() from None
        if inbox.items:
            self._last, value = inbox.items.popleft()
            if self._cursor is not None:
                self._cursor.begin()
            return self._context.values.deserialize(value)  # type: ignore[no-any-return]
        self.close()
        assert inbox.end is not None
        if (cleanup := self._context.function.cleanup) is not None and cleanup.hides_stream_end(
            self._source.id, inbox.end
        ):
            raise (
                _context.RequestInterrupted
                if self._is_async
                else cleanup.interrupt(self._source.id)
            )
        if (
            self._context.replay.history is not None
            and (inbox.end.get("reason") or "complete") != "complete"
        ):
            self._context.replay.history.failed(self._source.id)
        raise _end_exception(inbox.end)

    def _wait(self) -> None:
        """Suspends if no item arrives in time. The next attempt starts when one does."""
        source = self._source
        item = source._start if self._last is None else self._last + source._step
        ready = self._context.link.request(
            "select",
            {
                "handles": [{"type": "stream", "id": source.id, "sequence": item}],
                "timeout_ms": self._suspense_timeout_ms,
                "suspend": False,
            },
        )
        if ready is None and not self._context.function.is_interrupted():
            self.close()
            self._context.waits.suspend(None, None, {"stream_id": source.id, "sequence": item})

    def close(self) -> None:
        """Unsubscribes, so that the producer does not wait for this reader."""
        if self._cursor is not None:
            self._cursor.drop()
        if (
            self._inboxes.pop(self._subscription_id, None) is not None
            and self._context.link.is_connected()
        ):
            self._context.link.notify(
                "stream_unsubscribe", {"subscription_id": self._subscription_id}
            )

    def __enter__(self) -> StreamIterator[T_co]:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __del__(self) -> None:
        if hasattr(self, "_source"):
            self.close()


def _end_exception(end: dict[str, Any]) -> BaseException:
    """Returns the exception that ends the iteration."""
    reason, error = end.get("reason") or "complete", end.get("error")
    if reason == "complete":
        return StopIteration()
    if reason == "errored" and error:
        from coflux import _failures

        return _failures.rebuild(
            error.get("type") or "",
            error.get("message") or "",
            error.get("exact"),
            error.get("traceback") or "",
            error.get("where") or "",
        )
    return _errors.stream_closed(reason, error)


async def _async_items(items: Iterator[T_co], name: str) -> AsyncIterator[T_co]:
    """Yields the items without blocking the event loop.

    Each reader has its own thread. The loop's shared pool is small, and could deadlock if all its
    threads were waiting for a reader that cannot get a thread.
    """
    import asyncio
    from concurrent.futures import ThreadPoolExecutor

    from coflux._durable import _event_order

    sentinel: Any = object()
    cursor = cleanup = None
    if isinstance(items, StreamIterator):
        cursor = items._cursor
        cleanup = items._context.function.cleanup
        items._is_async = True
    thread = ThreadPoolExecutor(1, "stream")
    try:
        while True:
            # A cursor skips items on replay.
            with _event_order.waiting() if cursor is None else nullcontext() as wait:
                next_item = asyncio.get_running_loop().run_in_executor(
                    thread, next, items, sentinel
                )
                if wait is not None:
                    wait.set_name(name)
                if wait is not None or cleanup is not None:
                    await asyncio.wait([next_item])
                if (
                    cleanup is not None
                    and type(next_item.exception()) is _context.RequestInterrupted
                ):
                    await cleanup.park(name, wait)
                if wait is not None:
                    await wait.turn()
                item = await next_item
            if item is sentinel:
                return
            if cursor is not None and (history := _context.history()) is not None:
                history.get_iterations().enter(cursor)
            yield item
    finally:
        thread.shutdown(wait=False)
