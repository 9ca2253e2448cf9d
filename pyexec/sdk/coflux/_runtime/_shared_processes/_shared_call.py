"""One call in a shared process: an asyncio task with its own context. See _shared_process.py."""

from __future__ import annotations

import asyncio
import inspect
import os
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import ExitStack
from contextvars import copy_context
from typing import TYPE_CHECKING, Any, NoReturn

from coflux import _errors, _handles
from coflux._base._job import Job
from coflux._calls import _timed_out
from coflux._channel import flush_real_streams
from coflux._execution import _context
from coflux._execution._parts import Batch, Link, Waits
from coflux._parameters import is_async_generator
from coflux._runtime._executing import _execute
from coflux._runtime._executing._execution import Context, Logs, Process, Values
from coflux._runtime._filesystem import _open_files
from coflux._runtime._monitoring import _output
from coflux._runtime._shared_processes._guest_channel import GuestChannel
from coflux._runtime._shared_processes._shared_stream import SharedStream
from coflux._runtime._stopping import _shutdown, _unwind
from coflux._target import Target

if TYPE_CHECKING:
    from weakref import WeakSet

    from coflux._base._messages import Key, Log, Outcome

EXIT = b'{"method":"exit","params":{}}\n'

_NO_HISTORY = (
    "{} has share_process. Do this in the workflow, or use asyncio.sleep() and datetime.now()"
)
_NOT_STRICT = (
    "{} has share_process, so a strict run cannot replay its calls, questions, events or state. Use"
    " them in the workflow, or remove the option"
)
# The requests on which no replay depends.
_UNRECORDED = {
    "flush", "label", "workspace", "keep_limits", "suspend", "stream_register",
    "upload_blob", "download_blob", "persist_asset", "get_asset",
}  # fmt: skip


class CallChannel(GuestChannel):
    def unwind(self) -> NoReturn:
        raise asyncio.CancelledError if _context.in_event_loop() else _errors.Interrupted


class SharedCall(Context):
    """send writes lines to the node."""

    channel: CallChannel
    process: _Process
    link: _Link
    logs: _Logs
    task: asyncio.Task[None] | None = None
    _outputs: dict[_output.Output, _output.Output] | None = None
    _stream: SharedStream | None = None  # set once it has been sent as the result
    is_started = _is_stopping = False
    is_cancelled = False  # or timed out
    was_interrupted = False  # by a signal, because it has blocked the loop
    subtasks: WeakSet[asyncio.Task[Any]] | None = None
    logs_after_exit = False  # see pyexec/shared_late_logs.go

    def __init__(
        self,
        job: Job,
        target: Target[..., Any],
        loop: asyncio.AbstractEventLoop,
        address: bytes,
        send: Callable[[bytes], None],
    ) -> None:
        super().__init__(process=_Process, link=_Link, waits=_Waits, values=_Values, logs=_Logs)
        self.process.call = self.link.call = self.logs.call = self
        self.assign(CallChannel(self._write), job)
        self.target, self._loop, self._address, self._send = target, loop, address, send
        self._last_lines: list[bytes] | None = None  # collects them, for a single write
        self.process.main_thread = threading.main_thread().ident or 0
        self.channel.share(self.process.main_thread, job.working_dir, is_async_generator(target.fn))
        self.work_items: set[Future[Any]] = set()  # unfinished, in the loop's default executor
        if job.history is not None:
            self.replay.no_history_reason = _NO_HISTORY.format(target.name)
            self.keys.reports_key_use = True

    def _write(self, line: bytes) -> None:
        if self._last_lines is None:
            self._send(self._address + line)
        else:
            self._last_lines.append(self._address + line)

    async def run(self, finish: Callable[[SharedCall], list[int]]) -> None:
        """Calls the function, and sends its outcome. finish returns the resources to report."""
        failure: BaseException | None = None
        self.is_started = True
        try:
            self.channel.raise_if_killed()
            result = self.values.serialize(
                await self._call(finish), f"{self.target.name}() returned"
            )
            _handles.warn_if_only_tested(self.pending, self.logs)
            for submission in list(self.pending.submissions.values()):
                await submission.wait_for_reply()
            self.pending.settle()
            if self.pending.timed_out_waits:
                _timed_out.report(self.pending, self.function, self.waits, self.link)
        except BaseException as exc:
            if os.getpid() != self.channel.pid:
                os._exit(1)  # a child that user code has forked
            failure = exc
        await self._join_work_items()
        self._last_lines = []
        try:
            self._flush()
            used = [] if self._stream else finish(self)
            if self.channel.killed:
                _unwind.log_cleanup_error(failure)
                if self.telemetry.span is not None:
                    self.telemetry.span.stop("interrupted" if self.is_cancelled else "stopped")
            elif self._stream is not None:
                self._stream.close(failure)
            elif failure is None:
                _execute.send_result(self, result, {"used": used}, 0)
            else:
                _execute.send_error(self, failure, self.target, used)
        finally:
            self.link.finished = True
            self.streams.open_count = 0
            self.channel.end(killed=False)
            if self.subtasks:
                self.logs_after_exit = True
                self._write(b"keep\n")
            self._send(b"".join([*self._last_lines, self._address, EXIT]))
            self._last_lines = None

    async def _call(self, finish: Callable[[SharedCall], list[int]]) -> Any:
        target, value = self.target, None
        if self.job.cache is not None:
            if await asyncio.to_thread(_execute.has_cached_result, self, target):
                return None
        if any(argument and argument.get("references") for argument in self.job.arguments or ()):
            arguments = await asyncio.to_thread(_execute.read_arguments, self, target)  # files
        else:
            arguments = _execute.read_arguments(self, target)
        _execute.run_stages(self, target, arguments)
        args, kwargs = target._unpack(arguments)
        try:
            with ExitStack() as stack:
                for hook in _context.call_hooks:
                    stack.enter_context(hook())
                value = target.fn(*args, **kwargs)
                if inspect.isawaitable(value):
                    value = await value
                elif inspect.isasyncgen(value):
                    generator, value, stream = value, None, SharedStream(self)
                    result = self.values.serialize(await stream.open())
                    _execute.send_result(self, result, {"used": finish(self)}, _shutdown.MIN_LINGER)
                    self._stream = stream
                    await stream.write(generator)
        except BaseException as exc:
            if self._stream is not None or not _execute.is_return(self, exc):
                raise
            value = None
        else:
            if self.function.next_arguments is not None:
                raise _execute.caught_continuation(target)
        if os.getpid() != self.channel.pid:
            os._exit(0)
        if self.inputs is not None:
            self.inputs.finish(value)
        if self.isolation is not None:
            self.isolation.finish(value)
        return value

    async def _join_work_items(self) -> None:
        """Waits for the call's threads, as asyncio.run does. A retry must not overlap with them."""
        while pending := [item for item in list(self.work_items) if not item.done()]:
            try:
                await asyncio.wait([asyncio.wrap_future(item) for item in pending])
            except asyncio.CancelledError:
                pass  # they cannot be cancelled

    def _flush(self) -> None:
        _open_files.flush()
        for output in (self._outputs or {}).values():
            output.finish()
        flush_real_streams()

    def stop(self) -> None:
        """Cancels the call's task once, and refuses all further requests. Any thread may call it."""
        if not self._is_stopping:
            self._is_stopping = True
            self._loop.call_soon_threadsafe(self._cancel_task)  # first, or its waits would fail
        self.channel.end(killed=True)

    def _cancel_task(self) -> None:
        self.channel.end(killed=True)  # the other thread may not have got that far
        if self.task is not None and self.is_started:  # otherwise run() sees the channel
            self.task.cancel()

    def output_for(self, stream: _output.Output) -> _output.Output:
        """Returns the call's own version of sys.stdout or sys.stderr."""
        outputs = self._outputs = self._outputs or {}
        if stream not in outputs:
            outputs[stream] = stream.copy_for(self)
        return outputs[stream]


