"""Holds asyncio's own timer function after _replay has replaced it."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import TimerHandle
    from collections.abc import Callable

# asyncio's own BaseEventLoop.call_at, once it is replaced.
call_at: Callable[..., TimerHandle]
