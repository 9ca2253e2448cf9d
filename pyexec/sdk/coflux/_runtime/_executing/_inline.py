"""Runs a task with inline=True in the process of its caller. See rule 27 in scheduler/RULES.md."""

from __future__ import annotations

import os
import sys
import time
from _thread import allocate_lock, get_ident

from coflux import _errors
from coflux._base import _json
from coflux._calls import _identity
from coflux._execution import _context
from coflux._execution._parts import NeedsOwnStep
from coflux._runtime._executing._execution import Submission
from coflux._runtime._monitoring import _output
from coflux._runtime._stopping import _shutdown

TYPE_CHECKING = False

if TYPE_CHECKING:
    from asyncio import Task
    from collections.abc import Sequence
    from types import FrameType
    from typing import Any

    from coflux._base._messages import Value
    from coflux._durable._event_order import Wait
    from coflux._runtime._executing._execution import Context
    from coflux._target import Target

_CANCELLED: dict[str, object] = {"cancelled": True}
_MAX_UNCHECKED_BYTES = 2000  # the node needs no file to store such arguments


class _Stopped(_errors.Interrupted):
    """Unwinds a step that was cancelled. Its caller then gets that outcome from the node."""


class InlineCall(Submission):
    """A call that runs its attempts when its ID is needed, unless it matches an earlier call.

    Only the thread or coroutine that has made the call uses it.
    """

    def __init__(self, context: Context, target: Target[..., Any], params: dict[str, Any]) -> None:
        self.target = target
        self.context = context
        self._arguments = _to_json(params["arguments"])
        if self._arguments is None:
            params["needs_copies"] = True
        is_started = self._arguments is not None and _take_permit(context, target, self._arguments)
        if is_started:
            params["no_reply"] = True
        self.number = context.calls.start_submission(params)
        self.is_cleanup = bool(params.get("cleanup"))
        super().__init__(context, self.number)
        self._is_awaiting = not is_started  # the reply to the request self._number
        self._handle = ""
        self._next: dict[str, Any] = {"run": True} if is_started else {}  # a protocol.InlineReply
        self._writes = 0  # Channel.writes, if the latest record was the last message
        self._is_abandoned = False
        self.started_at = time.monotonic()  # of the latest attempt

    def execution_id(self) -> str:
        while self._has_work():
            if self._is_abandoned:
                self._abandon()
            elif self._next.get("run"):
                self._record(Attempt(self, self._next).run())
            else:
                self._sleep()
        return self._handle

    async def wait_for_reply(self, wait: Wait | None = None) -> None:
        from contextlib import nullcontext

        try:
            while True:
                if self._is_awaiting:
                    await super().wait_for_reply()
                if not self._has_work():
                    return
                with nullcontext() if wait is None else wait.running_inline():
                    if self._next.get("run"):
                        await Attempt(self, self._next).run_async()
                    else:
                        await self._sleep_async()
        except BaseException:
            self._is_abandoned = True  # the caller cancels the handle, which needs its ID
            raise

    def _has_work(self) -> bool:
        """Reads the pending reply, and reports whether this process has an attempt to run."""
        if self._is_awaiting:
            self._receive()
        if self._refusal is not None:
            raise self._refusal
        return "run" in self._next or "delay_ms" in self._next

    def _receive(self) -> None:
        context = self.context
        finish = (
            context.calls.finish_submission if self._number == self.number else context.link.finish
        )
        try:
            reply = finish(self._number)
        except RuntimeError as exc:
            self._refusal = exc
            reply = {}
        self._is_awaiting = False
        self._handle = self._id = reply.get("execution_id", "")
        self._next = reply.get("inline") or {}
        if permit_ms := self._next.get("permit_ms"):
            expiry = time.monotonic() + permit_ms / 1000
            context.inline.permit = self._writes, expiry, self.target.options.retries
        if "outcome" in reply and self._number != self.number:
            context.waits.cache_outcome([("execution", self._handle)], reply["outcome"])

    def _record(self, fields: dict[str, object]) -> None:
        """Sends the outcome of an attempt, or with no fields, asks to start the next one."""
        self._next = {}
        self._writes = self.context.channel.writes + 1
        self._number = self.context.link.start("record_inline", self.describe(fields))
        self._is_awaiting = True
        self._id = None

    def describe(self, fields: dict[str, object]) -> dict[str, object]:
        """Returns a protocol.InlineRequest."""
        elapsed_ms = int((time.monotonic() - self.started_at) * 1000)
        return {"call": self.number, "elapsed_ms": elapsed_ms, **fields}

    def _abandon(self) -> None:
        if self._next.get("run"):
            self._record(_CANCELLED)
        self._next = {}

    def _sleep(self) -> None:
        """Waits for the next attempt, or until something else has ended the call."""
        from coflux import _time

        delay_ms = self._next["delay_ms"]
        if not _context.in_event_loop() and _time.can_resume():
            end = self.context.process.clock.time() + delay_ms / 1000
            _time._suspend_until(end, _context.suspense_timeout_ms.get())
        self.context.waits.select([("execution", self._handle)], delay_ms, False)
        self._record({})

    async def _sleep_async(self) -> None:
        context = self.context
        keys = [("execution", self._handle)]
        number = context.waits.start_select(keys, self._next["delay_ms"], False, False)
        await context.link.reply_future(number)
        context.link.finish(number)
        self._record({})

    def copy_arguments(self, reply: dict[str, Any]) -> list[Any]:
        """Returns the arguments for an attempt, as a new process would read them."""
        wires = reply["arguments"] if self._arguments is None else _json.loads(self._arguments)
        graphs: Any = {}
        arguments = [self.context.values.deserialize(wire, graphs) for wire in wires]
        if self._arguments is None and "coflux._files" in sys.modules:
            from coflux._signatures import _conversion

            return _conversion.convert(self.target.name, self.target.fn, arguments, only_files=True)
        return arguments


