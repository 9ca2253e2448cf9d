"""The state of one execution, and its requests to the node."""

from __future__ import annotations

import os
import sys
import time
from _thread import _count, allocate_lock, get_ident, start_new_thread
from itertools import count

from coflux._base._context import RequestInterrupted, inline_step, refuse_inline
from coflux._base._wire import LARGE_BYTES, safe_repr
from coflux._calls import _identity
from coflux._channel import Channel, RequestFailed
from coflux._runtime._importing import _loader
from coflux._runtime._stopping import _sigterm
from coflux._serialization._engine_paths import EnginePaths
from coflux._values import _codec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import Future
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from typing import Any, NoReturn, Protocol

    from coflux._base._context import Key
    from coflux._base._job import Job
    from coflux._base._messages import Error, Handle, Log, Outcome, Select, Suspend, Value
    from coflux._calls._unawaited import Calls as AsyncCalls
    from coflux._connect._run_pool import Calls
    from coflux._durable._event_order import Wait
    from coflux._durable._history import History
    from coflux._durable._release import Releaser
    from coflux._handles import Execution
    from coflux._once import Claim
    from coflux._runtime._cache._recording import Recording
    from coflux._runtime._executing._inline import Attempt
    from coflux._runtime._filesystem._project_copy import ProjectCopy
    from coflux._runtime._isolation._check import Check
    from coflux._runtime._monitoring._spans import AttemptSpan
    from coflux._runtime._stopping._workflow import Cleanup
    from coflux._serialization._blobs import BlobFile, BlobFiles, Chunks
    from coflux._target import Target
    from coflux._values._reader import Graphs

    class Clock(Protocol):
        """The time module, or the clock of a test."""

        def time(self) -> float: ...
        def time_ns(self) -> int: ...
        def monotonic(self) -> float: ...


DEPLOYED = os.environ.get("COFLUX_DEPLOYED")  # the directory of deployed code
OTEL_SDK = "opentelemetry.sdk.trace"
_MAX_WAIVED = 500  # IDs in one message

# A wire value with only these fields, and JSON of these types, needs no decoding.
_SHORT_FIELDS = frozenset(("type", "format", "value", "references"))
_SCALARS = frozenset((str, int, float, bool, type(None)))

# The requests that an inline step cannot make, because a replay skips its function.
_NOT_INLINE = {
    "submit_execution": "call a task or workflow",
    "select": "wait for a handle",
    "cancel": "cancel a handle",
    "submit_input": "ask a question",
    "await_event": "wait for an event",
    "send_event": "send an event",
    "state": "use a State",
    "suspend": "suspend",
    "stream_register": "write a stream",
    "undo_once": "undo a once= key",
}


class NeedsOwnStep(BaseException):
    """Aborts a batched call that suspends or uses checkpoints, and so needs its own step."""


class Submission:
    """A submission in flight. Any thread may fetch its reply when it is needed."""

    def __init__(self, context: Context, number: int) -> None:
        self._context = context
        self._number = number
        self._lock = allocate_lock()
        self._id: str | None = None
        self._refusal: RuntimeError | None = None

    def execution_id(self) -> str:
        """Returns the new execution's id. If the submission was rejected, every call raises."""
        with self._lock:
            if self._id is None and self._refusal is None:
                try:
                    self._id = self._context.finish_submission(self._number)["execution_id"]
                except RuntimeError as exc:
                    self._refusal = exc
            if self._refusal is not None:
                raise type(self._refusal)(str(self._refusal))
            assert self._id is not None
            return self._id

    async def wait_for_reply(self, wait: Wait | None = None) -> None:
        """Waits, without blocking the event loop, until execution_id() would not block."""
        with self._lock:
            if self._id is not None or self._refusal is not None:
                return
            reply_future = self._context.reply_future(self._number)
        history = self._context.history
        if history is None or history.blocking is None:
            await reply_future
        else:
            with history.blocking.awaiting(self._number):
                await reply_future


