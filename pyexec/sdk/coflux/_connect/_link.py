"""Creates the callers of connections and executors, and ends their calls with the program."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import logging
import os
import re
import sys
import threading
import weakref
from typing import Any

from coflux._client import _packer
from coflux._client._client import Client
from coflux._connect import _console, _interrupts
from coflux._connect._caller import Caller
from coflux._connect._dispatcher import MAX_WINDOW, MIN_WINDOW, Dispatcher
from coflux._execution import _context

WAKEUP_INTERVAL = 0.25  # seconds

_log = logging.getLogger("coflux")

_dispatchers: weakref.WeakSet[Dispatcher] = weakref.WeakSet()  # their threads keep them alive
_hooks_installed = False


class Link(Caller):
    """A caller that has checked which nodes can run this program's code.

    max_calls: the max number of calls on the mesh at a time.
    """

    def __init__(
        self,
        client: Client,
        deployment: str | None,
        progress: bool,
        requires: dict[str, list[str]] | None = None,
        max_calls: int | None = None,
    ) -> None:
        runtime = _packer.runtime(deployment)
        with _packer.explaining_refusals():
            body = {"workspaceId": client._find_workspace(create=True), **runtime}
            hosts = client._request("POST", "/api/check_runtime", body)
        for node, reason in sorted(hosts["skipped"].items()):
            _warn_once(f"node {node} gets no calls from this program, because it {reason}")
        self.nodes: list[str] = hosts["nodes"]
        self.slots: int = hosts["slots"]
        self.requires, self.is_closed = requires, False
        settings = {
            **runtime,
            "name": _program_name(),
            "priority": client._priority,
            "labels": client._labels,
            "requires": requires,
        }
        window = min(max_calls or max(MIN_WINDOW, 2 * self.slots), MAX_WINDOW)
        super().__init__(Dispatcher(client, settings, window), deployment, progress)
        _install_hooks()
        _dispatchers.add(self.dispatcher)


def is_on_node() -> bool:
    """Reports whether a node has started this process, to run or to import the user's code."""
    loader_imported = (
        "coflux._runtime._importing._loader" in sys.modules
    )  # subprocesses inherit the variable
    return _context.entered() is not None or loader_imported and "COFLUX_NODE" in os.environ


def is_under_test() -> bool:
    """Reports whether coflux_mesh has redirected all clients to its node, which runs no sent code."""
    return "_mesh" in vars(Client)


_warnings: set[str] = set()


def _warn_once(text: str) -> None:
    if text not in _warnings:
        _warnings.add(text)
        _log.warning("%s", text)


def _program_name() -> str:
    """Returns the name of the notebook or script, sanitized for use as a workflow name."""
    path = getattr(sys.modules["__main__"], "__file__", None) or "python"
    if _console.notebook() is not None:
        path = os.environ.get("JPY_SESSION_NAME") or "notebook"
    stem = os.path.splitext(os.path.basename(path))[0]
    name = re.sub(r"[^A-Za-z0-9_-]+", "_", stem)[:99]
    return name if re.match("[A-Za-z_]", name) else f"_{name}"


def _install_hooks() -> None:
    global _hooks_installed
    if not _hooks_installed:
        _hooks_installed = True
        atexit.register(_close_all)
        if (shell := _console.ipython()) is not None:
            shell.events.register("post_run_cell", _cancel_if_interrupted)
            shell.events.register("pre_run_cell", _interrupts.start_cell)
            _interrupts.start_cell()
            waker = _LoopWaker()
            shell.events.register("pre_run_cell", waker.start)
            shell.events.register("post_run_cell", waker.stop)
            waker.start()


class _LoopWaker:
    """Wakes the kernel's event loop periodically while a cell runs.

    ipykernel handles an interrupt of `await` only when the loop wakes for another reason, which
    would be the end of the call.
    """

    _timer: asyncio.TimerHandle | None = None

    def start(self, *_: object) -> None:
        if threading.current_thread() is threading.main_thread():
            self.stop()
            with contextlib.suppress(RuntimeError):  # IPython in a terminal has no running loop
                self._timer = asyncio.get_running_loop().call_later(WAKEUP_INTERVAL, self.start)

    def stop(self, *_: object) -> None:
        if self._timer is not None and threading.current_thread() is threading.main_thread():
            self._timer.cancel()


def _cancel_if_interrupted(result: Any) -> None:
    """Cancels the calls of a cell that was interrupted, wherever it was blocked."""
    error = getattr(result, "error_in_exec", None)
    if isinstance(error, KeyboardInterrupt) or type(error).__name__ == "CancelledError":
        for dispatcher in list(_dispatchers):
            dispatcher.interrupt()


def _close_all() -> None:
    """Waits for the outstanding calls of a script that has succeeded, and cancels all others."""
    cancel = hasattr(sys, "last_value") or hasattr(sys, "ps1") or _console.ipython() is not None
    for dispatcher in list(_dispatchers):
        try:
            dispatcher.finish(cancel)
        except KeyboardInterrupt:
            cancel = True
        dispatcher.has_exited = True