def _to_json(arguments: Sequence[Value]) -> bytes | None:
    """Returns the JSON of wire values, or None if they refer to anything else."""
    for wire in arguments:
        if "value" not in wire or wire["references"]:
            return None
    return _json.dumps(arguments)


def _take_permit(context: Context, target: Target[..., Any], arguments: bytes) -> bool:
    """Reports whether a call may start without a reply, because nothing has happened since the last.

    It must exclude the calls that need a row first. See calls.SubmitStep.MayStartWithoutRow.
    """
    history = context.replay.history
    assert history is not None
    writes, expiry, valid_retries = context.inline.permit
    context.inline.permit = 0, 0.0, None
    if time.monotonic() >= expiry or len(arguments) > _MAX_UNCHECKED_BYTES:
        return False
    if (
        not context.process.owns_process
        or history.iterations is not None
        or history.has_other_threads()
    ):
        return False
    if target.options.retries not in (None, valid_retries):
        return False
    if context.function.cleanup is not None and context.function.cleanup.callers.is_cleaning_up():
        return False
    history.flush()
    return context.channel.writes == writes


def _mark_new_threads() -> None:
    """Makes each new thread remember the inline step that has started it."""
    import threading

    start = threading.Thread.start
    if hasattr(start, "_coflux_marks"):
        return

    def start_marked(self: threading.Thread) -> None:
        vars(self)["_coflux_step"] = _context.inline_step.get() or _context.thread_starter()
        start(self)

    vars(start_marked)["_coflux_marks"] = True
    threading.Thread.start = start_marked  # type: ignore[method-assign]


