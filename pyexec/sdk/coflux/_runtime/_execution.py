"""The state of one execution, and its requests to the node."""

from __future__ import annotations

import os
import sys
import time
from _thread import allocate_lock
from itertools import count

from coflux._channel import Channel, RequestFailed
from coflux._runtime import _loader
from coflux._serialization import _codec
from coflux._serialization._engine_paths import EnginePaths

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import Future
    from collections.abc import Callable
    from typing import Any, NoReturn

    from coflux._context import Key
    from coflux._durable._event_order import Wait
    from coflux._durable._history import History


class NeedsOwnStep(BaseException):
    """Ends a call that can only be made by a step of its own, because it suspends itself or has checkpoints."""


class Submission:
    """A submission on its way. Its reply is taken when it is needed, by any thread."""

    def __init__(self, context: Context, number: int) -> None:
        self._context = context
        self._number = number
        self._lock = allocate_lock()
        self._id: str | None = None
        self._refusal: RuntimeError | None = None

    def execution_id(self) -> str:
        """The id of what was submitted; raises when it was refused, each time."""
        with self._lock:
            if self._id is None and self._refusal is None:
                try:
                    self._id = self._context.submitted(self._number)["execution_id"]
                except RuntimeError as exc:
                    self._refusal = exc
            if self._refusal is not None:
                raise type(self._refusal)(str(self._refusal))
            assert self._id is not None
            return self._id

    async def answered(self) -> None:
        """Returns once execution_id() does not block any more, while the event loop goes on: others may submit meanwhile."""
        with self._lock:
            if self._id is not None or self._refusal is not None:
                return
            reply_future = self._context.reply_future(self._number)
        await reply_future


