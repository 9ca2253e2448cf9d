"""Shows the output of remote calls and the progress of maps, in a terminal or a notebook."""

from __future__ import annotations

import contextlib
import contextvars
import html
import itertools
import os
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, TextIO

from coflux._client._runs import format_line
from coflux._connect import _interrupts, _rich_output
from coflux._execution import _context

if TYPE_CHECKING:
    from coflux._client._client import Client

# Seconds: before a progress bar first appears, and between its updates.
PROGRESS_DELAY, PROGRESS_INTERVAL = 2.0, 0.25

BAR_WIDTH = 24

_DEBUG, _STDOUT = 0, 1
_LEVEL_NAMES = {2: "info", 4: "warning", 5: "error"}

_lock = threading.RLock()
_bar_width = 0  # the length of the progress bar on the terminal's last line


def _reset_after_fork() -> None:
    global _lock, _bar_width
    _lock, _bar_width = threading.RLock(), 0


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_after_fork)


def notebook() -> Any:
    """Returns the IPython shell if this process is a Jupyter kernel, and otherwise None."""
    shell = ipython()
    return shell if hasattr(shell, "kernel") else None


def ipython() -> Any:
    """Returns the IPython shell of this process, or None."""
    module = sys.modules.get("IPython")
    return module and module.get_ipython()


class Cell:
    """The notebook cell that was running when this object was created, if any."""

    __slots__ = ("_variables", "number")

    def __init__(self) -> None:
        self._variables, self.number = None, _interrupts.current_cell()
        if notebook() is not None:  # the kernel routes output by context variables
            self._variables = contextvars.copy_context()
            self._variables.run(_context.caller.set, None)  # it refers to the code of a call

    def run(self, function: Callable[..., object], *args: object) -> None:
        """Calls a function whose output belongs to the cell."""
        if self._variables is None:
            function(*args)
        else:
            self._variables.copy().run(function, *args)


def _draw_bar(text: str) -> None:
    global _bar_width
    if text or _bar_width:
        sys.stderr.write(f"\r{text.ljust(_bar_width)}" + ("" if text else "\r"))
        sys.stderr.flush()
        _bar_width = len(text)


def _write(stream: TextIO, text: str) -> None:
    try:
        stream.write(text)
    except UnicodeEncodeError as exc:
        stream.write(text.encode(exc.encoding, "backslashreplace").decode(exc.encoding))


def _stream_of(entry: dict[str, Any]) -> TextIO:
    return sys.stdout if entry["level"] == _STDOUT else sys.stderr


