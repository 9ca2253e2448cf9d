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
from coflux._base import _context
from coflux._base._job import Job
from coflux._calls import _timed_out
from coflux._channel import flush_real_streams
from coflux._parameters import is_async_generator
from coflux._runtime._executing import _execute
from coflux._runtime._executing._execution import Context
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
    owns_process = owns_directory = False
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
        super().__init__(CallChannel(self._write), job)
        self.target, self._loop, self._address, self._send = target, loop, address, send
        self._last_lines: list[bytes] | None = None  # collects them, for a single write
        self.main_thread = threading.main_thread().ident or 0
        self.channel.share(self.main_thread, job.working_dir, is_async_generator(target.fn))
        self.work_items: set[Future[Any]] = set()  # unfinished, in the loop's default executor
        if job.history is not None:
            self.no_history_reason, self.reports_key_use = _NO_HISTORY.format(target.name), True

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
            result = self.serialize(await self._call(finish), f"{self.target.name}() returned")
            _handles.warn_if_only_tested(self)
            for submission in list(self._submissions.values()):
                await submission.wait_for_reply()
            self.settle()
            if self.timed_out_waits:
                _timed_out.report(self)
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
                if self.span is not None:
                    self.span.stop("interrupted" if self.is_cancelled else "stopped")
            elif self._stream is not None:
                self._stream.close(failure)
            elif failure is None:
                _execute.send_result(self, result, {"used": used}, 0)
            else:
                _execute.send_error(self, failure, self.target, used)
        finally:
            self.finished, self.open_stream_count = True, 0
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
                    result = self.serialize(await stream.open())
                    _execute.send_result(self, result, {"used": finish(self)}, _shutdown.MIN_LINGER)
                    self._stream = stream
                    await stream.write(generator)
        except BaseException as exc:
            if self._stream is not None or not _execute.is_return(self, exc):
                raise
            value = None
        else:
            if self.next_arguments is not None:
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

    # Methods that behave differently than in an execution with its own process.

    def exit(self) -> NoReturn:
        if threading.get_ident() == self.main_thread and asyncio.current_task() is self.task:
            self._is_stopping = True  # a second cancellation would interrupt its clean-up
        self.stop()
        self.channel.unwind()

    def send_logs(self, messages: list[Log]) -> None:
        if self.logs_after_exit and self.channel.pid == os.getpid():
            for message in messages:
                self.notify("log", message)
        else:
            super().send_logs(messages)

    def start_thread(self, function: Callable[..., object], *args: object) -> None:
        super().start_thread(copy_context().run, function, *args)

    def download_directory(self) -> str:
        path = os.path.join(self.directory, "files")  # it is removed after the call
        os.makedirs(path, 0o700, exist_ok=True)
        return path

    async def outcome(self, key: Key, timeout_ms: int | None, wait: Any = None) -> Outcome | None:
        outcome = await super().outcome(key, timeout_ms, wait)
        if outcome is None:  # it has been suspended, and must not see a timeout
            self.exit()
        return outcome

    def start(self, method: str, params: Mapping[str, object]) -> int:
        if self.finished and not self.open_stream_count:
            raise RuntimeError(
                f"the call of {self.target.name} that started this asyncio task or thread has"
                " finished: wait for it before the function returns"
            )
        if self.channel.killed and method not in ("select", "cancel"):
            self.warn_once(_unwind.describe_refusal(self))
        if (history := self.job.history) and history.get("strict") and method not in _UNRECORDED:
            raise RuntimeError(_NOT_STRICT.format(self.target.name))
        return super().start(method, params)


class NoCall(Context):
    """The context of a thread that has not inherited that of a call. It can only log."""

    finished = True
    linger = _shutdown.MIN_LINGER  # for the exit handlers of the process

    def __init__(self) -> None:
        super().__init__(CallChannel(self._refuse), Job({"execution_id": ""}))
        del self.execution_id, self.checkpoints, self.checkpoints_read  # see __getattr__

    def _refuse(self, *args: object) -> NoReturn:
        raise RuntimeError(
            "with share_process, a thread must be told which call it belongs to. Start it with"
            " asyncio.to_thread(), or run its function with contextvars.copy_context().run"
        )

    def start(self, method: str, params: Mapping[str, object]) -> NoReturn:
        self._refuse()

    def notify(self, method: str, params: Mapping[str, object]) -> NoReturn:
        self._refuse()

    def require_own_step(self) -> NoReturn:
        self._refuse()

    def __getattr__(self, name: str) -> NoReturn:
        self._refuse()
