"""Runs the calls of a target with share_process concurrently, in one event loop.

Each line to and from the node starts with the ID of its execution (pyexec/shared.go). A thread
reads them, so that a call can wait for a reply, or be cancelled, while the loop is blocked.
"""

from __future__ import annotations

import asyncio
import contextvars
import os
import resource
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import chain
from typing import Any

from coflux._base import _json
from coflux._base._job import Job
from coflux._channel import Channel, flush_real_streams
from coflux._durable._shared_loop import cancel_tasks
from coflux._execution import _context
from coflux._runtime._executing import _execute, _reuse
from coflux._runtime._executing._execution import Context
from coflux._runtime._filesystem import _open_files
from coflux._runtime._monitoring import _output
from coflux._runtime._shared_processes import _file_conflicts
from coflux._runtime._shared_processes._blocked_loop import Watchdog
from coflux._runtime._shared_processes._shared_call import EXIT, CallChannel, NoCall, SharedCall
from coflux._runtime._shared_processes._shared_tasks import Tasks
from coflux._target import Target

# The messages about the process itself: it takes no more calls; its loop has answered a ping.
_RETIRE, _PONG = b"- retire\n", b"- pong\n"

_FILES_PER_CALL = 8  # added to the limit on open files
_SPARE_THREADS = 32  # in the default executor, besides one for each call
_LEAK_CHECK_INTERVAL = 16  # calls

_NO_CALL = NoCall()
_current = contextvars.ContextVar[Context | None]("coflux_call", default=_NO_CALL)


def serve(channel: Channel) -> None:
    """Runs calls until the node closes the channel."""
    messages = _messages(channel)
    if (first := next(messages, None)) is None:
        return
    address, job = first[0], Job(first[1]["params"])
    context = Context()
    context.assign(CallChannel(lambda line: channel.send_raw(address + line)), job)
    _output.install(context)  # the first call logs the output of the import
    messages = chain([first], messages)
    try:
        _execute.prepare_import(job)
        target = _execute.find(job.module, job.target)
        _execute.enter_directory(context)
        _execute.prepare_calls(job, target)
    except BaseException as exc:
        _fail_calls(channel, messages, exc)
    else:
        _output.finish()
        _Process(channel, job, target).run(messages)


def _messages(channel: Channel) -> Iterator[tuple[bytes, dict[str, Any]]]:
    """Yields each message with its address, which ends with a space."""
    while line := channel.read_line():
        start = line.index(b" ") + 1
        yield line[:start], _json.loads(line[start:])


def _fail_calls(
    channel: Channel, messages: Iterator[tuple[bytes, dict[str, Any]]], error: BaseException
) -> None:
    """Reports a failed import to each call that the node has sent."""
    channel.send_raw(_RETIRE)
    for address, message in messages:
        if message.get("method") == "execute":
            lines: list[bytes] = []
            context = Context()
            context.assign(CallChannel(lines.append), Job(message["params"]))
            _execute.send_error(context, error, None, [])
            channel.send_raw(b"".join(address + line for line in [*lines, EXIT]))


