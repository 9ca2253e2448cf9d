"""The parts of an execution that need no higher layer. DESIGN.md lists all parts.

Their defaults are class attributes, because each attribute that __init__ sets slows every execution.
Attributes without a default are set when the execution is assigned its job.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import os
import sys
from _thread import get_ident
from itertools import count

from coflux._channel import RequestFailed
from coflux._execution._context import RequestInterrupted, refuse_inline

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import Future
    from collections.abc import Callable, Mapping, Sequence
    from typing import Any, NoReturn

    from coflux._base._interfaces import TargetLike
    from coflux._base._job import Job
    from coflux._base._messages import Handle, Key, Outcome, Select, Suspend, Value
    from coflux._channel import Channel
    from coflux._durable._event_order import Wait
    from coflux._durable._history import History
    from coflux._durable._release import Releaser
    from coflux._execution._cleanup import Cleanup
    from coflux._execution._interfaces import (
        AsyncCalls,
        Claim,
        Futures,
        InlineStep,
        Process,
        Span,
        Submission,
    )

_MAX_WAIVED = 500  # IDs in one message

# The requests with which a workflow may compensate.
_COMPENSATIONS = frozenset(
    ("submit_execution", "submit_input", "send_event", "start_run", "cancel", "revoke_tasks")
)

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


# The parts that only hold state.


class Function:
    """Whether the function is a workflow, and what it has done that decides how it ends."""

    is_workflow = False
    workflow: TargetLike | None = None  # the target, if it is a workflow
    cleanup: Cleanup | None = None  # set for a workflow with the cleanup option
    next_arguments: list[Value] | None = None  # set by continue_as_new()
    written_state = ""  # the name of a state that this attempt has set
    has_returned = False  # the function has returned, and its waits need no values

    def is_interrupted(self) -> bool:
        """Reports whether the workflow has to clean up. It then keeps its process."""
        return self.cleanup is not None and self.cleanup.interruption is not None


class Replay:
    """The history of a step in a durable run, and the limits of its replays."""

    durable_run = False  # later attempts match this attempt's calls by key
    history: History | None = None  # set for a step of a durable run
    no_history_reason = ""  # why a durable step has no history
    releaser: Releaser | None = None  # set for a durable workflow, unless it keeps its process
    max_replayed_calls = 100_000  # the max of attempts * calls for a wait to suspend
    delays_deadlines = True  # a deadline is not sent until its wait has lasted a second


class Inline:
    """The calls of tasks with inline=True that run in this execution's process."""

    # Replaces Calls.submit() for a direct call of such a task, if that can run in this process.
    submit: Callable[[Any, dict[str, Any]], Submission] | None = None
    steps: set[InlineStep] | None = None  # those that are running, if submit is set
    sole_step: InlineStep | None = None  # one of them, if every new thread belongs to it
    permit: tuple[int, float, object] = 0, 0.0, None  # managed by _inline


class Batch:
    """The current item, if the execution runs a batch of a map."""

    is_running = False
    item: int | None = None  # the index of the current batch item within its map
    item_arguments: Sequence[Any] = ()  # its arguments, which the function cannot modify
    item_key = ""  # its idempotency key, once it was needed

    def require_own_step(self) -> None:
        """Raises NeedsOwnStep in a batch, so that the call is repeated in its own step."""
        if self.is_running:
            raise NeedsOwnStep


class Maps:
    """The parallel maps that the function has started."""

    count = 0  # the number of maps that may use batches
    counts: dict[tuple[object, ...], int] | None = None  # managed by _identity
    slots: set[int] | None = None  # managed by _batch_sizes


class Streams:
    """The streams that the function writes."""

    open_count = 0  # the number of streams being written
    has_opened = False
    settings: dict[str, Any] = {"buffer": 0}  # the defaults; replaced, never modified

    def __init__(self) -> None:
        self.positions = count()  # generates the index of each new stream


