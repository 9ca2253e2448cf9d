"""Run, the future of a submitted workflow, and the thread that polls for results."""

from __future__ import annotations

import concurrent.futures
import contextlib
import html
import logging
import os
import threading
import time
import urllib.parse
import weakref
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, TypeVar

from coflux import _costs, _errors
from coflux._base import _foreign_names
from coflux._client import _cost_report, _progress, _threads, _values
from coflux._client._awaiting import PendingOutcome
from coflux._client._errors import ClientConnectionError, not_found, reword
from coflux._client._follow import Follower
from coflux._client._per_process import PerProcess
from coflux._client._transport import Aborted, Call
from coflux._local import _local
from coflux._values import _codec

if TYPE_CHECKING:
    from coflux._client._client import Client
    from coflux._target import Target

T = TypeVar("T")
O = TypeVar("O")

# The long-poll timeout in seconds, and the max number of runs in one request.
POLL_TIMEOUT, MAX_RUNS_PER_POLL = 5.0, 1000

# Max seconds until a new run is polled without a waiter. A view usually drops its run sooner, and
# so makes no request besides the submission.
POLL_DELAY = 0.05

_UNMASK_HINT = "With the worker or admin role, result(unmask=True) returns the real result"

_log = logging.getLogger("coflux")


class Run(concurrent.futures.Future[T]):
    """A run that a client has started, as a future. Its `id` attribute is the run ID.

    `await run` works, and so do concurrent.futures.wait and as_completed.

    If a node dies, the client fails over to another one.
    """

    _pending: PendingOutcome | None = None

    def __init__(self, client: Client, run_id: str, pending: PendingOutcome | None = None) -> None:
        self._initialize(client, run_id, [])
        self._pending = pending
        self._poller.add_later(self)

    def _initialize(self, client: Client, run_id: str, group: list[weakref.ref[Run[Any]]]) -> None:
        self._group = group  # the runs whose polling starts with that of this one
        self._conditions = PerProcess(threading.Condition)
        self._polled_by = os.getpid()  # the process whose poller has the run; see _condition
        self._checked_by = 0  # the process that has asked the mesh whether it has finished
        self._final_status = ""
        super().__init__()
        self.id = run_id
        self._client, self._poller = client, client._poller
        self._logged_reasons: set[str] = set()  # reasons for being queued
        self._decode_lock = PerProcess(threading.Lock)
        self._decoded: dict[bool, T] = {}  # the value, by whether it is unmasked
        self._callbacks_pid = os.getpid()
        self._state = "RUNNING"
        self._polled_by = 0

    @property
    def _condition(self) -> threading.Condition:
        """The lock of the future. Its first use in each process starts polling.

        This is the only hook that concurrent.futures.wait and as_completed offer.
        """
        condition = self._conditions.get()
        if self._polled_by != (pid := os.getpid()):
            with condition:
                if self._callbacks_pid != pid:  # the parent process calls its own
                    self._callbacks_pid = pid
                    vars(self).update(_done_callbacks=[], _waiters=[])
            self._polled_by = pid
            self._poller.add(self)
            group, self._group[:] = self._group[:], []
            for reference in group:
                if (run := reference()) is not None:
                    self._poller.add(run)
        return condition

    @_condition.setter
    def _condition(self, _: threading.Condition) -> None:
        """Ignores the lock that Future.__init__ creates."""

    def result(self, timeout: float | None = None, *, unmask: bool = False) -> T:
        """Waits for the run to finish, and returns the workflow's result or raises its exception.

        timeout: how many seconds to wait; None means forever. On timeout, TimeoutError is raised
            and the run continues.
        unmask: whether to return the secrets in the result, which are otherwise replaced with
            `***` and cause a warning. This needs the worker or admin role, and is audited.
        """
        outcome: Any = self._outcome(super().result, timeout)
        with self._decode_lock.get():
            if unmask not in self._decoded:
                mesh, workspace = self._client._mesh, self._client._find_workspace()
                if unmask:
                    body = {"workspaceId": workspace, "executionId": self.id}
                    outcome = self._client._request("POST", "/api/unmask_result", body)
                    if outcome["status"] != "completed":
                        raise RuntimeError(f"run {self.id} was rerun, and has no result now")
                try:
                    self._decoded[unmask] = _values.receive(mesh, outcome, workspace, _UNMASK_HINT)
                except _errors.ClassChanged as exc:
                    remedy = f"compute it again with 'coflux runs rerun {self.id}'"
                    raise exc.about(f"the result of run {self.id}", remedy) from None
        return self._decoded[unmask]

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Waits for the run to finish, and returns the workflow's exception, or None.

        timeout: as for result().
        """
        return self._outcome(super().exception, timeout)

    def _outcome(self, wait: Callable[[float | None], O], timeout: float | None) -> O:
        if timeout is not None and timeout <= 0:
            self.done()  # there is no time for a poll
            remaining: float | None = timeout
        else:
            remaining = self._read_pending(timeout)
        try:
            return wait(remaining)
        except concurrent.futures.TimeoutError:
            if super().done():
                raise  # raised by the workflow itself
            raise TimeoutError(
                f"run {self.id} has not finished after {timeout} seconds; it continues"
            ) from None

    def _read_pending(self, timeout: float | None) -> float | None:
        """Completes the run if its submission's response has the outcome. Returns the time left."""
        mesh = self._client._mesh
        if self._polled_by or self._state != "RUNNING":
            return timeout
        mesh.habit.record_wait(self.id)
        started_at = time.monotonic()
        if self._pending is not None and (status := self._pending.read(timeout)) is not None:
            self._polled_by = os.getpid()  # so that _condition starts no poll
            try:
                self._poller.update(self, status)
            finally:
                self._poller.add(self)  # it is still running only after a KeyboardInterrupt
            mesh.discover_nodes(wait=False)
        return None if timeout is None else max(timeout - (time.monotonic() - started_at), 0)

    def __await__(self) -> Generator[Any, None, T]:
        return self._await_result().__await__()

    async def _await_result(self) -> T:
        """Awaits result(). Cancelling the waiting task does not cancel the run."""
        import asyncio

        loop = asyncio.get_running_loop()
        finished = loop.create_future()

        def wake() -> None:
            if not finished.done():
                finished.set_result(None)

        def on_done(_: object) -> None:
            try:
                loop.call_soon_threadsafe(wake)
            except RuntimeError:
                pass  # the loop is closed, so there is no waiter

        self.add_done_callback(on_done)
        await finished
        return await _threads.to_thread(self.result)  # the value may need downloading

    def add_done_callback(self, fn: Callable[[concurrent.futures.Future[T]], object]) -> None:
        """Calls a function with the run when it has finished, in one of the client's threads.

        fn: the function.
        """
        if getattr(fn, "__module__", "") == "asyncio.tasks":
            # The callback would run in the wrong thread, and asyncio.wait would never return.
            raise TypeError(
                "asyncio.wait takes tasks: pass asyncio.ensure_future(run) for each run"
            )
        self._poller.retain(self)
        super().add_done_callback(fn)

    def cancel(self, *, force: bool = False) -> bool:
        """Cancels the run and everything it has called, so that result() raises ExecutionCancelled.

        Returns False if it has already finished.

        force: whether to end workflows that have `cleanup=` without a clean-up, or during it.
        """
        status = self._fetch_status()
        if status.get("result") is not None:
            return False
        body = {"workspaceId": self._client._find_workspace(), "executionId": status["executionId"]}
        if force:
            body["force"] = True
        self._client._request("POST", "/api/cancel_execution", body)
        self._checked_by = 0
        return True

    def done(self) -> bool:
        """Returns whether the run has finished, so that result() does not wait.

        The first call asks the mesh. After that, a background thread keeps the answer up to date.
        """
        if not super().done() and self._checked_by != os.getpid():
            self._poller.check(self)
        return super().done()

    def running(self) -> bool:
        """Returns whether the run has started and not finished. A queued run is not running."""
        return not self.done() and self.status == "running"

    def cancelled(self) -> bool:
        """Returns whether the run was cancelled."""
        return self.done() and self._final_status == "cancelled"

    @property
    def status(self) -> str:
        """The current status: queued, running, completed, failed, cancelled or abandoned."""
        return str(self._fetch_status()["status"])

    def _fetch_status(self) -> dict[str, Any]:
        status: dict[str, Any] = self._client._run_statuses([self.id])[self.id]
        if status["status"] == "missing":
            raise not_found(*status["reasons"])
        if status.get("result") is not None:
            self._checked_by = 0  # done() must agree, even if the poller is behind
        return status

    @property
    def progress(self) -> _progress.RunProgress:
        """How far the run has come: `count` of `total` items, a `message`, and `waiting`.

        The numbers are those of the current progress() loop, or of the workflow's current map. The
        total is None if it is unknown. `waiting` is true while the run waits for a person, and the
        message is then the question.
        """
        return _progress.fetch_progress(self._client, self.id)

    def questions(self) -> list[_progress.Question]:
        """Returns the questions that the run is waiting for, oldest first.

        Each has an `id`, one line of `text`, and the JSON `schema` of its answer or None. Its
        methods `answer(value)` and `dismiss()` need the submit role.
        """
        return _progress.fetch_questions(self._client, self.id)

    def follow(self, task: Target[..., Any] | str, offset: str | None = None) -> Follower:
        """Follows the streams that a task writes in this run. Use it with `for` or `async for`.

        Each event has a `kind` and an `offset`. An "item" has a `value`. An "end" follows the last
        item of a call. An "abort" has the `error` that cut a stream short; a retry starts again
        from its first item. The loop ends with the run, and raises its exception if it has failed.

        task: the task or workflow with `yield`, or its name, as "module/name" or "name".
        offset: the offset of the last event that was received; None starts at the beginning.
        """
        name = task if isinstance(task, str) else f"{task.module}/{task.name}"
        return Follower(self._client, self.id, name, offset)

    def logs(self) -> list[str]:
        """Returns the lines that the run has printed and logged so far, oldest first.

        Logs of the workflows that it called are not included.
        """
        lines: list[str] = []
        query = {"run": self.id}
        while True:
            page = self._client._request("GET", f"/logs?{urllib.parse.urlencode(query)}")
            lines += [format_line(entry).strip() for entry in page["logs"]]
            if not page["cursor"]:
                return lines
            query["after"] = page["cursor"]

    def costs(self, by: str = "task") -> list[_costs.Cost]:
        """Returns the resource usage of the run's finished attempts, excluding child runs.

        by: what to group by: "task" or "node".
        """
        return _cost_report.fetch(self._client, by, runId=self.id)

    def __reduce__(self) -> tuple[object, ...]:
        raise TypeError(
            f"{self!r} cannot be sent to another process. Pass its id or its result() instead"
        )

    @property
    def url(self) -> str:
        """The URL of the run's page in the web UI."""
        return self._client._run_url(self.id)

    if not TYPE_CHECKING:  # type checkers would accept any attribute

        def __getattr__(self, name):
            if name in _foreign_names.RUN_METHODS:
                raise AttributeError(f"a run has no {name!r}: {_foreign_names.RUN_METHODS[name]}")
            return object.__getattribute__(self, name)  # raises the usual error

    def __repr__(self) -> str:
        return f"<Run {self.id}>"

    def _repr_html_(self) -> str:
        """Shows the run in a notebook, without contacting the mesh."""
        if not super().done():
            status = "in progress"
        elif (error := self.exception()) is None:
            status = "completed"
        else:
            status = "cancelled" if self.cancelled() else f"failed: {error}"
        link = f'<a href="{html.escape(self.url)}" target="_blank">{html.escape(self.id)}</a>'
        return f"Run {link}: {html.escape(status)}"


