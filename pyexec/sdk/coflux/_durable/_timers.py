"""What the modules that record timers share."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from asyncio import TimerHandle
    from collections.abc import Callable

# A deadline needs no commit until its wait has lasted this many seconds.
SHORT_WAIT = 1.0

# The original BaseEventLoop.call_at, set when _replay patches it.
call_at: Callable[..., TimerHandle]