class _Executor(ThreadPoolExecutor):
    """The loop's default executor. Its work items belong to the call that submits them."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        call = _current.get()

        def run() -> Any:
            token = _current.set(call)
            try:
                return fn(*args, **kwargs)
            finally:
                _current.reset(token)

        item = super().submit(run)
        if isinstance(call, SharedCall):
            call.work_items.add(item)
            item.add_done_callback(call.work_items.discard)
        return item


class _Process:
    def __init__(self, channel: Channel, job: Job, target: Target[..., Any]) -> None:
        self._send, self._target = channel.send_lines, target
        self._calls: dict[bytes, SharedCall] = {}  # by address
        self._arrived: deque[tuple[bytes, SharedCall]] = deque()  # those that have no task yet
        self._is_start_scheduled = False
        self._variables = contextvars.copy_context()  # as the import has left them
        self._leaks = _reuse.Leaks(job.temp_dir, job.shared_calls)
        self._directory, self._finished, self._cpu_time = os.getcwd(), 0, 0
        self._streams, self._is_closed = (sys.stdout, sys.stderr), False
        self._loop = asyncio.new_event_loop()
        self._tasks = Tasks(self._loop, _current)
        self._loop.set_default_executor(_Executor(job.shared_calls + _SPARE_THREADS, "asyncio"))
        self._watchdog = Watchdog(self._loop, self._calls.values())
        _raise_file_limit(_FILES_PER_CALL * job.shared_calls)

    def run(self, messages: Iterator[tuple[bytes, dict[str, Any]]]) -> None:
        _context.use_threads(_current)
        _output.route(_NO_CALL, _output_of_call)
        _open_files.on_write = _file_conflicts.check
        asyncio.set_event_loop(self._loop)
        for function, args in (self._read, (messages,)), (self._watchdog.run, ()):
            threading.Thread(target=function, args=args, name="coflux", daemon=True).start()
        while not self._is_closed:
            try:
                self._loop.run_forever()
            except (SystemExit, KeyboardInterrupt):
                pass  # raised by an asyncio task, which passes it to whatever awaits that task
        cancel_tasks(self._loop)
        self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        flush_real_streams()

    def _read(self, messages: Iterator[tuple[bytes, dict[str, Any]]]) -> None:
        try:
            for address, message in messages:
                self._dispatch(address, message)
        except BaseException:
            import traceback

            traceback.print_exc()
            os._exit(1)  # the calls would wait forever
        self._loop.call_soon_threadsafe(self._close)

    def _dispatch(self, address: bytes, message: dict[str, Any]) -> None:
        method = message.get("method")
        if method == "execute":
            new = self._calls[address] = SharedCall(
                Job(message["params"]), self._target, self._loop, address, self._send
            )
            self._arrived.append((address, new))
            if not self._is_start_scheduled:
                self._is_start_scheduled = True
                self._watchdog.wake()
                self._loop.call_soon_threadsafe(self._start_arrived)
        elif method == "ping":
            self._loop.call_soon_threadsafe(self._send, _PONG)
        elif (call := self._calls.get(address)) is None:
            pass  # it has just ended
        elif method not in ("interrupt", "kill", "eof"):
            call.channel.deliver(message)
        else:
            call.is_cancelled |= method == "interrupt"
            call.stop()

    def _start_arrived(self) -> None:
        self._is_start_scheduled = False
        while self._arrived:
            variables = self._variables.run(_context.variables_for_call)
            variables.run(self._start, *self._arrived.popleft())

    def _start(self, address: bytes, call: SharedCall) -> None:
        _current.set(call)
        call.task = self._loop.create_task(self._run_call(address, call), name=call.execution_id)
        # Another call may cancel all tasks. One that has not begun would never send its outcome.
        call.task.add_done_callback(
            lambda _: None if call.is_started else self._start(address, call)
        )

    async def _run_call(self, address: bytes, call: SharedCall) -> None:
        try:
            await call.run(self._finish)
        finally:
            del self._calls[address]
            call.task = None
            if lines := self._tasks.after_call(address, call):
                self._send(lines)

    def _finish(self, call: SharedCall) -> list[int]:
        """Checks the process after a call. Returns the resources used since the previous one."""
        self._finished += 1
        if self._finished % _LEAK_CHECK_INTERVAL == 1 and (reason := self._leaks.check()):
            call.logs.log(2, f"later calls start in a new process, because {reason}", {})
            self._send(_RETIRE)
        if _working_directory() != self._directory:
            call.logs.warn_once(
                f"a call of {self._target.name} has changed the working directory, and with"
                " share_process that of all other calls too: use absolute paths"
            )
            os.chdir(self._directory)
        if (sys.stdout, sys.stderr) != self._streams:
            call.logs.warn_once(
                f"a call of {self._target.name} has replaced sys.stdout or sys.stderr, and with"
                " share_process also captures the output of other calls. Do that in a task without it"
            )
            self._send(_RETIRE)  # overlapping redirections are never undone
        earlier, self._cpu_time = self._cpu_time, time.process_time_ns() // 1000
        return [self._cpu_time - earlier, 0, 0, 0]

    def _close(self) -> None:
        self._is_closed = True
        self._loop.stop()


def _output_of_call(stream: _output.Output) -> _output.Output:
    call = _current.get()
    return call.output_for(stream) if isinstance(call, SharedCall) else stream


def _working_directory() -> str:
    try:
        return os.getcwd()
    except OSError:  # it was removed
        return ""


def _raise_file_limit(extra: int) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY:
        wanted = soft + extra if hard == resource.RLIM_INFINITY else min(soft + extra, hard)
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        except ValueError:
            pass  # macOS has a maximum below its hard limit