class Context:
    """The state of an execution, and all its requests to the engine."""

    # _testing/_worker.py and _shared_call.py override these, and the methods from exit() to serve().
    clock: Clock = time
    owns_process = True  # no other execution runs in the process at the same time
    owns_directory = True  # it may change the working directory
    project_copy: ProjectCopy | None = None  # in the working directory
    max_replayed_calls = 100_000  # the max of attempts * calls for a wait to suspend
    delays_deadlines = True  # a deadline is not sent until its wait has lasted a second

    # Submits a call in place of submit(), if the execution's code was sent (_sent.py).
    send: Callable[[Target[..., Any], dict[str, object]], Execution[Any]] | None = None
    # Replaces submit() for a direct call of a task with inline=True, if that can run in this process.
    submit_inline: Callable[[Context, Target[..., Any], dict[str, Any]], Submission] | None = None
    # Replaces serialize_call() for the arguments of stubs, if the execution's code was sent.
    serialize_for_stub: Callable[..., list[Value]] | None = None

    # These are class attributes because each attribute that __init__ sets slows every execution.
    # The final message was sent. Later ones are ignored unless a stream is open.
    finished = False
    open_stream_count = 0  # the number of streams being written
    has_opened_stream = False
    linger = 0.0  # seconds that the process may run after the final message
    streams: dict[str, Any] = {"buffer": 0}  # the default stream settings; replaced, never modified
    in_batch = False
    item: int | None = None  # the index of the current batch item within its map
    item_arguments: Sequence[Any] = ()  # its arguments, which the function cannot modify
    item_key = ""  # its idempotency key, once it was needed
    call: Any = None  # managed by _current
    once = False  # it is a task that has claimed a key
    claim: Claim | None = None  # set if the function has once=, and may run
    has_had_effect = False  # a function with once= has returned
    reports_key_use = False  # the next read of the idempotency key is reported
    has_failed = False  # it prevents reuse, for example after a failed call in a batch
    failed_items = 0  # for display; the batch's result has the errors
    map_counts: dict[tuple[object, ...], int] | None = None  # managed by _identity
    map_slots: set[int] | None = None  # managed by _batch_sizes
    maps = 0  # the number of maps that may use batches
    # Logs hints for an error or for missing files.
    explain: Callable[[BaseException | None], None] = staticmethod(lambda exc: None)
    metrics: Any = None  # managed by _metrics
    progress_loops: Any = None  # managed by _progress
    history: History | None = None  # set for a step of a durable run
    no_history_reason = ""  # why a durable step has no history
    cleanup: Cleanup | None = None  # set for a workflow with the cleanup option
    releaser: Releaser | None = None  # set for a durable workflow, unless it keeps its process
    futures: Calls | None = None  # set once the function has used an Executor
    span: AttemptSpan | None = None  # set if the project has set up OpenTelemetry
    isolation: Check | None = None  # set if the node has chosen it for that check
    inputs: Recording | None = None  # set if the call or one of its callers is cached
    inline_steps: set[Attempt] | None = None  # those that are running, if it has submit_inline
    sole_inline_step: Attempt | None = None  # one of them, if every new thread belongs to it
    inline_permit: tuple[int, float, object] = 0, 0.0, None  # managed by _inline
    is_workflow = False
    has_exited = is_terminated = False  # see protocol.Result
    workflow: Target[..., Any] | None = None  # the target, if it is a workflow
    next_arguments: list[Value] | None = None  # set by continue_as_new()
    written_state = ""  # the name of a state that this attempt has set
    has_returned = False  # the function has returned, and its waits need no values
    losers: set[str] | None = None  # the calls that have lost a select, and not won a later one
    awaited_errors: dict[Any, tuple[Any, BaseException]] | None = None  # by asyncio task
    abandoned_task = ""  # the name of a coroutine with calls that the end of its loop has cancelled
    async_calls: AsyncCalls | None = None  # set once the function has called an async target
    files: BlobFiles | None = None
    tested_handles: dict[str, Any] | None = None  # managed by _handles
    timed_out_waits: dict[int, Any] | None = None  # managed by _timed_out
    _warnings: tuple[str, ...] = ()
    _blocking_request = (
        0  # the latest call that has told the node that the process only waits for it
    )

    def __init__(self, channel: Channel, job: Job) -> None:
        self.channel, self.job, self.execution_id = channel, job, job.execution_id
        self.directory = job.values_dir  # for value files
        if job.streams:  # the call's override
            self.streams = job.streams
        self.main_thread = get_ident()  # the thread that calls the function
        self.positions = count()  # generates the index of each new stream
        self.checkpoints: dict[str, Any] = job.checkpoints or {}  # managed by _checkpoints, by name
        self.checkpoints_read: set[str] = set()
        self.paths = EnginePaths(job.working_dir, job.temp_dir, DEPLOYED)
        self._groups = count()
        self._submissions: dict[int, Submission] = {}  # awaiting a reply, in send order
        self._outcomes: dict[Key, Outcome] = {}

    @property
    def memo(self) -> bool:
        """The run's default for memoization."""
        return self.job.memo

    @property
    def durable_run(self) -> bool:
        """Whether later attempts match this attempt's calls by key."""
        return self.job.history is not None

    def exit(self) -> NoReturn:
        """Ends the process immediately."""
        try:
            if self.span is not None:
                self.span.export_before_exit()
        finally:
            os._exit(0)

    def throw(self, exc: BaseException) -> None:
        """Raises in the function, from a signal handler that may run in another greenlet."""
        from coflux._runtime._stopping import _greenlets

        _greenlets.throw(exc)

    def start_thread(self, function: Callable[..., object], *args: object) -> None:
        """Starts a daemon thread on behalf of the execution."""
        start_new_thread(function, args)

    def thread_count(self) -> int:
        """Returns the number of threads besides the main one."""
        return _count()

    def is_only_thread(self) -> bool:
        """Reports whether the calling thread is the only one that is not a daemon."""
        threading = sys.modules.get("threading")
        return threading is None or [
            thread for thread in threading.enumerate() if not thread.daemon
        ] == [threading.current_thread()]

    def download_directory(self) -> str | None:
        """Returns the directory for received files. None means TMPDIR."""
        if self.workflow is not None and self.workflow.process_group:  # nothing cleans its TMPDIR
            return self.job.temp_dir or None
        return None

    def is_interrupted(self) -> bool:
        """Reports whether the workflow has to clean up. It then keeps its process."""
        return self.cleanup is not None and self.cleanup.interruption is not None

    def serve(self, target: Target[..., Any]) -> None:
        """Prepares a target to be called. A node has already discovered its targets."""

    def map_items(
        self, target: Target[..., Any], items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]:
        """Returns the iterator from which a map takes its items. A test may observe them."""
        return items

    def start_span(self, target: Target[..., Any]) -> None:
        """Starts the attempt's span, unless it has one or the project does not use OpenTelemetry."""
        if OTEL_SDK in sys.modules and self.span is None and not self.job.look:
            from coflux._runtime._monitoring import _spans

            _spans.start(self, target)

    def submit(self, params: dict[str, object]) -> Submission:
        """Sends a submission without waiting. settle() collects any unread replies."""
        number = self.start_submission(params)
        submission = self._submissions[number] = Submission(self, number)
        return submission

    def inline_function(self, target: Target[..., Any]) -> Callable[..., Any]:
        """Returns the function of an inline call. A test may replace it."""
        return target.fn

    def start_submission(self, params: dict[str, object]) -> int:
        if self.in_batch:
            params["scope"] = _identity.call_key(self)
        elif self.checkpoints_read and self.history is None:
            params["checkpoints"] = self.checkpoint_position()
        if self.cleanup is not None:
            params["cleanup"] = self.cleanup.is_cleanup_call()
        if self.span is not None:
            params["trace"] = self.span.parent_of_call()
        number = self.start("submit_execution", params)
        if "blocks" in params:
            self._blocking_request = number
        return number

    def finish_submission(self, number: int) -> Any:
        self._submissions.pop(number, None)
        if (
            self.history is None
            or self.history.blocking is None
            or number == self._blocking_request
        ):
            reply = self.finish(number)
        else:
            with self.history.blocking.waiting(number):
                reply = self.finish(number)
        # The history has to see the select for the call that the previous attempt has awaited, and
        # any select after a loop over a checkpoint.
        has_loop = self.history is not None and self.history.iterations is not None
        if "outcome" in reply and reply["execution_id"] != self.job.awaited and not has_loop:
            self.cache_outcome([("execution", reply["execution_id"])], reply["outcome"])
        return reply

    def settle(self) -> None:
        """Waits for all unread submission replies. Raises if a call was rejected or never awaited."""
        if self.async_calls is not None and not self.open_stream_count:
            if self.job.old_run or self.is_interrupted():
                self.async_calls.close()
            self.async_calls.check()
        if self.futures is not None:
            self.futures.settle()
        while self._submissions:
            for submission in list(self._submissions.values()):
                submission.execution_id()
        if self.awaited_errors and not self.written_state:
            self.awaited_errors = None  # asyncio logs an unretrieved error once its task is freed
        if self.losers:
            self.waive(sorted(self.losers))
            self.losers = None

    def waive(self, names: list[str]) -> None:
        """Reports calls whose failures do not keep their run from committing a state."""
        if self.is_connected():
            for start in range(0, len(names), _MAX_WAIVED):
                self.notify("checkpoint_update", {"waived": names[start : start + _MAX_WAIVED]})

    def note_stored_error(self, handle: Any, error: BaseException) -> None:
        """Tells a test of an error that a future has stored. It is unread until waive() names it."""

    def note_select(self, keys: list[Key], winner: int) -> None:
        """Records the losers of a select."""
        losers = self.losers = self.losers or set()
        losers.update(name for kind, name in keys if kind == "execution")
        losers.discard(keys[winner][1])

    def abandon(self) -> None:
        """Discards the pending submissions, because the call that made them has failed."""
        if self.futures is not None:
            self.futures.abandon()
        if self.async_calls is not None:
            self.async_calls.close()
        self.awaited_errors = None
        self._submissions.clear()

    def cached_outcome(self, key: Key) -> Outcome | None:
        """Returns the cached outcome of a handle. The first outcome is final."""
        return self._outcomes.get(key)

    def evict_outcome(self, key: Key) -> None:
        """Drops the outcome of a handle that no longer exists."""
        self._outcomes.pop(key, None)

    def select(
        self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool = False
    ) -> tuple[int, Outcome] | None:
        """Returns the index and outcome of the first handle that finishes, or None on timeout."""
        if self.cleanup is not None:
            return self.cleanup.select(keys, timeout_ms, suspend, cancel_remaining)
        return self.plain_select(keys, timeout_ms, suspend, cancel_remaining)

    def plain_select(
        self,
        keys: list[Key],
        timeout_ms: int | None,
        suspend: bool,
        cancel_remaining: bool = False,
        interruptible: bool = False,
    ) -> tuple[int, Outcome] | None:
        """Like select(), but starts no clean-up. If interruptible, it may raise RequestInterrupted."""
        first = self.cached_outcome(keys[0])
        if first is not None and (len(keys) == 1 or not cancel_remaining):
            return 0, first
        if self.releaser is not None:
            reply = self.releaser.select(keys, timeout_ms, suspend, cancel_remaining, interruptible)
        else:
            reply = self.finish(
                self.start_select(keys, timeout_ms, suspend, cancel_remaining, interruptible)
            )
        if reply is None and suspend:
            self._end_suspended()
        return None if reply is None else self.cache_outcome(keys, reply)

    async def outcome(
        self, key: Key, timeout_ms: int | None, wait: Wait | None = None
    ) -> Outcome | None:
        """Awaits the outcome of a handle. wait orders it among the loop's other events."""
        if wait is not None:
            if timeout_ms is not None:
                # The loop may have other waits too, so suspension is decided for the whole loop.
                self.require_own_step()
                wait.suspend_at, timeout_ms = self.clock.monotonic() + timeout_ms / 1000, None
            wait.key = key
            wait.set_name(key[1])
        if self.cleanup is not None:
            if not self.cleanup.is_cleaning_up() and not await self.cleanup.fetch(
                key, timeout_ms, wait
            ):
                if self.owns_process:
                    self._end_suspended()
                return None
            timeout_ms = None  # the outcome is cached, or the workflow is cleaning up
        number = (
            None if self.cached_outcome(key) else self.start_select([key], timeout_ms, True, False)
        )
        if number is not None:
            await self.reply_future(number)
        if wait is not None:
            if wait.arrived_at is None:
                reply = self.cached_outcome(key) if number is None else self.channel.peek(number)
                wait.arrived_at = (reply or {}).get("at", 0)
            await wait.turn()
        if number is None:
            return self.cached_outcome(key)
        reply = self.finish(number)
        if reply is None and self.owns_process:
            self._end_suspended()
        return None if reply is None else self.cache_outcome([key], reply)[1]

    def reply_future(self, number: int) -> Future[None]:
        """Returns an asyncio future that completes once finish(number) would not block."""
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
                pass  # the loop is closed, so nothing is waiting

        self.channel.on_reply(number, notify_loop)
        return reply

    def start_select(
        self,
        keys: list[Key],
        timeout_ms: int | None,
        suspend: bool,
        cancel_remaining: bool,
        interruptible: bool = False,
        repeats: bool = False,
    ) -> int:
        if suspend and timeout_ms is not None:
            self.require_own_step()
        params: Select = {"handles": _handles(keys), "suspend": suspend}
        if timeout_ms is not None:
            params["timeout_ms"] = timeout_ms
        if cancel_remaining:
            params["cancel_remaining"] = True
        if interruptible:
            params["interruptible"] = True
        if repeats:
            params["repeats"] = True
        if self.has_returned and get_ident() == self.main_thread:
            params["omit_value"] = True
        return self.start("select", params)

    def suspend_until(self, keys: list[Key]) -> None:
        """Suspends until one of the handles has finished. Returns if one already has."""
        if self.finish(self.start_select(keys, 0, True, False)) is None:
            self._end_suspended()

    def _end_suspended(self) -> NoReturn:
        """Waits to be killed, because a suspension has ended a wait without an outcome."""
        self.channel.drain()  # other waits may have received replies, but must not resume
        self.exit()

    def cache_outcome(self, keys: list[Key], reply: Outcome) -> tuple[int, Outcome]:
        winner: int = reply["winner"]
        return winner, self._outcomes.setdefault(keys[winner], reply)

    def cancel(self, keys: list[Key]) -> None:
        if keys:
            self.request("cancel", {"handles": _handles(keys)})

    def require_own_step(self) -> None:
        """Raises NeedsOwnStep in a batch, so that the call is repeated in its own step."""
        if self.in_batch:
            raise NeedsOwnStep

    def suspend(
        self,
        execute_after: int | None,
        delay: int | None,
        stream_wait: dict[str, object] | None = None,
        replays: bool = False,
        release: dict[str, object] | None = None,
    ) -> NoReturn:
        """Suspends the execution and exits the process.

        execute_after: when to resume, in epoch milliseconds.
        delay: the resume time expressed as a duration, which is immune to clock skew.
        stream_wait: a stream item to wait for.
        replays: whether the next attempt replays the events that this attempt observed.
        release: a protocol.Release.
        """
        self.require_own_step()
        if self.cleanup is not None and not replays and stream_wait is None:
            self.cleanup.before_restart()
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        params: Suspend = {} if execute_after is None else {"execute_after": execute_after}
        if delay is not None:
            params["delay"] = delay
        if stream_wait is not None:
            params["stream_wait"] = stream_wait
        if replays:
            params["replays"] = True
        if release is not None:
            params["release"] = release
        self.request("suspend", params)
        self.channel.drain()
        self.exit()

    def open_group(self, name: str | None) -> int:
        number = next(self._groups)
        self.notify("register_group", {"group_id": number, "name": name})
        return number

    def log(self, level: int, template: str | None, values: dict[str, object]) -> None:
        self.send_logs([self.message(level, template, values)])

    def message(self, level: int, template: str | None, values: dict[str, object]) -> Log:
        params: Log = {"level": level}
        if template is not None:
            params["template"] = template
        if self.inline_steps and (step := inline_step.get() or self.sole_inline_step):
            params["call"] = step.number
        if values:
            params["values"] = {
                key: self._serialize_for_display(value) for key, value in values.items()
            }
        return params

    def send_logs(self, messages: list[Log]) -> None:
        """Sends log messages."""
        if self.is_connected():
            for params in messages:
                self.notify("log", params)
        elif messages:
            from coflux._runtime._monitoring import _output

            _output.mark(messages)

    def is_connected(self) -> bool:
        """Reports whether the channel is usable. It is not after end(), or in a forked child."""
        return (not self.finished or self.open_stream_count > 0) and self.channel.pid == os.getpid()

    def _serialize_for_display(self, value: object) -> Value:
        try:
            return self.serialize(value, display_only=True)
        except Exception:  # logging must not fail the execution
            return self.serialize(safe_repr(value))

    def serialize(
        self,
        value: object,
        source: str = "",
        keyed: bool = False,
        display_only: bool = False,
        canonical: bool = False,
    ) -> Value:
        if not canonical and (short := _codec.serialize_short(value)):
            return short
        return _codec.serialize_all(
            (value,),
            self.directory,
            source=source,
            keyed=keyed,
            display_only=display_only,
            canonical=canonical,
            paths=self.paths,
            storage=None if display_only else self,
        )[0]

    def serialize_call(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[Value]:
        if not canonical and all(short := [*map(_codec.serialize_short, arguments)]):
            return short  # type: ignore[return-value]
        return _codec.serialize_all(
            arguments,
            self.directory,
            source=source,
            keyed=True,
            canonical=canonical,
            paths=self.paths,
            storage=self,
            is_call=True,
        )

    def deserialize(self, value: Value | None, graphs: Graphs | None = None) -> Any:
        if value and _SHORT_FIELDS.issuperset(value) and not value.get("references"):
            if (
                type(scalar := value.get("value", ())) in _SCALARS
                and value.get("format", "json") == "json"
            ):
                return scalar
        for reference in value and value.get("references") or ():
            if len(reference) > 3 and reference[0] == "fragment" and reference[3] >= LARGE_BYTES:
                self._blob_files().add_received(reference[2], reference[3])
        if value and "secret" in value:
            self.job.has_secrets = True
        decoded = _codec.deserialize(value, graphs)
        if value is None or "result_of" not in value:
            return decoded
        from coflux._runtime._executing import _provided

        return _provided.convert(decoded, value["result_of"])

    def allows_layouts(self) -> bool:
        return self.job.layouts

    def allows_splitting(self) -> bool:
        return self.job.layouts and not self.job.has_secrets

    def store_blob(self, chunks: Chunks) -> BlobFile:
        return self._blob_files().store(chunks)

    def _blob_files(self) -> BlobFiles:
        from coflux._serialization import _blobs

        with _blobs.creation_lock:
            self.files = self.files or _blobs.BlobFiles(self.directory)
        return self.files

    def warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings += (text,)
            self.log(4, text, {})

    def warn_about_isolation(self, text: str) -> None:
        """Logs a warning, unless the node already has for this run."""
        if self.is_connected():
            self.notify("isolation_warning", {"text": text})

    def describe_error(self, exc: BaseException) -> Error:
        from coflux._runtime._reporting import _traceback

        return _traceback.describe(exc, None)

    def resend_checkpoints(self, names: set[str]) -> None:
        from coflux import _checkpoints

        _checkpoints.resend(names)

    def note_key_use(self) -> None:
        """Records that the function has read its idempotency key, if a later attempt may need that."""
        if self.reports_key_use and self.is_connected():
            self.reports_key_use = False
            self.notify("checkpoint_update", {"key_read": True})
            if self.once:  # only then may it run again after a crash
                self.request("flush", {})

    def checkpoint_position(self) -> str:
        from coflux import _checkpoints

        return _checkpoints.position(lambda value: _identity.hash_values(self, [value], True), True)

    def import_seconds(self) -> float:
        """Returns how long this process took to import the module; 0 if the fork server did it."""
        return _loader.seconds()

    def end(self, method: str, params: dict[str, object], linger: float) -> None:
        """Sends the final message."""
        if self.history is not None and not self.finished:
            self.history.end(method == "execution_error")
        self.finished, self.linger = True, linger
        if self.failed_items:
            params["failed_items"] = self.failed_items
        if self.has_exited or self.is_terminated:
            params.update(exited=self.has_exited, terminated=self.is_terminated)
        self.notify(method, {**params, "linger_ms": int(linger * 1000)})
        if self.span is not None:
            self.span.end(method, params)

    def notify(self, method: str, params: Mapping[str, object]) -> None:
        if self.history is not None and method == "stream_append":
            self.history.flush()
        self.channel.notify(method, {"execution_id": self.execution_id, **params})

    def request(self, method: str, params: Mapping[str, object]) -> Any:
        return self.finish(self.start(method, params))

    def start(self, method: str, params: Mapping[str, object]) -> int:
        """Sends a request. finish() returns its reply or raises its error."""
        if self.inline_steps is not None and method in _NOT_INLINE:
            refuse_inline(_NOT_INLINE[method])
        if self.is_workflow and method in _sigterm.EFFECTS:
            self.exit_if_interrupted()
        return (self.history or self.channel).request(
            method, {"execution_id": self.execution_id, **params}
        )

    def exit_if_interrupted(self) -> None:
        """Ends the process if it is handling an exception that follows the job's SIGTERM."""
        if (exc := sys.exc_info()[1]) is not None and _sigterm.has_arrived(self, exc):
            self.exit()

    def finish(self, number: int) -> Any:
        try:
            return self.channel.wait(number)
        except RequestFailed as exc:
            if self.cleanup is not None and exc.code == "interrupted":
                raise RequestInterrupted from None
            if exc.code == "suspended":
                self._end_suspended()
            raise RuntimeError(str(exc)) from None


def _handles(keys: list[Key]) -> list[Handle]:
    return [{"type": kind, "id": name} for kind, name in keys]
