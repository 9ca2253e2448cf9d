"""Exceptions raised by the pytest plugin."""

from __future__ import annotations

import threading

from coflux._errors import CofluxError, Interrupted


class StuckError(CofluxError, AssertionError):
    """A run cannot finish, or has exceeded a limit. The message describes what it is waiting for."""


class ReplayError(CofluxError, AssertionError):
    """A resumed workflow has repeated, dropped or changed a call, or had a different outcome."""


class IsolationError(CofluxError, AssertionError):
    """An execution has opened a database connection that is outside of the test's transaction."""


class Killed(SystemExit):
    """Unwinds a thread whose execution has ended, where a node would kill the process.

    `except Exception` does not catch it. As a SystemExit, it also stops an event loop or a thread
    without a traceback.
    """

    def __init__(self) -> None:
        super().__init__("the execution has ended")


class Cancelled(Killed, Interrupted):
    """Replaces Killed where a node would raise Interrupted."""

    def __init__(self) -> None:
        super().__init__()
        vars(threading.current_thread())["_coflux_cleaning_up"] = True


def is_cleaning_up(thread: threading.Thread) -> bool:
    """Reports whether Cancelled has reached a thread, which a blocking call can delay."""
    return "_coflux_cleaning_up" in vars(thread)
