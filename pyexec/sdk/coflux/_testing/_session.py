"""Connects one test to the node: runs its executions, and skips time while they all wait."""

from __future__ import annotations

import math
import re
import threading
import time
import urllib.parse
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any

from coflux import _errors, _failures
from coflux._client._client import Client
from coflux._durable._stack import current_frames
from coflux._parameters import unwrapped
from coflux._runtime._isolation._reports import Reports
from coflux._target import Target
from coflux._testing import _moved_clock, _process_state, _replay_check, _targets, _threads
from coflux._testing._clock import Clock, real_time
from coflux._testing._django_connections import DjangoConnections
from coflux._testing._errors import StuckError
from coflux._testing._node import Node
from coflux._testing._questions import Question, Questions
from coflux._testing._threads import Activity, Status
from coflux._testing._worker import Worker

# After this many real seconds without a message, threads that may be busy are treated as waiting.
GRACE_PERIOD = 1.0
_POLL_INTERVAL = 0.0005  # initial interval between thread status checks, in seconds
_MAX_POLL_INTERVAL = 0.02  # upper bound while the threads stay busy
_MAX_CHECKED_CALLS = 16  # the executions of each target that get the isolation check

_sleep = time.sleep  # tests often replace it


@dataclass
class Snapshot:
    """The current status of the node and the threads."""

    finished: list[str]  # the watched runs that have an outcome
    is_idle: bool  # nothing happens until time passes or the test acts
    next_timer: float | None  # seconds
    may_wake: bool  # a thread could still wake up spontaneously


