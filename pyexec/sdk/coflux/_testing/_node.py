"""Starts the temporary node of a pytest process, and talks to it (node/testnode)."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
import sysconfig
import tempfile
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any

PROTOCOL = 2  # testnode.Protocol
PROGRAM_VARIABLE = "COFLUX_PYTEST_NODE"
_COMMAND_ADDRESS = "-"
_EXIT_TIMEOUT = 10.0  # seconds
# Milliseconds after which a node is replaced. Request ids cannot represent times after 10889.
_MAX_SKIPPED = 1000 * 365 * 24 * 3600 * 1000


def find_program() -> str:
    """Returns the path of coflux-node. Prefers the binary installed with this package."""
    if sys.platform not in ("linux", "darwin"):
        raise RuntimeError(
            "the coflux_mesh fixture starts a node, and nodes run only on Linux and macOS"
        )
    if configured := os.environ.get(PROGRAM_VARIABLE):
        if found := shutil.which(configured):
            return os.path.abspath(found)
        raise RuntimeError(f"{PROGRAM_VARIABLE} is {configured!r}, which is not an executable file")
    directories = [
        sysconfig.get_path("scripts"),
        sysconfig.get_path("scripts", sysconfig.get_preferred_scheme("user")),
        *os.get_exec_path(),
    ]
    if found := shutil.which("coflux-node", path=os.pathsep.join(directories)):
        return os.path.abspath(found)
    raise RuntimeError(
        "the coflux_mesh fixture needs the program coflux-node, which is not in this Python"
        " environment or on PATH. Install the coflux-node package, or set"
        f" {PROGRAM_VARIABLE} to the path of the program"
    )


class Node:
    """A node that lives as long as its connection, so it never outlives this process."""

    def __init__(self) -> None:
        self._program = find_program()
        # Receives the messages for executions, on the thread that reads the connection.
        self.on_message: Callable[[str, dict[str, Any]], None] | None = None
        self._lock = threading.RLock()  # guards writes and the next two attributes
        self._responses: deque[SimpleQueue[dict[str, Any] | None]] = deque()
        self._closed = False
        self._skipped = 0  # milliseconds
        self._log = tempfile.TemporaryFile()
        self._socket, child_socket = socket.socketpair()
        self._socket.settimeout(None)
        with child_socket:
            self._process = subprocess.Popen(
                [self._program, "pytest-node"],
                stdin=child_socket.fileno(),
                stdout=self._log,
                stderr=self._log,
                env={"TMPDIR": tempfile.gettempdir()},
                start_new_session=True,  # Ctrl-C is for pytest
            )
        # A forked child must not keep the node alive.
        os.register_at_fork(after_in_child=self._close_in_child)
        greeting: SimpleQueue[dict[str, Any] | None] = SimpleQueue()
        self._responses.append(greeting)
        threading.Thread(target=self._read, name="coflux-node", daemon=True).start()
        hello = (greeting.get() or {}).get("result") or {}
        if hello.get("protocol") != PROTOCOL:
            output = self._output()
            self.close()
            raise RuntimeError(
                f"{self._program} did not start as a test node. It must be of the same version as"
                f" the Python package; {PROGRAM_VARIABLE} selects another program.{output}"
            )
        self.url: str = hello["url"]
        self.token: str = hello["token"]
        self.tokens = {"admin": self.token}  # by role; tests create the others

    def call(self, method: str, params: object = None) -> Any:
        """Sends a command and returns its result. A refusal is raised as a ValueError."""
        responses: SimpleQueue[dict[str, Any] | None] = SimpleQueue()
        message = json.dumps({"method": method, "params": params}).encode() + b"\n"
        with self._lock:
            if self._closed:
                responses.put(None)
            else:
                self._responses.append(responses)
                self.send(_COMMAND_ADDRESS, message)
        response = responses.get()
        if response is None:
            raise RuntimeError(f"the test node has exited.{self._output()}")
        if "error" in response:
            raise ValueError(response["error"])
        return response["result"]

    def send(self, address: str, line: bytes) -> None:
        with self._lock:
            try:
                self._socket.sendall(b"%s %s" % (address.encode(), line))
            except OSError:
                pass  # the next command reports that the node has exited

    def skip(self, milliseconds: int) -> None:
        """Advances the node's log time."""
        self._skipped += milliseconds
        self.call("skip", milliseconds)

    def is_usable(self) -> bool:
        """Reports whether the node can serve another test."""
        return not self._closed and self._skipped < _MAX_SKIPPED

    def close(self) -> None:
        """Stops the node, which removes its files."""
        with suppress(OSError):  # on macOS, it fails if the node has exited
            self._socket.shutdown(socket.SHUT_RDWR)
        try:
            self._process.wait(_EXIT_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._socket.close()
        self._log.close()

    def _close_in_child(self) -> None:
        if (descriptor := self._socket.detach()) >= 0:
            os.close(descriptor)

    def _read(self) -> None:
        # This thread must not take the lock while the node runs: its holder may be waiting for the
        # node to read, and the node for this thread to read.
        try:
            with self._socket.makefile("rb") as lines:
                for line in lines:
                    address, _, message = line.decode().partition(" ")
                    if address == _COMMAND_ADDRESS:
                        self._responses.popleft().put(json.loads(message))
                    elif (on_message := self.on_message) is not None:
                        on_message(address, json.loads(message))
        except OSError:
            pass  # the node has exited without reading everything
        finally:
            with self._lock:
                self._closed = True
                while self._responses:
                    self._responses.popleft().put(None)

    def _output(self) -> str:
        self._log.seek(0)
        output = self._log.read().decode(errors="replace").strip()
        return output and f" Its output was:\n{output[-4000:]}"
