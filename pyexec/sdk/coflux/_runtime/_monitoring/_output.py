"""Captures sys.stdout and sys.stderr: complete lines become log messages, in order with requests.

Python's logging also writes here, at level INFO and above unless user code sets another level.
Its records keep their levels, as do those of loguru and structlog.

The engine captures all other output (subprocesses, C code, raw writes) at descriptors 1 and 2.
Messages from forked children, and messages logged after the result, are captured there too.
"""

from __future__ import annotations

import io
import os
import sys
import time
from _thread import RLock

from coflux._base import _json
from coflux._base._package import ROOT
from coflux._code import _import_hooks

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any, BinaryIO, TextIO

    from coflux._base._messages import Log
    from coflux._execution._interfaces import Parts

# Longer lines are split.
LINE_LIMIT = 65536

# The prefix of a message in the captured output, its max length, and the chunk size of longer ones.
MARK = b"\x1ecoflux "
MARKED_LIMIT, CHUNK_SIZE = 60000, 8192

# A progress bar redraws several times a second. It is logged at this interval, and at the end.
PROGRESS_INTERVAL = 10.0

# A notebook gets it more often: the interval is this fraction of the time since the call's first
# bar appeared, within these limits in seconds.
LIVE_FRACTION, MIN_LIVE_INTERVAL, MAX_LIVE_INTERVAL = 0.05, 0.5, 5.0

# The modules whose functions _display.py replaces.
_DISPLAY_MODULES = ("matplotlib.figure", "matplotlib.pyplot", "IPython.core.display_functions")

# The prefix of a traceback line for a file in this package.
_PACKAGE_FRAME = f'  File "{ROOT}'

# The engine's levels, by the name of structlog's method.
_STRUCTLOG_LEVELS = {
    "debug": 0, "info": 2, "msg": 2, "warn": 4, "warning": 4, "err": 5, "error": 5, "exception": 5,
    "critical": 5, "fatal": 5, "failure": 5,
}  # fmt: skip

_outputs: list["Output"] = []
_fork_hook_installed = False
# In a shared process, it returns the current call's version of a stream.
_select: Callable[[Output], Output] | None = None


def install(context: Parts | None) -> None:
    """Replaces sys.stdout and sys.stderr, or rebinds them to a new context.

    context is None in a fork server. Its executors reuse the objects, because modules may hold
    references to them.
    """
    global _fork_hook_installed
    if context is not None and not _fork_hook_installed:
        _fork_hook_installed = True
        os.register_at_fork(after_in_child=_reset_after_fork)
    if _outputs:
        for output in _outputs:
            output._enter(context)
        return
    out = Output(context, 1, sys.__stdout__, "<stdout>")  # type: ignore[arg-type]
    err = Output(context, 3, sys.__stderr__, "<stderr>")  # type: ignore[arg-type]
    sys.stdout, sys.stderr = out, err
    _outputs[:] = [out, err]
    _import_hooks.Watcher(("logging", "tqdm.std", *_DISPLAY_MODULES), _adapt)


def route(context: Parts | None, select: Callable[[Output], Output]) -> None:
    """Sends output through the stream that select returns. The originals log to context."""
    global _select
    install(context)
    _select = select


def _adapt(name: str, module: Any) -> None:
    if name == "logging":
        _set_default_log_level(module)
    elif name == "tqdm.std":
        if sys.version_info >= (3, 14):
            from coflux._runtime._monitoring import _tqdm

            _tqdm.defer_process_lock(module)
    else:
        from coflux._runtime._monitoring import _display

        _display.install(name, module)


def _set_default_log_level(logging: Any) -> None:
    """Lowers the default log level to INFO, before user code can set its own."""
    if logging.root.level == logging.WARNING:
        logging.root.setLevel(logging.INFO)
    logging.lastResort.setLevel(logging.INFO)  # used if there is no handler


def finish() -> None:
    """Sends unfinished lines, including progress bars."""
    for output in _outputs:
        if output._partial_line:
            output.finish()


def _reset_after_fork() -> None:
    # A forked child must not repeat the parent's unfinished line or inherit a held lock.
    for output in _outputs if _select is None else map(_select, _outputs):
        if output._context is not None:  # otherwise the parent is a fork server
            output._lock, output._partial_line, output._open = RLock(), "", False


def mark(messages: list[Log]) -> None:
    """Writes log messages to the captured output in one write, to avoid interleaving."""
    lines = []
    for message in messages:
        message["process"] = os.getpid()
        line = _json.dumps(message)
        if len(line) <= MARKED_LIMIT:
            lines.append(line)
            continue
        text = message["template"] or ""
        for start in range(0, len(text), CHUNK_SIZE):
            lines.append(
                _json.dumps(
                    {"level": message["level"], "template": text[start : start + CHUNK_SIZE]}
                )
            )
    for output in reversed(_outputs):
        if output._is_captured():
            _write_all(output.fileno(), b"".join(MARK + line + b"\n" for line in lines))
            return