class Context:
    """Everything that an execution asks of the engine."""

    def __init__(self, channel: Channel, execution_id: str, directory: str) -> None:
        self.channel = channel
        self.execution_id = execution_id
        self.directory = directory  # for value files
        self.over = False  # the final message was sent, nothing after it is heard while no stream is being written
        self.writing = 0  # how many streams are
        self.positions = count()  # of the streams that it opens
        self.linger = 0.0  # for how many seconds the process may go on after that
        self.scheduled_at: int | None = None  # for when the run was planned, epoch milliseconds
        self.zone: str | None = None  # the time zone of its schedule, None = UTC
        self.zone_offset: int | None = None  # seconds by which that was ahead of UTC then, by the node's rules
        self.streams: dict[str, Any] = {"buffer": 0}  # how its streams are written, where the code does not say it
        self.checkpoints: dict[str, Any] = {}  # what _checkpoints knows of them, by name
        self.in_batch = False  # the process makes several calls, one after the other (_batch)
        self.memo = False  # equal calls share one result, if they do not say otherwise
        self.has_failed = False  # one of several calls has
        self.failed_items = 0  # of a batch, for people: its result has their errors
        self.maps = 0  # calls of map that may make batches
        self.explain: Callable[[BaseException | None], None] = lambda exc: None  # logs what helps with an error, or with files that were not found
        self.metrics: Any = None  # what _metrics remembers of this execution
        self.durable_run = False  # later attempts find its calls by their keys
        self.paths = EnginePaths()
        self.answers: dict[str, count[int]] = {}  # by input: counts the asks that consumed its answer
        self.history: History | None = None  # of a step of a durable run
        self.no_history = ""  # why such a step has none
        self.is_workflow = False
        self._groups = count()
        self._submissions: dict[int, Submission] = {}  # sent and not yet answered, in order
        self._outcomes: dict[Key, dict[str, Any]] = {}

    def submit(self, params: dict[str, object]) -> Submission:
        """Sends a submission without waiting for the reply; settle reads the replies that were not needed."""
        number = self.start("submit_execution", params)
        submission = Submission(self, number)
        self._submissions[number] = submission
        return submission

    def submitted(self, number: int) -> Any:
        self._submissions.pop(number, None)
        return self.finish(number)

    def settle(self) -> None:
        """Waits for every submission whose reply was not needed. A refused one raises here."""
        while self._submissions:
            for submission in list(self._submissions.values()):
                submission.execution_id()

    def abandon(self) -> None:
        """Has settle forget the submissions until now: the call that made them has failed."""
        self._submissions.clear()

    def known(self, key: Key) -> dict[str, Any] | None:
        """The outcome if it was seen before: the first one stays."""
        return self._outcomes.get(key)

    def forget(self, key: Key) -> None:
        """Drops the outcome of a handle that does not exist any more."""
        self._outcomes.pop(key, None)

    def select(
        self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool = False
    ) -> tuple[int, dict[str, Any]] | None:
        """The first of the handles that is final, by its index, and how it ended; None when the time is over before."""
        first = self.known(keys[0])
        if first is not None and (len(keys) == 1 or not cancel_remaining):
            return 0, first
        found = self.finish(self._start_select(keys, timeout_ms, suspend, cancel_remaining))
        return None if found is None else self._remember(keys, found)

    async def outcome(self, key: Key, timeout_ms: int | None, wait: Wait | None = None) -> dict[str, Any] | None:
        """Returns the outcome of a handle without blocking the event loop. wait orders it among other events."""
        if wait is not None:
            if timeout_ms is not None:  # the loop may be waiting for other things too, so it suspends as a whole
                self.require_own_step()
                wait.suspend_at, timeout_ms = time.monotonic() + timeout_ms / 1000, None
            wait.key = key
            wait.is_for(key[1])
        number = None if self.known(key) else self._start_select([key], timeout_ms, True, False)
        if number is not None:
            await self.reply_future(number)
        if wait is not None:
            await wait.turn()
        if number is None:
            return self.known(key)
        found = self.finish(number)
        return None if found is None else self._remember([key], found)[1]

    def reply_future(self, number: int) -> Future[None]:
        """Is done, in the running event loop, once finish(number) does not block any more."""
        import asyncio

        loop = asyncio.get_running_loop()
        reply = loop.create_future()

        def wake() -> None:
            if not reply.done():
                reply.set_result(None)

        def notify_loop() -> None:
            try:
                loop.call_soon_threadsafe(wake)
            except RuntimeError:
                pass  # the loop was closed, so nothing waits for the reply any more

        self.channel.on_reply(number, notify_loop)
        return reply

    def _start_select(self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool) -> int:
        if suspend and timeout_ms is not None:
            self.require_own_step()
        params: dict[str, object] = {"handles": _handles(keys), "suspend": suspend}
        if timeout_ms is not None:
            params["timeout_ms"] = timeout_ms
        if cancel_remaining:
            params["cancel_remaining"] = True
        return self.start("select", params)

    def suspend_until(self, keys: list[Key]) -> None:
        """Gives up the process until one of the handles is final. Returns if one already is."""
        if self.finish(self._start_select(keys, 0, True, False)) is None:
            self.channel.drain()  # the other waits may have been answered meanwhile, and must not go on
            os._exit(0)

    def _remember(self, keys: list[Key], found: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        winner: int = found["winner"]
        return winner, self._outcomes.setdefault(keys[winner], found)

    def cancel(self, keys: list[Key]) -> None:
        if keys:
            self.ask("cancel", {"handles": _handles(keys)})

    def require_own_step(self) -> None:
        """Begins what only a call with a step of its own can do. If the process makes several calls, this one is made again, by such a step."""
        if self.in_batch:
            raise NeedsOwnStep

    def suspend(self, execute_after: int | None, delay: int | None, stream_wait: dict[str, object] | None = None, replays: bool = False) -> NoReturn:
        """execute_after: epoch milliseconds; delay: what that was made of, if it was, which no clock can bend; stream_wait: an item of a stream.

        replays: the next attempt replays what this one has observed.
        """
        self.require_own_step()
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        params: dict[str, object] = {} if execute_after is None else {"execute_after": execute_after}
        if delay is not None:
            params["delay"] = delay
        if stream_wait is not None:
            params["stream_wait"] = stream_wait
        if replays:
            params["replays"] = True
        self.ask("suspend", params)
        self.channel.drain()
        os._exit(0)

    def open_group(self, name: str | None) -> int:
        number = next(self._groups)
        self.notify("register_group", {"group_id": number, "name": name})
        return number

    def log(self, level: int, template: str | None, values: dict[str, object]) -> None:
        self.send_logs([self.message(level, template, values)])

    def message(self, level: int, template: str | None, values: dict[str, object]) -> dict[str, Any]:
        params: dict[str, Any] = {"level": level}
        if template is not None:
            params["template"] = template
        if values:
            params["values"] = {key: self._shown(value) for key, value in values.items()}
        return params

    def send_logs(self, messages: list[dict[str, Any]]) -> None:
        """Sends log messages."""
        if self.is_connected():
            for params in messages:
                self.notify("log", params)
        elif messages:
            from coflux._runtime import _output

            _output.mark(messages)

    def is_connected(self) -> bool:
        """Whether the engine hears this process on its channel: not after its last word, and not if user code has forked it."""
        return (not self.over or self.writing > 0) and self.channel.pid == os.getpid()

    def _shown(self, value: object) -> dict[str, object]:
        try:
            return self.serialize(value, shown=True)
        except Exception:  # a log line must not end what it tells about
            return self.serialize(repr(value))

    def serialize(self, value: object, source: str = "", keyed: bool = False, shown: bool = False, canonical: bool = False) -> dict[str, object]:
        return _codec.serialize(value, self.directory, source=source, keyed=keyed, shown=shown, canonical=canonical, paths=self.paths)

    def deserialize(self, value: dict[str, Any] | None) -> Any:
        return _codec.deserialize(value)

    def describe_error(self, exc: BaseException) -> dict[str, object]:
        from coflux._runtime import _traceback

        return _traceback.describe(exc, None)

    def resend_checkpoints(self, names: set[str]) -> None:
        from coflux import _checkpoints

        _checkpoints.resend(names)

    def import_seconds(self) -> float:
        """Returns how long this process took to import the module; 0 if the fork server did it."""
        return _loader.seconds()

    def end(self, method: str, params: dict[str, object], linger: float) -> None:
        """Sends the final message."""
        if self.history is not None and not self.over:
            self.history.end(method == "execution_error")
        self.over, self.linger = True, linger
        if self.failed_items:
            params["failed_items"] = self.failed_items
        self.notify(method, {**params, "linger_ms": int(linger * 1000)})

    def notify(self, method: str, params: dict[str, object]) -> None:
        if self.history is not None and method == "stream_append":
            self.history.flush()
        self.channel.notify(method, {"execution_id": self.execution_id, **params})

    def ask(self, method: str, params: dict[str, object]) -> Any:
        return self.finish(self.start(method, params))

    def start(self, method: str, params: dict[str, object]) -> int:
        """Sends a request; finish gives its reply, or raises the refusal."""
        return (self.history or self.channel).request(method, {"execution_id": self.execution_id, **params})

    def finish(self, number: int) -> Any:
        try:
            return self.channel.wait(number)
        except RequestFailed as exc:
            # A NotImplementedError is a RuntimeError, so both ways to catch a refusal work.
            kind = NotImplementedError if "not supported yet" in str(exc) else RuntimeError
            raise kind(str(exc)) from None


def _handles(keys: list[Key]) -> list[dict[str, str]]:
    return [{"type": kind, "id": name} for kind, name in keys]
