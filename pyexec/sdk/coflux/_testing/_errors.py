"""The exceptions of the pytest plugin."""

from __future__ import annotations


class StuckError(AssertionError):
    """A run cannot finish, or has exceeded a limit. The message says what it waits for."""


class ReplayError(AssertionError):
    """A resumed workflow has repeated, dropped or changed a call, or has ended differently."""


class Killed(SystemExit):
    """Unwinds a thread whose execution has ended, where a node would kill the process.

    `except Exception` does not catch it. As a SystemExit, it also ends an event loop or a thread
    without a traceback.
    """

    def __init__(self) -> None:
        super().__init__("the execution has ended")
