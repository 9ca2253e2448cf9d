"""shield: protects a teardown from a cancellation or a timeout."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

from coflux._execution import _context


class shield:
    """Lets the block of `with shield():` finish, even if the workflow is cancelled or times out.

    The calls that it makes are clean-up calls, which continue until the clean-up time ends. The
    interruption is raised at the first wait after the block. The workflow needs the `cleanup` option.

    If no wait follows, no `except` block runs, and the run gets a warning.

    A shield covers the calls that are made inside it, and in a regular function also the threads
    that it starts. In async code, it delays the interruption of all branches, and does not prevent
    asyncio's own cancellations, such as that of a failing `TaskGroup`.
    """

    def __init__(self) -> None:
        self._stack = ExitStack()

    def __enter__(self) -> None:
        if not _context.active():
            return
        if (cleanup := _context.execution().function.cleanup) is None:
            raise RuntimeError(
                'shield() can only be used in a @workflow(cleanup="5m"), not in a task or in a'
                " workflow without that option"
            )
        self._stack.enter_context(cleanup.shield())

    def __exit__(self, *exc_info: Any) -> None:
        self._stack.__exit__(*exc_info)

    async def __aenter__(self) -> None:
        self.__enter__()

    async def __aexit__(self, *exc_info: Any) -> None:
        self.__exit__(*exc_info)