# The parts that behave differently than in an execution with its own process.


class _Process(Process):
    """The process that a call shares with others. An exit only unwinds the call."""

    owns_process = owns_directory = False
    call: SharedCall

    def exit(self) -> NoReturn:
        call = self.call
        if threading.get_ident() == self.main_thread and asyncio.current_task() is call.task:
            call._is_stopping = True  # a second cancellation would interrupt its clean-up
        call.stop()
        call.channel.unwind()

    def start_thread(self, function: Callable[..., object], *args: object) -> None:
        super().start_thread(copy_context().run, function, *args)


class _Link(Link):
    """Refuses the requests that a call in a shared process cannot make."""

    call: SharedCall

    def start(self, method: str, params: Mapping[str, object]) -> int:
        call = self.call
        if self.finished and not call.streams.open_count:
            raise RuntimeError(
                f"the call of {call.target.name} that started this asyncio task or thread has"
                " finished: wait for it before the function returns"
            )
        if call.channel.killed and method not in ("select", "cancel"):
            call.logs.warn_once(_unwind.describe_refusal(call.function))
        if (history := call.job.history) and history.get("strict") and method not in _UNRECORDED:
            raise RuntimeError(_NOT_STRICT.format(call.target.name))
        return super().start(method, params)


class _Waits(Waits):
    """Unwinds a call that was suspended while it awaited a handle."""

    async def outcome(self, key: Key, timeout_ms: int | None, wait: Any = None) -> Outcome | None:
        outcome = await super().outcome(key, timeout_ms, wait)
        if outcome is None:  # it has been suspended, and must not see a timeout
            self._process.exit()
        return outcome


class _Values(Values):
    """Keeps the files that a call receives out of the TMPDIR that it shares."""

    def download_directory(self) -> str:
        path = os.path.join(self.directory, "files")  # it is removed after the call
        os.makedirs(path, 0o700, exist_ok=True)
        return path


class _Logs(Logs):
    """Also sends the messages of the asyncio tasks that outlive their call."""

    call: SharedCall

    def send_logs(self, messages: list[Log]) -> None:
        if self.call.logs_after_exit and self._link.channel.pid == os.getpid():
            for message in messages:
                self._link.notify("log", message)
        else:
            super().send_logs(messages)


def _refuse(*args: object) -> NoReturn:
    raise RuntimeError(
        "with share_process, a thread must be told which call it belongs to. Start it with"
        " asyncio.to_thread(), or run its function with contextvars.copy_context().run"
    )


class NoCall(Context):
    """The context of a thread that has not inherited that of a call. It can only log."""

    def __init__(self) -> None:
        super().__init__(link=_NoLink, batch=_NoBatch)
        self.assign(CallChannel(_refuse), Job({"execution_id": ""}))
        self.ending.linger = _shutdown.MIN_LINGER  # for the exit handlers of the process
        del self.execution_id, self.checkpoints  # see __getattr__

    def __getattr__(self, name: str) -> NoReturn:
        _refuse()


class _NoLink(Link):
    """Refuses every message of a thread without a call."""

    finished = True

    def start(self, method: str, params: Mapping[str, object]) -> NoReturn:
        _refuse()

    def notify(self, method: str, params: Mapping[str, object]) -> NoReturn:
        _refuse()


class _NoBatch(Batch):
    """Refuses the checkpoints and suspensions of a thread without a call."""

    def require_own_step(self) -> NoReturn:
        _refuse()
