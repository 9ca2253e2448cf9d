"""The runs that a client has started, as futures, and the thread that waits for them."""

from __future__ import annotations

import asyncio
import concurrent.futures
import logging
import os
import threading
import time
import urllib.parse
import weakref
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, TypeVar

from coflux import _costs, _errors, _local
from coflux._client import _cost_report, _values
from coflux._client._transport import Call, Aborted
from coflux._serialization import _codec

if TYPE_CHECKING:
    from coflux._client._client import Client

T = TypeVar("T")
O = TypeVar("O")

# Seconds after which a node says how runs stand that are not over, and the number of runs that one request waits for.
POLL_TIMEOUT, MAX_RUNS_PER_POLL = 5.0, 1000

_log = logging.getLogger("coflux")


class Run(concurrent.futures.Future[T]):
    """A run that a client has started, as a future. `await run` works, and so do concurrent.futures.wait and as_completed.

    If the node that the client asks dies, another one answers.
    """

    def __init__(self, client: Client, run_id: str) -> None:
        super().__init__()
        self.id = run_id
        self._client = client
        self._logged_reasons: set[str] = set()  # the reasons for which it is queued
        self._decoding = threading.Lock()
        self._decoded: list[T] = []  # the value, once it was asked for
        self.set_running_or_notify_cancel()
        client._watch.add(self)

    def result(self, timeout: float | None = None) -> T:
        """Waits for the end, and returns what the workflow returned or raises what it raised.

        timeout: for how many seconds to wait; None means for ever. Then it raises TimeoutError, and the run goes on.
        """
        outcome: Any = self._outcome(super().result, timeout)
        with self._decoding:
            if not self._decoded:
                self._decoded.append(_values.receive(self._client._mesh, outcome, self._client._find_workspace()))
        return self._decoded[0]

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Waits for the end, and returns the exception that the workflow raised, or None.

        timeout: as for result().
        """
        return self._outcome(super().exception, timeout)

    def _outcome(self, wait: Callable[[float | None], O], timeout: float | None) -> O:
        self._client._watch.add(self)  # nothing waits for it in a process that was forked since
        try:
            return wait(timeout)
        except concurrent.futures.TimeoutError:
            if self.done():
                raise  # the workflow's own
            raise TimeoutError(f"run {self.id} was not over after {timeout} seconds; it goes on") from None

    def __await__(self) -> Generator[Any, None, T]:
        return self._awaited().__await__()

    async def _awaited(self) -> T:
        """As result(). If the waiting task is cancelled, the run goes on."""
        loop = asyncio.get_running_loop()
        finished = loop.create_future()

        def wake() -> None:
            if not finished.done():
                finished.set_result(None)

        def ended(_: object) -> None:
            try:
                loop.call_soon_threadsafe(wake)
            except RuntimeError:
                pass  # the loop was closed, so nothing waits any more

        self.add_done_callback(ended)
        await finished
        return await asyncio.to_thread(self.result)  # the value may have to be fetched

    def add_done_callback(self, fn: Callable[[concurrent.futures.Future[T]], object]) -> None:
        """Has a function called with the run when it is over, in a thread of the client.

        fn: the function.
        """
        if getattr(fn, "__module__", "") == "asyncio.tasks":  # it would be called in the wrong thread, and asyncio.wait never return
            raise TypeError("asyncio.wait takes tasks: give it asyncio.ensure_future(run) for each run")
        self._client._watch.keep(self)
        super().add_done_callback(fn)

    def cancel(self) -> bool:
        """Cancels the run with all that it has called. Returns False if it was over. Its result is ExecutionCancelled then."""
        status = self._fetch_status()
        if status.get("result") is not None:
            return False
        body = {"workspaceId": self._client._find_workspace(), "executionId": status["executionId"]}
        self._client._ask("POST", "/api/cancel_execution", body)
        return True

    def cancelled(self) -> bool:
        """Whether the run has ended because it was cancelled."""
        return self.done() and isinstance(self.exception(), _errors.ExecutionCancelled)

    @property
    def status(self) -> str:
        """How the run stands now: queued, running, completed, failed, cancelled or abandoned."""
        return str(self._fetch_status()["status"])

    def _fetch_status(self) -> dict[str, Any]:
        status: dict[str, Any] = self._client._run_statuses([self.id])[self.id]
        if status["status"] == "missing":
            raise LookupError(*status["reasons"])
        return status

    def logs(self) -> list[str]:
        """The lines that the run has printed and logged until now, the oldest first. Those of workflows that it called are not among them."""
        lines: list[str] = []
        query = {"run": self.id}
        while True:
            page = self._client._ask("GET", f"/logs?{urllib.parse.urlencode(query)}")
            for entry in page["logs"]:
                values = {key: _codec.decode(value.get("data", "..."), []) for key, value in entry["values"].items()}
                template = entry["template"] or ""
                others = [f"{key}={value}" for key, value in values.items() if f"{{{key}}}" not in template]
                lines.append(" ".join([_local.fill_template(template, values), *others]).strip())
            if not page["cursor"]:
                return lines
            query["after"] = page["cursor"]

    def costs(self, by: str = "task") -> list[_costs.Cost]:
        """What the finished attempts of the run have used. Those of workflows that it called are not among them.

        by: what a row is about: "task" or "node".
        """
        return _cost_report.ask(self._client, by, runId=self.id)

    def __reduce__(self) -> tuple[object, ...]:
        raise TypeError(f"{self!r} belongs to this process. Pass on its id, or its result()")

    def __repr__(self) -> str:
        return f"<Run {self.id}>"


class RunPoller:
    """One thread that waits for the runs of a client to which the program still refers. It ends when there are none."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        self._lock = threading.Lock()
        self._runs: weakref.WeakSet[Run[Any]] = weakref.WeakSet()
        self._kept: set[Run[Any]] = set()  # those that have something to call, which need not refer to them
        self._thread: threading.Thread | None = None
        self._call = Call()

    def add(self, run: Run[Any]) -> None:
        if self._pid != os.getpid():  # a fork has no thread
            self._reset()
        with self._lock:
            if run.done() or run in self._runs:
                return
            self._runs.add(run)
            if self._thread is None:
                self._thread = threading.Thread(target=self._wait, name="coflux-client", daemon=True)
                self._thread.start()
            self._call.end()  # the next one waits for this run, too

    def keep(self, run: Run[Any]) -> None:
        self.add(run)
        with self._lock:
            if run in self._runs:
                self._kept.add(run)

    def _wait(self) -> None:
        blocking = True
        while True:
            time.sleep(min(len(self._runs), MAX_RUNS_PER_POLL) / 20_000)  # many are submitted, and end, together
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
                blocking = False  # the next look does not wait, so that outcomes arrive however often runs are added
            except ConnectionError as exc:
                for run in runs:
                    self._end(run, ConnectionError(f"run {run.id} may go on, but {exc}"))
            except Exception as exc:
                for run in runs:
                    self._end(run, exc)
            del runs

    def _poll(self, runs: list[Run[Any]], blocking: bool) -> None:
        """Learns how the runs stand; a patient look waits for the first outcome."""
        ids = list({run.id for run in runs})
        for first in range(0, len(ids), MAX_RUNS_PER_POLL):
            some = ids[first : first + MAX_RUNS_PER_POLL]
            if blocking:
                found = self._client._run_statuses(some, POLL_TIMEOUT if len(ids) <= MAX_RUNS_PER_POLL else 0.1, self._call)
            else:
                found = self._client._run_statuses(some)
            self._update(found, runs)
        self._client._mesh.discover_nodes()

    def _update(self, statuses: dict[str, Any], runs: list[Run[Any]]) -> None:
        for run in runs:
            status = statuses.get(run.id, {})
            if status.get("status") == "missing":
                self._end(run, LookupError(*status["reasons"]))
            elif status.get("result") is not None:
                try:
                    self._end(run, _values.failure(status), status)
                except Exception as exc:
                    self._end(run, exc)
            else:
                for reason in status.get("reasons", ()):
                    if reason not in run._logged_reasons:
                        run._logged_reasons.add(reason)
                        _log.warning("run %s is queued: %s", run.id, reason)

    def _end(self, run: Run[Any], raised: BaseException | None, outcome: object = None) -> None:
        if run.done():
            return
        run.set_exception(raised) if raised is not None else run.set_result(outcome)
        with self._lock:
            self._runs.discard(run)
            self._kept.discard(run)
