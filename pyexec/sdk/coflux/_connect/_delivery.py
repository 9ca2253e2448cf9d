"""Prints the output of calls, and then completes their futures, in a background thread."""

from __future__ import annotations

import concurrent.futures
import contextlib
import itertools
import queue
import sys
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from coflux._connect import _interrupts
from coflux._connect._console import Cell, Output, Progress

if TYPE_CHECKING:
    from coflux._client import _packer
    from coflux._client._client import Client

OUTPUT_INTERVAL = 0.25  # seconds between polls for the output of running calls
MAX_OUTPUT_DELAY = 2.0  # seconds for which a flood of output may delay other outcomes
MAX_FOLLOWED_RUNS = 8  # the output of further workflows is printed when they finish

Outcome = dict[str, Any]  # as in the reply of /api/await_calls


class Call:
    """A call from this process. Its future yields the outcome, or raises if it was not accepted."""

    def __init__(self, packed: _packer.Call) -> None:
        self.packed: _packer.Call | None = packed  # dropped once the mesh has the call
        self.future: concurrent.futures.Future[Outcome] = concurrent.futures.Future()
        self.name: str = packed.options["target"]
        self.items: int = 0 if "item" in packed.options else packed.options.get("items", 1)
        self.cell, self.cell_number = Cell(), _interrupts.current_cell()
        self.number = 0
        self.id = ""  # the execution ID; "" until the mesh has accepted it
        self.submitted = threading.Event()  # set once it has an id, or never will
        self.started = False
        self.cancelling = False


Outcomes = list[tuple[Call, Outcome | BaseException]]


class Delivery:
    """The thread that runs the callbacks of futures. No method blocks on that thread.

    complete: completes the futures of calls.
    progress_bars: the bars to keep up to date.
    """

    def __init__(
        self, client: Client, complete: Callable[[Outcomes], None], progress_bars: set[Progress]
    ) -> None:
        self._complete, self._progress_bars = complete, progress_bars
        self._output = Output(client)
        self._queue: queue.SimpleQueue[Outcomes | None] = queue.SimpleQueue()
        self._watched: dict[str, Call] = {}  # accepted and not yet delivered, by step
        self._workflow_runs: dict[Call, str] = {}  # the runs that calls of workflows have started
        self._nested_runs: dict[Call, tuple[list[str], int]] = {}  # of finished calls
        self._latest_run, self._latest_cell = "", Cell()
        self.thread = threading.Thread(target=self._run, name="coflux-delivery", daemon=True)

    def watch(self, call: Call) -> None:
        """Starts to print the output of a call that the mesh has accepted."""
        self._latest_run, self._latest_cell = _run_of(call.id), call.cell
        self._watched[_step_of(call.id)] = call

    def follow(self, call: Call, run: str) -> None:
        """Starts to print the output of the run that a call has started."""
        self._workflow_runs[call] = run

    def add_nested_runs(self, call: Call, runs: list[str], total: int) -> None:
        """Includes the runs started by a finished call's descendants in the call's output.

        total: their number, including those that the node has not listed.
        """
        self._nested_runs[call] = runs, total

    def put(self, outcomes: Outcomes) -> None:
        self._queue.put(outcomes)

    def stop(self) -> None:
        """Stops the thread once the queued outcomes have been delivered."""
        self._queue.put(None)

    def _run(self) -> None:
        while self._deliver():
            pass

    def _deliver(self) -> bool:
        """Delivers the queued outcomes. Returns whether more may follow."""
        outcomes: Outcomes = []
        is_stopped = False
        with contextlib.suppress(queue.Empty):
            part = self._queue.get(timeout=OUTPUT_INTERVAL)
            while part is not None:
                outcomes += part
                part = self._queue.get_nowait()
            is_stopped = True
        if self._watched:
            self._print_output([call for call, _ in outcomes if call.id])
        self._complete(outcomes)
        for bar in list(self._progress_bars):
            bar.update()
        return not is_stopped

    def _print_output(self, finished: list[Call]) -> None:
        others_are_running = len(self._watched) > len(finished)
        is_abort = not others_are_running and all(call.cancelling for call in finished)
        deadline = time.monotonic() + MAX_OUTPUT_DELAY if others_are_running or is_abort else None
        for run in {self._latest_run, *(_run_of(call.id) for call in finished)}:
            if self._output.print_new_lines(run, self._cell_of, deadline) and is_abort:
                self._latest_cell.run(self._output.skip, run)
        for call in finished:
            self._watched.pop(_step_of(call.id), None)
            nested, total = self._nested_runs.pop(call, ([], 0))
            runs = [self._workflow_runs.pop(call, ""), *nested]
            for run in filter(None, runs):
                self._print_workflow(call, run, deadline if call.cancelling else None)
                self._output.drop_cursor(run)
            if total > len(nested):
                call.cell.run(_warn_of_omitted_runs, call, len(nested), total)
        for call, run in itertools.islice(self._workflow_runs.copy().items(), MAX_FOLLOWED_RUNS):
            self._print_workflow(call, run, deadline)
        ended = {call.cell for call in finished}
        self._output.draw_bars(lambda cell: cell in ended or not self._watched)

    def _print_workflow(self, call: Call, run: str, deadline: float | None) -> None:
        self._output.print_new_lines(run, lambda _: call.cell, deadline)

    def _cell_of(self, execution: str) -> Cell:
        """Returns the cell that made a call. Nested calls use the latest call's cell."""
        call = self._watched.get(_step_of(execution))
        return call.cell if call else self._latest_cell


def _warn_of_omitted_runs(call: Call, shown: int, total: int) -> None:
    with contextlib.suppress(OSError, ValueError):  # a closed stream must not stop the thread
        print(
            f"showing the output of {shown} of the {total} runs that {call.name} has started:"
            " for the others, see 'coflux runs list' and 'coflux logs RUN'",
            file=sys.stderr,
        )


def _run_of(execution: str) -> str:
    return execution.partition(":")[0]


def _step_of(execution: str) -> str:
    return execution.rpartition(":")[0]