def _write_all(fd: int, data: bytes) -> None:
    while data:
        data = data[os.write(fd, data) :]


class Output(io.TextIOBase):
    # The state of progress bars, which most executions never set.
    _has_bars = False
    _progress_sent: float | None = None  # when the progress bar was last logged or first seen
    _first_bar = _next_frame = 0.0  # for notebooks
    _row = 0  # the row of the cursor below the partial line

    def __init__(self, context: Parts | None, level: int, real: TextIO, name: str) -> None:
        self._level = level
        self._real = real
        self._lock = RLock()
        self._partial_line = ""
        self._open = False  # the last message ended mid-line
        self.name = name
        self._pipe: int | None = None
        self._nested_bars: dict[int, str] = {}  # by row
        self._enter(context)

    def _enter(self, context: Parts | None) -> None:
        self._context = context
        if self._has_bars:
            self._has_bars, self._progress_sent, self._row, self._nested_bars = False, None, 0, {}
            self._first_bar = self._next_frame = 0.0
        if context is None:
            self._pipe = None
        elif self._pipe is None:
            self._pipe = os.fstat(self._real.fileno()).st_ino

    def copy_for(self, context: Parts) -> Output:
        """Returns a stream like this one, with its own unfinished line."""
        return Output(context, self._level, self._real, self.name)

    def finish(self) -> None:
        """Sends the unfinished line."""
        self._send_partial_line(final=True)

    encoding = "utf-8"
    errors = "backslashreplace"
    newlines = None
    mode = "w"
    line_buffering = True
    write_through = False

    @property
    def buffer(self) -> BinaryIO:
        return self._real.buffer

    def reconfigure(
        self,
        *,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
        line_buffering: bool | None = None,
        write_through: bool | None = None,
    ) -> None:
        """Only flushes: the stream is always UTF-8 and line-buffered."""
        self.flush()

    def fileno(self) -> int:
        return self._real.fileno()

    def isatty(self) -> bool:
        return False

    def writable(self) -> bool:
        return True

    def write(self, text: str) -> int:
        if not isinstance(text, str):
            raise TypeError(f"write() argument must be str, not {type(text).__name__}")
        if _select is not None:
            self = _select(self)  # a call would hide the caller's frame
        if self._context is None or not self._is_connected() and not self._is_captured():
            _write_all(self._real.fileno(), text.encode("utf-8", "backslashreplace"))
            return len(text)
        length = len(text)
        level = self._level
        values: dict[str, object] = {}
        record: object = None
        caller = sys._getframe().f_back  # None when the interpreter itself writes
        if "tqdm" in sys.modules and self._draw_nested_bar(text, caller):
            return length
        if type(text) is not str and (record := _loguru_level(text)) is not None:
            level = record
        elif caller is not None and caller.f_code.co_name == "emit":
            record = caller.f_locals.get("record")
            level, values = self._record_metadata(record, text)
        elif caller is not None and caller.f_code.co_name == "msg":
            if (record := _structlog_level(caller)) is not None:
                level = record
        if _PACKAGE_FRAME in text:
            text = _without_own_frames(text)
        with self._lock:
            if record is not None and "\r" in self._partial_line:
                self._send_partial_line(final=True)  # do not append the record to the progress bar
            lines = (self._partial_line + text).split("\n")
            self._partial_line = _visible_part(lines.pop())
            if lines:
                self._nested_bars.clear()  # those that are still open are drawn again
                self._emit(lines, level, values)
            if len(self._partial_line) >= LINE_LIMIT:
                split_at = len(self._partial_line) // LINE_LIMIT * LINE_LIMIT
                self._emit([self._partial_line[:split_at]], level, values)
                self._partial_line = self._partial_line[split_at:]
        return length

    def _draw_nested_bar(self, text: str, caller: FrameType | None) -> bool:
        """Handles a write with which tqdm moves to another row, or draws a bar there."""
        writer = caller and caller.f_back  # tqdm wraps the write method
        if writer is None or writer.f_globals.get("__name__") != "tqdm.std":
            return False
        with self._lock:
            self._has_bars = True
            if writer.f_code.co_name == "moveto":
                self._row = max(self._row + text.count("\n") - text.count("\x1b[A"), 0)
            elif not self._row:
                return False
            elif bar := _visible_part(text).strip():
                self._nested_bars[self._row] = bar
            elif " " in text:
                self._nested_bars.pop(self._row, None)
        return True

    def flush(self) -> None:
        if _select is not None:
            self = _select(self)
        if self._partial_line or self._nested_bars:
            self._send_partial_line()
        if not self._real.closed:
            self._real.flush()

    def close(self) -> None:
        self.flush()

    def __del__(self) -> None:
        pass  # close() would flush the stream of whichever call is running

    def _is_connected(self) -> bool:
        return self._context is not None and self._context.link.is_connected()

    def _is_captured(self) -> bool:
        """Reports whether the descriptor is still the engine's pipe, and not redirected."""
        try:
            return os.fstat(self._real.fileno()).st_ino == self._pipe
        except (OSError, ValueError):
            return False

    def _record_metadata(self, record: object, text: str) -> tuple[int, dict[str, object]]:
        """Returns the level and logger name of a record that a logging handler is writing.

        The user's logging configuration is untouched: the record is read from the handler's frame.
        """
        number, name = getattr(record, "levelno", None), getattr(record, "name", None)
        if not isinstance(number, int) or not isinstance(name, str):
            return self._level, {}
        # "{logger}" would be mistaken for a placeholder.
        redundant = name == "root" or name in text or "{logger}" in text
        return _level(number), {} if redundant else {"logger": name}

    def _send_partial_line(self, final: bool = False) -> None:
        with self._lock:
            if not final and ("\r" in self._partial_line or not self._partial_line):
                self._send_bars()
            elif self._partial_line:
                rest, self._partial_line = self._partial_line, ""
                self._emit([rest], self._level, {}, complete=final)

    def _send_bars(self) -> None:
        """Sends the current state of the progress bars, if that is due."""
        self._has_bars = True
        bars = [_visible_part(self._partial_line).strip("\r")]
        bars += (bar for _, bar in sorted(self._nested_bars.items()))
        bars, now = [bar for bar in bars if bar.strip()], time.monotonic()
        if not bars or self._context is None:
            return
        if getattr(sys.modules.get("coflux._runtime._monitoring._display"), "for_notebook", False):
            if now >= self._next_frame:
                self._first_bar = self._first_bar or now
                interval = max(LIVE_FRACTION * (now - self._first_bar), MIN_LIVE_INTERVAL)
                self._next_frame = now + min(interval, MAX_LIVE_INTERVAL)
                self._context.logs.log(0, "\n".join(bars), {"coflux_bar": self._level})
            return
        if self._progress_sent is None:
            self._progress_sent = now
        if now - self._progress_sent >= PROGRESS_INTERVAL:
            self._progress_sent, self._partial_line = now, ""
            self._nested_bars.clear()
            self._emit(bars, self._level, {})

    def _emit(
        self, lines: list[str], level: int, values: dict[str, object], complete: bool = True
    ) -> None:
        """Sends lines.

        Unless complete is set, the engine waits briefly for the rest of the last line.
        """
        context = self._context
        assert context is not None  # checked by the callers
        messages = []
        for line in lines:
            if "\r" in line:
                line = _visible_part(line).strip("\r")
                if line.isspace():  # an erased progress bar
                    continue
            for start in range(0, len(line) or self._open, LINE_LIMIT):
                messages.append(
                    context.logs.message(level, line[start : start + LINE_LIMIT], values)
                )
                values = {}
                if self._open:
                    messages[-1]["open"] = self._open = False
        if messages and not complete:
            messages[-1]["open"] = self._open = True
        context.logs.send_logs(messages)


