"""Exceptions raised by the pytest plugin."""

from __future__ import annotations


class StuckError(AssertionError):
    """A run cannot finish, or has exceeded a limit. The message describes what it is waiting for."""


class ReplayError(AssertionError):
    """A resumed workflow has repeated, dropped or changed a call, or had a different outcome."""


class Killed(SystemExit):
    """Unwinds a thread whose execution has ended, where a node would kill the process.

    `except Exception` does not catch it. As a SystemExit, it also stops an event loop or a thread
    without a traceback.
    """

    def __init__(self) -> None:
        super().__init__("the execution has ended")