class Session:
    """The executions of one test.

    fatal: the exceptions that abort the test if an execution raises them.
    """

    def __init__(self, node: Node, client: Client, fatal: tuple[type[BaseException], ...]) -> None:
        self._node, self._client, self._fatal = node, client, fatal
        self.clock = Clock()
        self.targets = _targets.Targets(self._declare)
        self.questions = Questions(client._post_once)
        self.zones: dict[int, str] = {}  # time zones, by scheduled time
        self._environment: dict[str, str] = {}  # the node's copy, for the declared secrets
        self._environment_lock = threading.Lock()
        self.checks_replay = False
        # The errors that only a future or an asyncio task has received, by the ID of the call.
        self.stored_errors: dict[str, str] = {}
        self._executions: Counter[_targets.Name] = Counter()
        self.attempts = 0  # the highest attempt number since the last wait began
        self.errors: dict[tuple[str, str], BaseException] = {}  # the first of each kind
        # The copies of each error that its callers have raised, by function.
        self._reraised: dict[tuple[str, str], dict[str, BaseException]] = {}
        self._failure: BaseException | None = None
        self._abandoned: set[str] = set()  # the steps whose further failures are secondary
        self._workers: dict[str, Worker] = {}
        self._suspended: set[str] = set()  # the steps whose next attempt continues a call
        self._replay_steps: dict[str, _replay_check.Step] = {}
        self._attempts: dict[str, _replay_check.Attempt] = {}  # the latest attempt, by step
        self._messages = 0  # incremented for each message to or from an execution
        self._closed = False
        self._patches = ExitStack()
        self._patches.enter_context(_threads.propagate_ownership())
        self._isolation_reports = Reports()
        self._django_connections = DjangoConnections()
        self._patches.callback(self._django_connections.close)
        node.on_message = self._on_message

    def close(self) -> None:
        """Stops all executions, and undoes the changes to the process."""
        self._closed = True
        with self._patches:
            try:
                self._node.call("pause", False)  # after this, no message starts an execution
            finally:
                self._node.on_message = None
                workers = list(self._workers.values())
                for worker in workers:
                    worker.kill()
                while not all(worker.stopped for worker in workers):
                    _sleep(_POLL_INTERVAL)
                self.targets.close()

    def _on_message(self, execution_id: str, message: dict[str, Any]) -> None:
        self._messages += 1
        if message.get("method") == "execute" and not self._closed:
            worker = Worker(self, message["params"])
            self._workers[execution_id] = worker
            worker.begin()
        elif match := self._workers.get(execution_id):
            match.deliver(message)

    # Implementation of the Host protocol.

    def send(self, worker: Worker, line: bytes) -> None:
        if not self._closed:
            self._node.send(worker.execution_id, line)
            self._messages += 1

    def serve(self, target: Target[..., Any]) -> None:
        self.targets.serve(target)
        self._sync_environment()

    def _declare(self, target: Target[..., Any]) -> None:
        try:
            self._node.call("declare", target.definition)
        except ValueError as exc:
            raise ValueError(f"a node would refuse {target!r}: {exc}") from None
        with self._environment_lock:
            for name in target.secrets:
                self._environment.setdefault(name, "")

    def _sync_environment(self) -> None:
        """Updates the node's environment, which supplies any secrets that the test has not set."""
        with self._environment_lock:
            current = {
                name: _process_state.original_variable(name) or "" for name in self._environment
            }
            if current != self._environment:
                self._node.call("set_environment", current)
                self._environment = current

    def set_secret(self, name: str, value: str) -> None:
        body = {"workspaceId": self._client._find_workspace(), "name": name, "value": value}
        self._client._post_once("/api/set_secret", body)

    def prepare(self, worker: Worker) -> Target[..., Any]:
        is_resuming = worker.step in self._suspended
        self._suspended.discard(worker.step)
        name = worker.job.module, worker.job.target
        target = self.targets.runnable(name, worker, counted=not is_resuming)
        worker.job.zone = self.zones.get(worker.job.scheduled_at or 0)
        worker.job.zone_offset = None
        self._executions[name] += 1
        worker.job.check_isolation = self._executions[name] <= _MAX_CHECKED_CALLS
        worker.job.isolation_reports = self._isolation_reports
        is_checked = self.checks_replay or target.strict
        if is_checked and target.kind == "workflow" and worker.replay.durable_run:
            self._check_replay(worker, target, is_resuming)
        else:
            self.attempts = max(self.attempts, int(worker.execution_id.rpartition(":")[2]))
        return target

    def inline_function(self, worker: Worker, target: Target[..., Any]) -> Callable[..., Any]:
        return self.targets.runnable((target.module, target.name), worker, counted=True).fn

    def _check_replay(self, worker: Worker, target: Target[..., Any], is_resuming: bool) -> None:
        if not is_resuming or worker.step not in self._replay_steps:
            # The default check interrupts a workflow only before it finishes.
            used = 0 if self.checks_replay else _replay_check.MAX_INTERRUPTIONS
            self._replay_steps[worker.step] = _replay_check.Step(interruptions=used)
            self.attempts += 1
        worker.clock_offset = _moved_clock.Offset(
            getattr(unwrapped(target.fn), "__globals__", None),
            int(worker.execution_id.rpartition(":")[2]) - 1,
        )
        location = _replay_check.format_location(*_targets.definition_site(target))
        self._attempts[worker.step] = worker.replay_check = _replay_check.Attempt(
            worker, self._replay_steps[worker.step], location, partial(self.fail, worker)
        )

    def raise_divergence(self) -> None:
        """Raises an error if a replay has replaced a call, and its attempt has not ended."""
        attempts, self._attempts = self._attempts, {}
        for step, attempt in list(attempts.items()):
            if error := attempt.divergence(has_ended=False):
                self._abandoned.add(step)
                raise error from None

    def on_question(self, input_id: str, question: Question) -> None:
        self.questions.record(input_id, question)

    def on_error(self, worker: Worker, exc: BaseException) -> None:
        if isinstance(exc, self._fatal) or _is_test_assertion(exc):
            worker.abort(exc)
        if isinstance(exc, Exception):
            is_first = self.errors.setdefault(_error_key(exc), exc) is exc
            if not is_first and _failures.remote_traceback(exc) is not None:
                self._reraised.setdefault(_error_key(exc), {})[worker.job.target] = exc

    def original_error(self, exc: BaseException) -> BaseException | None:
        """Returns the exception from which the node's copy was made, with its real frames."""
        original = self.errors.get(_error_key(exc))
        for copy in self._reraised.pop(_error_key(exc), {}).values():
            assert original is not None
            if (last := copy.__traceback__) is not None:  # put the caller's frames in front
                while last.tb_next is not None:
                    last = last.tb_next
                last.tb_next, original.__traceback__ = original.__traceback__, copy.__traceback__
        return original

    def on_main_thread_end(self) -> None:
        self._django_connections.close_unused()

    def on_exit(self, worker: Worker) -> None:
        if worker.will_resume:
            self._suspended.add(worker.step)
        self.send(worker, b'{"method":"exit","params":{}}\n')
        del self._workers[worker.execution_id]

    def fail(self, worker: Worker, exc: BaseException) -> None:
        """Makes the test raise an exception as soon as it waits for the mesh."""
        if worker.step not in self._abandoned:
            self._failure = self._failure or exc

    def abandon_steps(self) -> None:
        """Ignores further failures of the current steps, after their runs have been cancelled."""
        running = [worker.step for worker in list(self._workers.values())]
        self._abandoned.update(running, list(self._replay_steps))
        self._failure = None

    def take_failure(self) -> BaseException | None:
        failure, self._failure = self._failure, None
        return failure

    # Time.

    def set_paused(self, paused: bool) -> None:
        self.clock.set_paused(paused)
        self._node.call("pause", paused)

    def skip(self, seconds: float) -> None:
        milliseconds = max(math.ceil(seconds * 1000), 0)
        self.clock.skip(milliseconds / 1000)
        self._node.skip(milliseconds)
        for worker in list(self._workers.values()):
            worker.threads.wake_loops()

    def watch(self, runs: list[str]) -> Iterator[Snapshot]:
        """Yields the state whenever the mesh is idle, and at short intervals while it is busy."""
        self._sync_environment()
        interval, last_settled = _POLL_INTERVAL, real_time()
        messages, quiet_since = self._messages, real_time()
        while True:
            is_active = messages != self._messages or self.clock.paused
            if is_active:
                messages, quiet_since, interval = self._messages, real_time(), _POLL_INTERVAL
            is_quiet = real_time() - quiet_since >= GRACE_PERIOD
            limit = Activity.MIXED if is_quiet else Activity.TIMED
            is_waiting = not is_active and self._status(limit).activity <= limit
            if is_waiting or self._failure or real_time() - last_settled >= _MAX_POLL_INTERVAL:
                settled = self._node.call("settle", runs)
                last_settled, threads = real_time(), self._status(limit)
                timers = [] if threads.next_timer is None else [threads.next_timer]
                if settled["next_timer"] is not None:
                    timers.append(settled["next_timer"] / 1000)
                state = Snapshot(
                    settled["finished"],
                    is_waiting and threads.activity <= limit and messages == self._messages,
                    min(timers, default=None),
                    threads.activity >= (Activity.MIXED if is_quiet else Activity.TIMED),
                )
                yield state
                if state.is_idle and state.next_timer is not None:
                    continue
            _sleep(_MAX_POLL_INTERVAL if self.clock.paused else interval)
            interval = min(interval * 1.2, _MAX_POLL_INTERVAL)

    def _status(self, limit: Activity) -> Status:
        """Returns the combined status of all threads, or any status that exceeds the limit."""
        frames = current_frames()
        activity, timers = Activity.WAITING, []
        for worker in reversed(list(self._workers.values())):
            status = worker.threads.status(frames)
            activity = max(activity, Activity.BUSY if worker.channel.killed else status.activity)
            if activity > limit:
                break
            if status.next_timer is not None:
                timers.append(status.next_timer)
        return Status(activity, min(timers, default=None))

    def stuck_error(self, headline: str, runs: list[str], advice: str = "") -> StuckError:
        """Returns an error that lists what the runs are waiting for, as 'coflux why' does."""
        lines = [f"{headline}:"]
        for run in runs:
            query = {"workspaceId": self._client._find_workspace(), "runId": run}
            why = self._client._request("GET", f"/api/why?{urllib.parse.urlencode(query)}")
            lines += [f"  {self._explain(cause)}" for cause in why["causes"]]
        path = f"/topics/workspaces/{self._client._find_workspace()}/events"
        events = self._client._request("GET", path)
        if events["waits"] and events["pending"]:  # a key may be misspelled
            keys = list(dict.fromkeys(event["key"] for event in events["pending"]))
            lines.append(f"Undelivered events: {', '.join(map(repr, keys[:10]))}")
        return StuckError("\n".join([*lines, advice]).strip())

    def _explain(self, cause: dict[str, Any]) -> str:
        """Formats a cause with test-specific advice and the source location of the wait."""
        description: str = cause["sentence"]
        if match := re.search(r": respond with 'coflux inputs respond (\S+) ANSWER'", description):
            question = self.questions.text(match[1])
            description = description.replace(
                match[0], f" to {question!r}: use coflux_mesh.answer()"
            )
        description = description.replace(
            "'coflux events send KEY VALUE'", "coflux_mesh.send_event()"
        )
        worker = self._workers.get(cause.get("executionId", ""))
        location = worker.threads.location() if worker else None
        return f"{description} ({location})" if location else description


def _error_key(exc: BaseException) -> tuple[str, str]:
    return _errors.type_name(exc), str(exc)


def _is_test_assertion(exc: BaseException) -> bool:
    """Reports whether an assertion has failed in test code or a mock, and not in the workflow."""
    traceback = exc.__traceback__
    if not isinstance(exc, AssertionError) or traceback is None:
        return False
    while traceback.tb_next is not None:
        traceback = traceback.tb_next
    frame = traceback.tb_frame
    if frame.f_globals.get("__name__") == "unittest.mock":
        return frame.f_code.co_name != "_execute_mock_call"  # which raises a side_effect
    is_rewritten = "@pytest_ar" in frame.f_globals
    return is_rewritten and not str(frame.f_globals.get("__name__")).startswith("coflux.")