def _level(number: int) -> int:
    """Converts a level of the logging module to a level of the engine."""
    return 5 if number >= 40 else 4 if number >= 30 else 2 if number >= 20 else 0


def _loguru_level(text: Any) -> int | None:
    """Returns the level of a string that loguru has formatted, which carries its record."""
    try:
        return _level(text.record["level"].no)
    except (AttributeError, LookupError, TypeError):
        return None


def _structlog_level(writer: FrameType) -> int | None:
    """Returns the level of the record that a structlog logger is writing in this frame.

    All methods of such a logger are one function, so only its caller has the method's name.
    """
    caller = writer.f_back
    if caller is None or caller.f_globals.get("__package__") != "structlog":
        return None
    return _STRUCTLOG_LEVELS.get(caller.f_locals.get("method_name", ""))


def _without_own_frames(text: str) -> str:
    """Removes this package's frames from a formatted traceback."""
    kept = []
    in_own_frame = False
    for line in text.split("\n"):
        in_own_frame = line.startswith(_PACKAGE_FRAME) or in_own_frame and line.startswith("    ")
        if not in_own_frame:
            kept.append(line)
    return "\n".join(kept)


def _visible_part(line: str) -> str:
    """Returns the line without what was overwritten after a carriage return."""
    return line[max(line.rstrip("\r").rfind("\r"), 0) :]