def lazy_runs(client: Client, run_ids: list[str]) -> list[Run[Any]]:
    """Returns runs that are polled in groups, and only once the program uses one of the group."""
    runs: list[Run[Any]] = []
    for start in range(0, len(run_ids), MAX_RUNS_PER_POLL):
        group: list[weakref.ref[Run[Any]]] = []
        for run_id in run_ids[start : start + MAX_RUNS_PER_POLL]:
            runs.append(run := Run.__new__(Run))
            run._initialize(client, run_id, group)
            group.append(weakref.ref(run))
    return runs


def format_line(entry: dict[str, Any]) -> str:
    """Returns the text of a log line."""
    values = {
        key: _codec.decode(value.get("data", "..."), []) for key, value in entry["values"].items()
    }
    template = entry["template"] or ""
    extras = [f"{key}={value}" for key, value in values.items() if f"{{{key}}}" not in template]
    return " ".join([_local.fill_template(template, values), *extras])


class RunPoller:
    """Completes the runs of a client. A forked process polls only the runs that it uses."""

    def __init__(self, client: Client) -> None:
        self._process = PerProcess(lambda: _ProcessPoller(client))

    def add(self, run: Run[Any]) -> None:
        """Starts polling a run."""
        self._process.get().add(run)

    def add_later(self, run: Run[Any]) -> None:
        """Starts polling a run after POLL_DELAY, if the program still references it."""
        self._process.get().add_later(run)

    def retain(self, run: Run[Any]) -> None:
        """Polls a run until it has finished, even if the program no longer references it."""
        self._process.get().add(run, retain=True)

    def update(self, run: Run[Any], status: dict[str, Any]) -> None:
        """Completes a run with a status that has arrived without a poll."""
        self._process.get()._update({run.id: status}, [run])

    def check(self, run: Run[Any]) -> None:
        """Completes a run now if it has finished. The same request checks other new runs."""
        self._process.get().check(run)