class Output:
    """Prints the log lines of runs, each line once."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._cursors: dict[str, str] = {}  # by run
        self._bars = _rich_output.Bars()

    def print_new_lines(
        self, run: str, cell_of: Callable[[str], Cell], deadline: float | None
    ) -> bool:
        """Prints what a run has logged so far. If that fails, the next call catches up.

        Returns whether the deadline expired before all lines were printed.

        cell_of: returns the cell for the output of an execution.
        deadline: the time.monotonic() after which no further page is fetched.
        """
        with contextlib.suppress(Exception):  # the results must be delivered regardless
            while self._print_page(run, cell_of):
                if deadline is not None and time.monotonic() > deadline:
                    return True
        return False

    def draw_bars(self, has_ended: Callable[[object], bool]) -> None:
        """Updates the bars of calls. has_ended reports whether the call of a Cell has ended."""
        with contextlib.suppress(Exception):
            self._bars.remove_all(has_ended)
            self._bars.draw()

    def skip(self, run: str) -> None:
        """Skips the lines that a run has logged so far, and prints a warning."""
        with contextlib.suppress(Exception):
            self._cursors[run] = self._fetch(run=run, last="1")["later"]
            print(f"further output is omitted: see 'coflux logs {run}'", file=sys.stderr)

    def _fetch(self, **query: str) -> Any:
        path = f"/logs?{urllib.parse.urlencode(query)}"
        return self._client._mesh.request("GET", path, retry_timeout=0)

    def drop_cursor(self, run: str) -> None:
        self._cursors.pop(run, None)

    def _print_page(self, run: str, cell_of: Callable[[str], Cell]) -> bool:
        """Prints the next page of lines, and returns whether there may be another."""
        page = self._fetch(run=run, after=self._cursors.get(run, ""))
        if not page["cursor"]:
            return False
        self._cursors[run] = page["cursor"]
        entries = page["logs"]
        if notebook() is not None:
            entries = self._without_rich_output(entries, cell_of)
        entries = (entry for entry in entries if entry["level"] != _DEBUG)
        for stream, lines in itertools.groupby(entries, _stream_of):
            with _lock:
                _draw_bar("")  # its next update draws it again
                for entry in lines:
                    text = format_line(entry) + "\n"
                    if name := _LEVEL_NAMES.get(entry["level"]):
                        text = f"{name}: {text.lstrip()}"
                    cell_of(entry["executionId"]).run(_write, stream, text)
                stream.flush()
        return bool(page.get("more"))

    def _without_rich_output(
        self, entries: list[dict[str, Any]], cell_of: Callable[[str], Cell]
    ) -> Iterator[dict[str, Any]]:
        """Shows bars and figures in their turn, and yields the other lines."""
        for entry in entries:
            execution, values = entry["executionId"], entry["values"]
            if "coflux_bar" in values:
                stream = values["coflux_bar"]["data"]
                self._bars.set(execution, stream, cell_of(execution), entry["template"])
            elif "coflux_display" in values:
                try:
                    _rich_output.show(
                        self._client._mesh, values["coflux_display"], cell_of(execution)
                    )
                except Exception:
                    yield {**entry, "values": {}}  # its text, and where its image is stored
            else:
                self._bars.remove(execution, entry["level"])
                yield entry


class Progress:
    """The progress bar of a map. It appears only if the map takes a while.

    url returns the URL of the run.
    """

    def __init__(self, name: str, total: int | None, url: Callable[[], str], enabled: bool) -> None:
        self._name, self._total, self._url = name, total, url
        self.done = 0
        self._cell = Cell()
        self._started_at = time.monotonic()
        self._next_update = self._started_at + PROGRESS_DELAY
        self._shown, self._closed = False, not enabled
        self._display: Any = None  # the notebook's handle

    def update(self) -> None:
        with _lock, contextlib.suppress(Exception):  # stderr may be closed
            if not self._closed and time.monotonic() >= self._next_update:
                self._next_update = time.monotonic() + PROGRESS_INTERVAL
                self._shown = True
                self._cell.run(self._draw)

    def close(self, done: int) -> None:
        """Draws the final state of a bar that has appeared."""
        global _bar_width
        with _lock, contextlib.suppress(Exception):
            was_closed, self._closed = self._closed, True
            if self._shown and not was_closed:
                self.done = done
                self._cell.run(self._draw)
                if _bar_width:
                    sys.stderr.write("\n")
                    _bar_width = 0

    def _draw(self) -> None:
        total = self._total
        done = min(self.done, total) if total else self.done
        minutes, seconds = divmod(int(time.monotonic() - self._started_at), 60)
        count = f"{done:,}/{total:,}" if total else f"{done:,}"
        status = f"{count} in {minutes}:{seconds:02}"
        if notebook() is not None:
            position = f' value="{done}" max="{total}"' if total else ""
            link = f'<a href="{html.escape(self._url())}" target="_blank">{html.escape(self._name)}</a>'
            self._show_in_notebook(
                {
                    "text/plain": f"{self._name} {status}",
                    "text/html": f"{link} <progress{position}></progress> {status}",
                }
            )
        elif sys.stderr is not None and sys.stderr.isatty():
            filled = BAR_WIDTH * done // total if total else 0
            bar = f" [{'#' * filled:<{BAR_WIDTH}}]" if total else ""
            _draw_bar(f"{self._name[:24]}{bar} {status}")

    def _show_in_notebook(self, content: dict[str, str]) -> None:
        if self._display is None:
            display = sys.modules["IPython.display"].display
            self._display = display(content, raw=True, display_id=True)
        else:
            self._display.update(content, raw=True)