class Telemetry:
    """The execution's span, metrics and hints."""

    span: Span | None = None  # set if the project has set up OpenTelemetry
    metrics: Any = None  # managed by _metrics
    progress_loops: Any = None  # managed by _progress
    # Logs hints for an error or for missing files.
    explain: Callable[[BaseException | None], None] = staticmethod(lambda exc: None)


# The parts that talk to the node.


class Link:
    """Sends the requests and notifications of one execution over its process's channel."""

    channel: Channel
    execution_id: str
    # The final message was sent. Later ones are ignored unless a stream is open.
    finished = False

    def __init__(
        self,
        process: Process,
        function: Function,
        replay: Replay,
        inline: Inline,
        streams: Streams,
    ) -> None:
        self._process = process
        self._function = function
        self._replay = replay
        self._inline = inline
        self._streams = streams

    def is_connected(self) -> bool:
        """Reports whether the channel is usable. It is not after end(), or in a forked child."""
        return (
            not self.finished or self._streams.open_count > 0
        ) and self.channel.pid == os.getpid()

    def notify(self, method: str, params: Mapping[str, object]) -> None:
        if self._replay.history is not None and method == "stream_append":
            self._replay.history.flush()
        self.channel.notify(method, {"execution_id": self.execution_id, **params})

    def request(self, method: str, params: Mapping[str, object]) -> Any:
        return self.finish(self.start(method, params))

    def start(self, method: str, params: Mapping[str, object]) -> int:
        """Sends a request. finish() returns its reply or raises its error."""
        if self._inline.steps is not None and method in _NOT_INLINE:
            refuse_inline(_NOT_INLINE[method])
        if self._function.is_workflow and method in _COMPENSATIONS:
            self.exit_if_interrupted()
        return (self._replay.history or self.channel).request(
            method, {"execution_id": self.execution_id, **params}
        )

    def exit_if_interrupted(self) -> None:
        """Ends the process if it is handling an exception that follows the job's SIGTERM."""
        if (exc := sys.exc_info()[1]) is not None and self.follows_sigterm(exc):
            self._process.exit()

    def may_follow_sigterm(self, exc: BaseException | None) -> bool:
        """Reports whether the process may have survived SIGTERM. exc is None after a return."""
        # A library that exits may have removed its handler by now.
        may_handle = isinstance(exc, SystemExit) or _signal.getsignal(_signal.SIGTERM)
        return bool(may_handle) and self.channel.refuse is None

    def follows_sigterm(self, exc: BaseException | None) -> bool:
        """Asks the node whether an exception or a return follows the job's SIGTERM.

        The node decides that for the outcome of an execution (node/agent/handover.go). This covers
        the places where the process itself would act on such an exception.
        """
        if not self.may_follow_sigterm(exc):
            return False
        request = self.channel.request(
            "check_sigterm", {"execution_id": self.execution_id, "failed": exc is not None}
        )
        return bool(self.channel.wait(request))

    def finish(self, number: int) -> Any:
        try:
            return self.channel.wait(number)
        except RequestFailed as exc:
            if self._function.cleanup is not None and exc.code == "interrupted":
                raise RequestInterrupted from None
            if exc.code == "suspended":
                self.end_suspended()
            raise RuntimeError(str(exc)) from None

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

    def end_suspended(self) -> NoReturn:
        """Waits to be killed, because a suspension has ended a wait without an outcome."""
        self.channel.drain()  # other waits may have received replies, but must not resume
        self._process.exit()


class Keys:
    """The execution's idempotency key and once= key, and whether the function has used them."""

    call: Any = None  # managed by _current
    once = False  # it is a task that has claimed a key
    claim: Claim | None = None  # set if the function has once=, and may run
    has_had_effect = False  # a function with once= has returned
    reports_key_use = False  # the next read of the idempotency key is reported

    def __init__(self, link: Link) -> None:
        self._link = link

    def note_key_use(self) -> None:
        """Records that the function has read its idempotency key, if a later attempt may need that."""
        if self.reports_key_use and self._link.is_connected():
            self.reports_key_use = False
            self._link.notify("checkpoint_update", {"key_read": True})
            if self.once:  # only then may it run again after a crash
                self._link.request("flush", {})


