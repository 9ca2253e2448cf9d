"""Holds asyncio's original timer function after _replay has patched it."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import TimerHandle
    from collections.abc import Callable

# The original BaseEventLoop.call_at, set when it is patched.
call_at: Callable[..., TimerHandle]
