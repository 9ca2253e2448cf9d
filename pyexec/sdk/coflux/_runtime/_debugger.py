"""Runs pdb on the terminal of 'coflux dev --run', which names set_trace in PYTHONBREAKPOINT.

The other end of the socket is cmd/internal/debugger.
"""

from __future__ import annotations

import bdb
import json
import os
import pdb
import socket
import sys
from contextlib import suppress
from types import FrameType
from typing import IO, Any, cast

from coflux._base._package import ROOT
from coflux._runtime._stopping import _http_sockets


class DebuggerQuit(bdb.BdbQuit):
    """The user has quit. A plain BdbQuit would get the hint that a node has no terminal."""


def set_trace(*, header: str | None = None) -> None:
    """Stops in the caller's frame."""
    debugger = _Debugger(_Terminal(os.environ["COFLUX_DEBUGGER"]))
    if header is not None:
        debugger.message(header)
    debugger.set_trace(sys._getframe(1))


class _Terminal:
    """The input and output of pdb. It occupies the terminal from a read until release()."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._output = ""
        self._connection: IO[bytes] | None = None

    def write(self, text: str) -> int:
        self._output += text
        return len(text)

    def flush(self) -> None:
        """Does nothing, because the output is sent with the next prompt."""

    def isatty(self) -> bool:
        return False

    def readline(self) -> str:
        """Returns the next line typed, or "" if the command has ended."""
        try:
            if self._connection is None:
                with socket.socket(socket.AF_UNIX) as sock:
                    sock.settimeout(None)  # user code may have set a default
                    _http_sockets.mark(sock)
                    sock.connect(self._path)
                    self._connection = cast("IO[bytes]", sock.makefile("rwb"))
            self._send(self._connection, "read")
            return self._connection.readline().decode(errors="replace")
        except OSError:
            return ""

    def release(self, quitting: bool) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            with suppress(OSError), connection:
                self._send(connection, "quit" if quitting else "resume")

    def _send(self, connection: IO[bytes], then: str) -> None:
        output, self._output = self._output, ""
        connection.write(json.dumps({"output": output, "then": then}).encode() + b"\n")
        connection.flush()


class _Debugger(pdb.Pdb):
    def __init__(self, terminal: _Terminal) -> None:
        stream = cast("IO[str]", terminal)
        super().__init__(stdin=stream, stdout=stream, nosigint=True)
        self._terminal = terminal

    def interaction(self, *args: Any, **kwargs: Any) -> None:
        try:
            super().interaction(*args, **kwargs)
        finally:
            self._terminal.release(self.quitting)
        if self.quitting:
            raise DebuggerQuit

    def user_return(self, frame: FrameType, return_value: Any) -> None:
        super().user_return(frame, return_value)
        caller = frame.f_back
        if not self.quitting and caller and caller.f_code.co_filename.startswith(ROOT):
            self.set_continue()  # the task has returned, so there is no more user code to step to