class Ending:
    """How the execution has ended, and the final message that reports it."""

    linger = 0.0  # seconds that the process may run after the final message
    has_exited = is_terminated = False  # see protocol.Result
    has_failed = False  # it prevents reuse, for example after a failed call in a batch
    failed_items = 0  # for display; the batch's result has the errors

    def __init__(self, link: Link, replay: Replay, telemetry: Telemetry) -> None:
        self._link = link
        self._replay = replay
        self._telemetry = telemetry

    def end(self, method: str, params: dict[str, object], linger: float) -> None:
        """Sends the final message."""
        if self._replay.history is not None and not self._link.finished:
            self._replay.history.end(method == "execution_error")
        self._link.finished = True
        self.linger = linger
        if self.failed_items:
            params["failed_items"] = self.failed_items
        if self.has_exited or self.is_terminated:
            params.update(exited=self.has_exited, terminated=self.is_terminated)
        self._link.notify(method, {**params, "linger_ms": int(linger * 1000)})
        if self._telemetry.span is not None:
            self._telemetry.span.end(method, params)


class Waits:
    """Waits for handles, cancels them and suspends the execution. It caches each outcome."""

    def __init__(
        self, link: Link, process: Process, function: Function, replay: Replay, batch: Batch
    ) -> None:
        self._link = link
        self._process = process
        self._function = function
        self._replay = replay
        self._batch = batch
        self._outcomes: dict[Key, Outcome] = {}

    def cached_outcome(self, key: Key) -> Outcome | None:
        """Returns the cached outcome of a handle. The first outcome is final."""
        return self._outcomes.get(key)

    def evict_outcome(self, key: Key) -> None:
        """Drops the outcome of a handle that no longer exists."""
        self._outcomes.pop(key, None)

    def cache_outcome(self, keys: list[Key], reply: Outcome) -> tuple[int, Outcome]:
        winner: int = reply["winner"]
        return winner, self._outcomes.setdefault(keys[winner], reply)

    def select(
        self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool = False
    ) -> tuple[int, Outcome] | None:
        """Returns the index and outcome of the first handle that finishes, or None on timeout."""
        if self._function.cleanup is not None:
            return self._function.cleanup.select(keys, timeout_ms, suspend, cancel_remaining)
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
        if self._replay.releaser is not None:
            reply = self._replay.releaser.select(
                keys, timeout_ms, suspend, cancel_remaining, interruptible
            )
        else:
            reply = self._link.finish(
                self.start_select(keys, timeout_ms, suspend, cancel_remaining, interruptible)
            )
        if reply is None and suspend:
            self._link.end_suspended()
        return None if reply is None else self.cache_outcome(keys, reply)

    async def outcome(
        self, key: Key, timeout_ms: int | None, wait: Wait | None = None
    ) -> Outcome | None:
        """Awaits the outcome of a handle. wait orders it among the loop's other events."""
        if wait is not None:
            if timeout_ms is not None:
                # The loop may have other waits too, so suspension is decided for the whole loop.
                self._batch.require_own_step()
                wait.suspend_at = self._process.clock.monotonic() + timeout_ms / 1000
                timeout_ms = None
            wait.key = key
            wait.set_name(key[1])
        if self._function.cleanup is not None:
            if (
                not self._function.cleanup.is_cleaning_up()
                and not await self._function.cleanup.fetch(key, timeout_ms, wait)
            ):
                if self._process.owns_process:
                    self._link.end_suspended()
                return None
            timeout_ms = None  # the outcome is cached, or the workflow is cleaning up
        number = (
            None if self.cached_outcome(key) else self.start_select([key], timeout_ms, True, False)
        )
        if number is not None:
            await self._link.reply_future(number)
        if wait is not None:
            if wait.arrived_at is None:
                reply = (
                    self.cached_outcome(key) if number is None else self._link.channel.peek(number)
                )
                wait.arrived_at = (reply or {}).get("at", 0)
            await wait.turn()
        if number is None:
            return self.cached_outcome(key)
        reply = self._link.finish(number)
        if reply is None and self._process.owns_process:
            self._link.end_suspended()
        return None if reply is None else self.cache_outcome([key], reply)[1]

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
            self._batch.require_own_step()
        params: Select = {"handles": _handles(keys), "suspend": suspend}
        if timeout_ms is not None:
            params["timeout_ms"] = timeout_ms
        if cancel_remaining:
            params["cancel_remaining"] = True
        if interruptible:
            params["interruptible"] = True
        if repeats:
            params["repeats"] = True
        if self._function.has_returned and get_ident() == self._process.main_thread:
            params["omit_value"] = True
        return self._link.start("select", params)

    def suspend_until(self, keys: list[Key]) -> None:
        """Suspends until one of the handles has finished. Returns if one already has."""
        if self._link.finish(self.start_select(keys, 0, True, False)) is None:
            self._link.end_suspended()

    def cancel(self, keys: list[Key]) -> None:
        if keys:
            self._link.request("cancel", {"handles": _handles(keys)})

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
        self._batch.require_own_step()
        if self._function.cleanup is not None and not replays and stream_wait is None:
            self._function.cleanup.before_restart()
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
        self._link.request("suspend", params)
        self._link.channel.drain()
        self._process.exit()


