"""Runs one execution in a thread, as an executor does in a process."""

from __future__ import annotations

import contextvars
import logging
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from typing import Any, NoReturn, Protocol

from coflux._base._job import Job
from coflux._errors import ExecutionCancelled
from coflux._execution import _context
from coflux._execution._parts import Ending, Function, Link, Pending, Streams
from coflux._handles import Execution
from coflux._local import _local
from coflux._parameters import is_async_generator
from coflux._runtime._executing import _execute, _unread
from coflux._runtime._executing._execution import DEPLOYED, Calls, Context, Logs, Process, Values
from coflux._runtime._filesystem._project_copy import ProjectCopy, library_defaults
from coflux._runtime._stopping import _unwind
from coflux._serialization._engine_paths import EnginePaths
from coflux._target import Target
from coflux._testing import _moved_clock, _process_state, _project
from coflux._testing._channel import ThreadChannel
from coflux._testing._clock import Clock, real_time
from coflux._testing._errors import Cancelled, Killed, is_cleaning_up
from coflux._testing._questions import Question
from coflux._testing._replay_check import Attempt
from coflux._testing._threads import Threads

# Seconds that threads get to finish after the result, and to unwind after a kill.
_LINGER, _UNWIND_TIMEOUT = 5.0, 0.25
# The settings of a job that would affect the whole process.
_PROCESS_SETTINGS = ("working_dir", "temp_dir", "secrets", "environment", "processors")
_LOG_LEVELS = {0: logging.DEBUG, 2: logging.INFO, 4: logging.WARNING}

_logger = logging.getLogger("coflux.run")
_logger.setLevel(logging.DEBUG)
_sleep = time.sleep  # tests often replace it

_current: contextvars.ContextVar[Context | None] = contextvars.ContextVar(
    "coflux_execution", default=None
)
_context.use_threads(_current)


class Host(Protocol):
    """The interface through which a worker accesses the test."""

    clock: Clock
    stored_errors: dict[str, str]

    def send(self, worker: Worker, line: bytes) -> None: ...
    def serve(self, target: Target[..., Any]) -> None: ...
    def prepare(self, worker: Worker) -> Target[..., Any]: ...
    def inline_function(self, worker: Worker, target: Target[..., Any]) -> Callable[..., Any]: ...
    def on_question(self, input_id: str, question: Question) -> None: ...
    def on_error(self, worker: Worker, exc: BaseException) -> None: ...
    def on_main_thread_end(self) -> None: ...
    def on_exit(self, worker: Worker) -> None: ...
    def fail(self, worker: Worker, exc: BaseException) -> None: ...


