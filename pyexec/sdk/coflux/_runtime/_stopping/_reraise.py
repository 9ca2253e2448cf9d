"""Raises an interruption again where it is swallowed, as if the handler had ended with `raise`.

Only the frames that were running at the interruption are traced. Their `except` and `finally`
blocks, and everything that those call, run undisturbed.
"""

from __future__ import annotations

import sys
from opcode import opname

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType
    from typing import Any

# These packages catch an interruption only to pass it on later.
_TRUSTED = "coflux asyncio contextlib concurrent anyio trio uvloop gevent sqlalchemy".split()

# A coroutine runs these instructions while the coroutine that it awaits is cleaning up.
_AWAIT = ("RESUME", "SEND", "YIELD_VALUE", "YIELD_FROM", "JUMP_BACKWARD_NO_INTERRUPT")

# These instructions open a block that POP_EXCEPT closes. Python 3.10 opens it at the `try`.
_OPEN = ("PUSH_EXC_INFO", "SETUP_FINALLY", "SETUP_WITH", "SETUP_ASYNC_WITH")


def watch(frames: list[FrameType], error: type[BaseException], due: bool = True) -> None:
    """Keeps frames of the main thread from resuming their work.

    due: the error is on its way. Otherwise, a frame runs normally until the error reaches it.
    """
    if "greenlet" in sys.modules:
        _instrument(frames)
    for frame in frames:
        if str(frame.f_globals.get("__name__")).partition(".")[0] not in _TRUSTED:
            _Watch(frame, error, due).attach()


def _instrument(frames: list[FrameType]) -> None:
    """Prepares the code of frames for tracing, which Python does only in the running greenlet.

    Otherwise Python 3.15 misses their exceptions, or crashes.
    """
    sys.settrace(lambda frame, event, arg: None)
    for frame in frames:
        if frame.f_trace is None:
            frame.f_trace = lambda frame, event, arg: None
            frame.f_trace_opcodes = True
            frame.f_trace_opcodes = False
            frame.f_trace = None


class _Watch:
    def __init__(self, frame: FrameType, error: type[BaseException], due: bool) -> None:
        self._frame, self._error, self._due = frame, error, due
        self._reached = False  # the frame is unwinding
        self._depth = 0  # the handlers that it has entered since then
        self.has_raised = False

    def attach(self) -> None:
        self.has_raised = False
        self._frame.f_trace = _TraceFunction(self)
        self._frame.f_trace_opcodes = True
        sys.settrace(lambda frame, event, arg: None)

    def trace(self, frame: FrameType, event: str, arg: Any) -> None:
        if event == "exception" and not self._reached:
            expected = BaseException if self._due else self._error
            if issubclass(arg[0], expected) and arg[0] is not StopIteration:
                self._reach()
                if arg[0].__name__ == "CancelledError" and arg[0] is not self._error:
                    self._raise()  # the cancellation has left asyncio.run
        elif event == "opcode" and self._resumes(frame.f_code.co_code, frame.f_lasti):
            self._reach()
            self._raise()

    def _reach(self) -> None:
        self._reached = True
        self._depth = 1 if sys.version_info < (3, 11) else 0

    def _raise(self) -> None:
        self.has_raised = True
        raise self._error

    def _resumes(self, code: bytes, offset: int) -> bool:
        """Reports whether the next instruction returns the frame to its normal work."""
        name = opname[code[offset]]
        if not self._reached:  # native code or a finalizer may have swallowed the error
            return self._due and name not in _AWAIT
        if name in _OPEN:
            self._depth += 1
        elif name == "POP_BLOCK":
            self._depth -= 1
        elif name == "POP_EXCEPT":
            self._depth = max(self._depth - 1, 0)
            if opname[code[offset + 2]] != "RERAISE":
                # Python 3.10 also closes blocks implicitly, so the depth may be too high.
                return not self._depth or (
                    sys.version_info < (3, 11) and sys.exc_info()[0] is self._error
                )
        return False


class _TraceFunction:
    """Python turns tracing off when a trace function raises, and then releases the function."""

    def __init__(self, watch: _Watch) -> None:
        self._watch = watch

    @property
    def __call__(self) -> Any:  # a method's frame would keep this object alive in the traceback
        return self._watch.trace

    def __del__(self) -> None:
        if self._watch.has_raised:
            self._watch.attach()