class Pending:
    """The calls whose replies, outcomes or errors the function has not read.

    They are settled or reported when the function returns.
    """

    job: Job
    async_calls: AsyncCalls | None = None  # set once the function has called an async target
    futures: Futures | None = None  # set once the function has used an Executor
    losers: set[str] | None = None  # the calls that have lost a select, and not won a later one
    awaited_errors: dict[Any, tuple[Any, BaseException]] | None = None  # by asyncio task
    abandoned_task = ""  # the name of a coroutine with calls that the end of its loop has cancelled
    tested_handles: dict[str, Any] | None = None  # managed by _handles
    timed_out_waits: dict[int, Any] | None = None  # managed by _timed_out

    def __init__(self, link: Link, function: Function, streams: Streams) -> None:
        self._link = link
        self._function = function
        self._streams = streams
        self.submissions: dict[int, Submission] = {}  # awaiting a reply, in send order

    def settle(self) -> None:
        """Waits for all unread submission replies. Raises if a call was rejected or never awaited."""
        if self.async_calls is not None and not self._streams.open_count:
            if self.job.old_run or self._function.is_interrupted():
                self.async_calls.close()
            self.async_calls.check()
        if self.futures is not None:
            self.futures.settle()
        while self.submissions:
            for submission in list(self.submissions.values()):
                submission.execution_id()
        if self.awaited_errors and not self._function.written_state:
            self.awaited_errors = None  # asyncio logs an unretrieved error once its task is freed
        if self.losers:
            self.waive(sorted(self.losers))
            self.losers = None

    def abandon(self) -> None:
        """Discards the pending submissions, because the call that made them has failed."""
        if self.futures is not None:
            self.futures.abandon()
        if self.async_calls is not None:
            self.async_calls.close()
        self.awaited_errors = None
        self.submissions.clear()

    def waive(self, names: list[str]) -> None:
        """Reports calls whose failures do not keep their run from committing a state."""
        if self._link.is_connected():
            for start in range(0, len(names), _MAX_WAIVED):
                self._link.notify(
                    "checkpoint_update", {"waived": names[start : start + _MAX_WAIVED]}
                )

    def note_stored_error(self, handle: Any, error: BaseException) -> None:
        """Tells a test of an error that a future has stored. It is unread until waive() names it."""

    def note_select(self, keys: list[Key], winner: int) -> None:
        """Records the losers of a select."""
        losers = self.losers = self.losers or set()
        losers.update(name for kind, name in keys if kind == "execution")
        losers.discard(keys[winner][1])


def _handles(keys: list[Key]) -> list[Handle]:
    return [{"type": kind, "id": name} for kind, name in keys]