class Worker(Context):
    """An execution and its threads."""

    channel: ThreadChannel

    def __init__(self, host: Host, job: dict[str, Any]) -> None:
        super().__init__(
            process=_Process,
            link=_Link,
            ending=_Ending,
            pending=_Pending,
            values=_Values,
            logs=_Logs,
            calls=_Calls,
        )
        for part in vars(self).values():
            if isinstance(part, _WorkerPart):
                part.worker = self
        self.assign(
            ThreadChannel(
                lambda line: host.send(self, line), self._before_request, self._on_warning
            ),
            Job({name: value for name, value in job.items() if name not in _PROCESS_SETTINGS}),
        )
        self.fields = job
        self.host = host
        self.process.clock = host.clock
        # Replays would dominate the time of a test with a polling loop.
        self.replay.max_replayed_calls = 2500
        # The delay would cost each wait another jump of the clock.
        self.replay.delays_deadlines = False
        self.step = self.execution_id.rpartition(":")[0]
        self.threads = Threads(self.channel, host.clock, lambda: _current.set(self))
        self.replay_check: Attempt | None = None
        self.clock_offset: _moved_clock.Offset | None = None  # set by check_replay
        self.will_resume = False  # it has been suspended, and the next attempt continues the call
        self.telemetry.explain = self._explain
        self._suspensions: dict[int, bool] = {}  # will_resume, by ID of a suspending request
        self._cleanup = ExitStack()
        self._lock = threading.Lock()  # guards _cleanup and the next three attributes
        self._released = False  # the node expects it to exit
        self._stopped = False
        self._exited = False
        self._thread = threading.Thread(
            target=self._main, name=f"coflux {job['target']} {self.execution_id}", daemon=True
        )
        self.threads.started.append(self._thread)

    def begin(self) -> None:
        self._thread.start()

    def _main(self) -> None:
        self.process.main_thread = threading.get_ident()
        # This is a daemon thread, but the threads that it starts must not inherit the flag.
        vars(self._thread)["_daemonic"] = False
        try:
            try:
                self.threads.run(self._run)
            finally:
                if self.telemetry.span is not None and self.channel.killed:
                    self.telemetry.span.stop(
                        "interrupted" if self.channel.error is Cancelled else "stopped"
                    )
                self.host.on_main_thread_end()
        except BaseException as exc:
            if not self.channel.killed and not isinstance(exc, Killed):
                self.host.fail(self, exc)
            self.kill()
        if not self.channel.killed:
            self._mark_stopped()

    def _run(self) -> None:
        project = _project.copied_project(self.job.module)
        variables = library_defaults(_process_state.original_variable) if project else {}
        with self._lock:
            self.channel.raise_if_killed()
            self._cleanup.enter_context(
                _process_state.secrets_in_environment(
                    variables | (self.fields.get("secrets") or {})
                )
            )
        self.process.owns_directory = _process_state.enter_directory(self.fields["working_dir"])
        if project and self.process.owns_directory:
            self.process.project_copy = ProjectCopy(project, self.fields["working_dir"])
        target = self.host.prepare(self)
        if target.shared_calls:  # refuse what a shared process would
            yields = is_async_generator(target.fn)
            self.channel.share(self.process.main_thread, self.fields["working_dir"], yields)
        _execute.run_job(self, lambda module, name: target)
        self.channel.drain()  # until its streams have ended
        deadline = real_time() + _LINGER
        for thread in self.threads.started[1:]:
            if not thread.daemon:
                thread.join(max(deadline - real_time(), 0))

    # Messages from the node.

    def deliver(self, message: dict[str, Any]) -> None:
        if message.get("method") == "interrupt":
            if not self.channel.killed:
                self.channel.error = Cancelled
            self.release(kill=True)
            return
        if message.get("method") in ("kill", "eof"):
            self.release(kill=message["method"] == "kill" or not self.link.finished)
            return
        if "id" in message:
            if self.replay_check is not None:
                self.replay_check.on_reply(message)
            will_resume = self._suspensions.pop(message["id"], None)
            if will_resume is not None and not message.get("error") and not message["result"]:
                self.will_resume = will_resume
                self.kill()
        self.channel.deliver(message)

    def release(self, *, kill: bool) -> None:
        """Lets the execution exit, once its threads have stopped."""
        with self._lock:
            self._released = True
        if kill:
            self.kill()
        else:
            self.channel.end(killed=False)
        if self._stopped:
            _start_helper(self._exit_if_ready)  # the thread that reads from the node must not write

    # Shutdown.

    def kill(self) -> None:
        """Disconnects the execution from the node, and stops its threads."""
        was_killed = self.channel.killed
        self.channel.end(killed=True)
        if not was_killed:
            self.threads.wake_loops()
            _start_helper(self._stop_threads)

    def _stop_threads(self) -> None:
        deadline = real_time() + _UNWIND_TIMEOUT
        while self.threads.interrupt() and (real_time() < deadline or self._is_unwinding()):
            if self._thread.is_alive():
                self._thread.join(0.002)
            else:
                _sleep(0.002)
            if real_time() > deadline + _LINGER:
                break
        self._mark_stopped()

    def _is_unwinding(self) -> bool:
        """Reports whether the main thread is running or cleaning up, and not just blocked."""
        return self._thread.is_alive() and (
            is_cleaning_up(self._thread) or not self.threads.is_main_asleep()
        )

    def _mark_stopped(self) -> None:
        with self._lock:
            self._stopped = True
            self._cleanup.close()
        self._exit_if_ready()

    def _exit_if_ready(self) -> None:
        with self._lock:
            should_exit = self._stopped and self._released and not self._exited
            self._exited = self._exited or should_exit
        if should_exit:
            self.host.on_exit(self)

    @property
    def stopped(self) -> bool:
        """Whether its threads have stopped, or have been abandoned."""
        return self._stopped

    def interrupt(self) -> NoReturn:
        """Ends the attempt, so that the next one replays it."""
        self.will_resume = True
        self.channel.request("suspend", {"execution_id": self.execution_id, "replays": True})
        self.process.exit()

    def _explain(self, exc: BaseException | None) -> None:
        self.channel.raise_if_killed()
        if exc is not None:
            if self.isolation is not None and self.isolation.error is not None:
                self.abort(self.isolation.error)
            self.host.on_error(self, exc)

    def abort(self, exc: BaseException) -> NoReturn:
        """Fails the test, without letting the workflow handle or retry the error."""
        self.host.fail(self, exc)
        self.process.exit()

    def _before_request(self, number: int, method: str, params: dict[str, Any]) -> None:
        """Runs just before a request is sent, after the observations that precede it."""
        if method == "suspend":
            self._suspensions[number] = bool(params.get("replays") or params.get("stream_wait"))
        elif method == "select" and params.get("suspend"):
            self._suspensions[number] = True
        if self.replay_check is not None and not self.will_resume:
            self.replay_check.before_request(number, method, params)

    def _on_warning(self, warning: str) -> None:
        _logger.warning("%s", warning)
        if self.replay_check is not None:
            self.replay_check.on_warning(warning)


class _WorkerPart:
    """A part that behaves differently than in an execution with its own process."""

    worker: Worker