class Attempt:
    """One run of the function. While it runs, it is the _context.inline_step."""

    def __init__(self, call: InlineCall, reply: dict[str, Any]) -> None:
        self._call = call
        self._context = call.context
        self._reply = reply
        self.name = call.target.name
        self.number = call.number
        self.current: Any = None  # managed by _current
        self._lock = allocate_lock()
        self._id: str = reply.get("attempt", "")
        self._key = ""
        self.is_cleanup = call.is_cleanup
        self.thread = get_ident()
        self.is_running = True
        call.started_at = time.monotonic()
        self._is_stopped = False
        self._task: Task[dict[str, object]] | None = None

    def run(self) -> dict[str, object]:
        """Calls the function, and returns the fields that record its outcome."""
        self._enter(owns_threads=True)
        try:
            return _context.variables_for_call().run(self._run)
        finally:
            self._leave()

    def _run(self) -> dict[str, object]:
        _context.inline_step.set(self)
        try:
            value = self._call_function()
            if hasattr(type(value), "cr_await"):
                value = self._run_coroutine(value)
            return self._returned(value)
        except BaseException as exc:
            return self._raised(exc)

    def _call_function(self) -> Any:
        if (
            self._context.function.is_interrupted() and not self.is_cleanup
        ):  # the clean-up may have started
            self._is_stopped = True
            raise _Stopped
        target = self._call.target
        args, kwargs = target._unpack(self._call.copy_arguments(self._reply))
        return self._context.calls.inline_function(target)(*args, **kwargs)

    def _run_coroutine(self, main: Any) -> Any:
        import asyncio

        if not _context.in_event_loop():
            return asyncio.run(main)
        from concurrent.futures import ThreadPoolExecutor
        from contextvars import copy_context

        with ThreadPoolExecutor(1) as pool:  # a plain function has returned it
            return pool.submit(copy_context().run, asyncio.run, main).result()

    async def run_async(self) -> None:
        """Like run(), in a task of the caller's loop. It also sends the outcome."""
        import asyncio

        from coflux._durable._event_loop import UnorderedTask

        self._enter(owns_threads=False)
        self._task = task = UnorderedTask(self._run_async())
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError:
            self._is_stopped = True
            task.cancel()
            await asyncio.wait([task])
            raise
        finally:
            self._leave()
            if task.done():
                self._call._record(_CANCELLED if task.cancelled() else task.result())

    def cancel(self) -> None:
        """Cancels the function for a clean-up, if it runs in an event loop. Any thread may call it."""
        if self._task is not None and not self._is_stopped:
            self._is_stopped = True
            self._task.get_loop().call_soon_threadsafe(self._task.cancel)

    async def _run_async(self) -> dict[str, object]:
        _context.inline_step.set(self)
        try:
            value = self._call_function()
            return self._returned(await value if hasattr(type(value), "cr_await") else value)
        except BaseException as exc:
            return self._raised(exc)

    def _enter(self, owns_threads: bool) -> None:
        context = self._context
        _output.finish()
        assert context.replay.history is not None and context.inline.steps is not None
        if (
            owns_threads
            and not context.inline.steps
            and not context.replay.history.has_other_threads()
        ):
            context.inline.sole_step = self
        else:
            _mark_new_threads()
        context.inline.steps.add(self)

    def _leave(self) -> None:
        context = self._context
        self.is_running = False
        assert context.inline.steps is not None
        context.inline.steps.discard(self)
        if context.inline.sole_step is self:
            context.inline.sole_step = None

    def _returned(self, value: object) -> dict[str, object]:
        context = self._context
        if os.getpid() != context.channel.pid:  # the function has forked
            _shutdown.exit_process()
        _output.finish()
        if hasattr(type(value), "gi_frame") or hasattr(type(value), "ag_frame"):
            raise self.refusal("return a stream")
        return {"result": context.values.serialize(value, f"{self.name}() returned")}

    def _raised(self, exc: BaseException) -> dict[str, object]:
        from coflux._runtime._reporting import _traceback

        context = self._context
        _output.finish()
        ends_caller = isinstance(exc, (NeedsOwnStep, _context.EndAttempt, GeneratorExit))
        if ends_caller or os.getpid() != context.channel.pid or context.channel.refuse is not None:
            raise exc
        if self._is_stopped:
            return _CANCELLED
        if context.link.follows_sigterm(exc):  # the next attempt of the caller runs it again
            context.process.exit()
        if isinstance(exc, SystemExit) and not (
            exc.code or isinstance(exc, _errors.ExecutionError)
        ):
            return self._returned(None)
        context.telemetry.explain(exc)
        return {"error": _traceback.describe(exc, self._call.target)}

    def refusal(self, action: str) -> RuntimeError:
        """Returns the error for something that a replay, which skips the function, would omit."""
        error = RuntimeError(
            f"{self.name} has inline=True, so it cannot {action}. Do that in its caller, or remove"
            " inline=True"
        )
        vars(error)["_coflux_final"] = True
        return error

    def execution_id(self) -> str:
        """Returns the ID of the attempt, which commits its start."""
        with self._lock:
            if not self._id:
                self._commit_start({})
            return self._id

    def idempotency_key(self) -> str:
        """Returns the key of the step, once its start and that read are committed."""
        with self._lock:
            if not self._key and not _identity.unavailable_reason:
                self._key = self._commit_start({"key_read": True}).get("key", "")
            return self._key

    def _commit_start(self, fields: dict[str, object]) -> dict[str, Any]:
        if not self.is_running:
            raise RuntimeError(
                f"the inline call of {self.name} has ended: use current() before that"
            )
        reply = self._context.link.request("record_inline", self._call.describe(fields))
        inline: dict[str, Any] = reply["inline"]
        if not inline.get("run"):
            self._is_stopped = True
            raise _Stopped
        self._id = inline["attempt"]
        return inline

    def interrupt(self, frame: FrameType | None) -> BaseException | None:
        """Returns the exception that stops the function for a clean-up, if it can be raised now."""
        top = frame
        while frame is not None and not str(frame.f_globals.get("__name__")).startswith("coflux."):
            frame = frame.f_back
        if self._is_stopped or frame is None or frame is top or frame.f_globals is not globals():
            return None
        self._is_stopped = True
        return _Stopped()