class _ProcessPoller:
    """Polls, in a single thread, the runs that the program still references.

    The thread exits when no runs remain.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._lock = threading.Lock()  # never held while the lock of a run is acquired
        self._runs: weakref.WeakSet[Run[Any]] = weakref.WeakSet()
        self._retained: set[Run[Any]] = set()  # strong references to runs with callbacks
        self._delayed: list[weakref.ref[Run[Any]]] = []  # not empty while _add_delayed is due
        self._unchecked: weakref.WeakSet[Run[Any]] = weakref.WeakSet()
        self._thread: threading.Thread | None = None
        self._call = Call()

    def add(self, run: Run[Any], retain: bool = False) -> None:
        if run._pending is not None:
            run._pending.close()
        with self._lock:
            if run._state != "RUNNING":
                return
            if retain:
                self._retained.add(run)
            if run in self._runs:
                return
            self._runs.add(run)
            self._unchecked.add(run)
            if self._thread is None:
                self._thread = _start_thread(self._poll_loop)
            self._call.abort()  # restart the poll to include this run

    def add_later(self, run: Run[Any]) -> None:
        with self._lock:
            if not self._delayed:
                try:
                    _start_thread(self._add_delayed)
                except RuntimeError:
                    return  # the interpreter is exiting, which must not fail a submission
            self._delayed.append(weakref.ref(run))
            self._unchecked.add(run)

    def check(self, run: Run[Any]) -> None:
        runs, pid = [run], os.getpid()
        with self._lock, contextlib.suppress(KeyError):  # none are left
            while len(runs) < MAX_RUNS_PER_POLL:
                other = self._unchecked.pop()
                # The callbacks of other runs must not be called in this thread.
                if other is not run and other._checked_by != pid and other not in self._retained:
                    runs.append(other)
        statuses = self._client._run_statuses(list({run.id for run in runs}))
        ended = {
            run_id: status
            for run_id, status in statuses.items()
            if status.get("result") is not None or status.get("status") == "missing"
        }
        if run.id in ended and run in self._retained:
            # Its callbacks may need a lock that this thread holds, so wait only for its state.
            thread = _start_thread(lambda: self._update(ended, runs))
            while thread.is_alive() and not concurrent.futures.Future.done(run):
                thread.join(0.005)
        else:
            self._update(ended, runs)
        for checked in runs:
            checked._checked_by = pid

    def _add_delayed(self) -> None:
        time.sleep(POLL_DELAY)
        with self._lock:
            delayed, self._delayed = self._delayed, []
        for reference in delayed:
            run = reference()
            # A thread that reads the outcome starts the poll itself if none arrives.
            if run is not None and not (run._pending and run._pending.is_reading):
                self.add(run)

    def _poll_loop(self) -> None:
        blocking = True
        while True:
            # Let bursts of submissions coalesce.
            time.sleep(min(len(self._runs), MAX_RUNS_PER_POLL) / 20_000)
            with self._lock:
                runs = list(self._runs)
                if not runs:
                    self._thread = None
                    return
                self._call = Call()
            try:
                self._poll(runs, blocking)
                blocking = True
            except Aborted:
                # The next poll returns immediately, so frequent additions cannot starve results.
                blocking = False
            except ClientConnectionError as exc:
                for run in runs:
                    message = f"run {run.id} may still be running, but {exc}"
                    self._complete(run, reword(exc, ConnectionError, message))
            except Exception as exc:
                for run in runs:
                    self._complete(run, exc)
            del runs

    def _poll(self, runs: list[Run[Any]], blocking: bool) -> None:
        """Fetches the status of the runs. A blocking poll waits for the first outcome."""
        for start in range(0, len(runs), MAX_RUNS_PER_POLL):
            polled = runs[start : start + MAX_RUNS_PER_POLL]
            chunk = list({run.id for run in polled})
            if blocking:
                statuses = self._client._run_statuses(
                    chunk, POLL_TIMEOUT if len(runs) <= MAX_RUNS_PER_POLL else 0.1, self._call
                )
            else:
                statuses = self._client._run_statuses(chunk, call=Call())  # never aborted
            self._update(statuses, polled)
        self._client._mesh.discover_nodes()

    def _update(self, statuses: dict[str, Any], runs: list[Run[Any]]) -> None:
        for run in runs:
            if run.id not in statuses:
                continue
            status = statuses[run.id]
            if status.get("status") == "missing":
                self._complete(run, not_found(*status["reasons"]))
            elif status.get("result") is not None:
                if run._state == "RUNNING":
                    run._final_status = status["status"]
                try:
                    self._complete(run, _values.failure(self._client._mesh, status), status)
                except Exception as exc:
                    self._complete(run, exc)
            else:
                for reason in status.get("reasons", ()):
                    if reason not in run._logged_reasons:
                        run._logged_reasons.add(reason)
                        _log.warning("run %s is queued: %s", run.id, reason)

    def _complete(self, run: Run[Any], error: BaseException | None, outcome: object = None) -> None:
        with contextlib.suppress(concurrent.futures.InvalidStateError):  # already completed
            run.set_exception(error) if error is not None else run.set_result(outcome)
        with self._lock:
            self._unchecked.discard(run)
            self._runs.discard(run)
            self._retained.discard(run)


def _start_thread(function: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=function, name="coflux-client", daemon=True)
    thread.start()
    return thread