class _Process(Process, _WorkerPart):
    """The threads of a worker, which stand in for its process."""

    owns_process = False

    def exit(self) -> NoReturn:
        self.worker.kill()
        self.worker.channel.unwind()

    def start_thread(self, function: Callable[..., object], *args: object) -> None:
        thread = threading.Thread(target=function, args=args, daemon=True)
        self.worker.threads.internal.add(thread)
        thread.start()

    def thread_count(self) -> int:
        return len(self.worker.threads.secondary_threads())

    def is_only_thread(self) -> bool:
        return threading.get_ident() == self.main_thread and all(
            thread.daemon for thread in self.worker.threads.secondary_threads()
        )


class _Link(Link, _WorkerPart):
    """Adapts requests to the test's node and clock, and reports questions to the test."""

    def start(self, method: str, params: Mapping[str, object]) -> int:
        params = dict(params)
        if method == "submit_execution":
            params.pop("requires", None)  # the node has no tags
        elif method == "start_run":
            params["requires"] = {}
        elif method == "suspend":
            wake_at = params.pop("execute_after", None)
            if isinstance(wake_at, int) and "delay" not in params:
                params["delay"] = max(wake_at - int(self.worker.process.clock.time() * 1000), 0)
        return super().start(method, params)

    def request(self, method: str, params: Mapping[str, object]) -> Any:
        if method != "submit_input" or "template" not in params:
            return super().request(method, params)
        question = Question.from_request(dict(params))
        reply = super().request(method, params)
        try:
            self.worker.host.on_question(reply["input_id"], question)
        except BaseException as exc:
            self.worker.channel.raise_if_killed()
            self.worker.abort(exc)
        return reply


class _Ending(Ending, _WorkerPart):
    """Shows the outcome to the replay check."""

    def end(self, method: str, params: dict[str, object], linger: float) -> None:
        if self.worker.replay_check is not None:
            self.worker.replay_check.before_end(params)
        super().end(method, params, linger)


class _Values(Values, _WorkerPart):
    """Uses the directories of the job, which the process may not have entered."""

    @property
    def paths(self) -> EnginePaths:
        fields = self.worker.fields
        self._paths.directories = fields["working_dir"], fields.get("temp_dir", ""), DEPLOYED
        return self._paths

    def download_directory(self) -> str:
        return os.path.dirname(str(self.worker.fields["working_dir"]))


class _Logs(Logs, _WorkerPart):
    """Writes to the logging module, whose records pytest captures."""

    def log(self, level: int, template: str | None, values: dict[str, object]) -> None:
        if self.worker.channel.error is not Cancelled:
            self.worker.channel.raise_if_killed()
        template = template or ""
        others = [f"{key}={value}" for key, value in values.items() if f"{{{key}}}" not in template]
        text = " ".join([_local.fill_template(template, values), *others]).strip()
        _logger.log(_LOG_LEVELS.get(level, logging.ERROR), "%s", text, stacklevel=3)


class _Calls(Calls, _WorkerPart):
    """Lets the test serve, replace and observe what the function calls."""

    def map_items(
        self, target: Target[..., Any], items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]:
        return (
            items
            if self.worker.replay_check is None
            else self.worker.replay_check.map_items(target, items)
        )

    def inline_function(self, target: Target[..., Any]) -> Callable[..., Any]:
        return self.worker.host.inline_function(self.worker, target)

    def serve(self, target: Target[..., Any]) -> None:
        if self.worker.channel.error is Cancelled:
            _logger.warning("%s", _unwind.describe_refusal(self.worker.function))
        self.worker.channel.raise_if_killed()
        try:
            self.worker.host.serve(target)
        except (ValueError, LookupError) as exc:
            self.worker.abort(exc)


class _Pending(Pending, _WorkerPart):
    """Reports to the test the errors that the function has not read."""

    def __init__(self, link: Link, function: Function, streams: Streams) -> None:
        super().__init__(link, function, streams)
        self._stored_errors: dict[str, str] = {}  # as in Session, until the function has returned

    def note_stored_error(self, handle: Any, error: BaseException) -> None:
        if isinstance(handle, Execution) and not isinstance(error, ExecutionCancelled):
            reason = f"{type(error).__name__}: {error}"
            self._stored_errors[handle.id] = f"{handle.target}: {reason}"

    def waive(self, names: list[str]) -> None:
        for name in names:
            self._stored_errors.pop(name, None)
        super().waive(names)

    def settle(self) -> None:
        if not self.worker.function.written_state:  # otherwise the run fails with them
            for handle, error in _unread.find_unretrieved(self.worker):
                self.note_stored_error(handle, error)
        super().settle()
        if not self.worker.function.written_state:
            self.worker.host.stored_errors.update(self._stored_errors)
        self._stored_errors.clear()


def _start_helper(function: Callable[[], None]) -> None:
    """Calls a function in a thread that belongs to no execution."""
    thread = threading.Thread(target=function, name="coflux helper", daemon=True)
    contextvars.Context().run(thread.start)
