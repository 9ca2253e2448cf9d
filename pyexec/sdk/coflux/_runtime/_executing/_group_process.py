"""A process of a process group, which behaves like one of Celery's prefork pool.

Its calls are not isolated. Threads, subprocesses, context variables, signal handlers and the
environment persist, also after an exception.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from coflux._runtime._executing._reuse import Process

if TYPE_CHECKING:
    from coflux._runtime._executing._execution import Context

_REPLY_TIMEOUT = 5.0  # seconds to wait for the replies to the requests of other threads


class GroupProcess(Process):
    survives_errors = True

    def run(self, call: Callable[..., Any], *args: Any) -> Any:
        return call(*args)

    def _blocker(self, context: Context) -> str:
        if reason := self._leaks.check():
            return reason
        if not context.channel.pause(_REPLY_TIMEOUT):
            return "this call used streams or left requests pending"
        return ""

    def _may_have_orphans(self) -> bool:
        return False  # they end with the process

    def restore(self) -> None:
        pass
