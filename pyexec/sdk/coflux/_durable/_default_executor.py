"""The default executor of a workflow with release-waiting, whose idle threads are no loss.

Libraries such as openai call asyncio.to_thread, and its threads last as long as the loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from threading import get_ident
from typing import Any


class DefaultExecutor(ThreadPoolExecutor):
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._idents: set[int] = set()
        self._pending: set[Future[Any]] = set()  # until the loop has received their results
        super().__init__(None, "asyncio", lambda: self._idents.add(get_ident()))

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        item = super().submit(fn, *args, **kwargs)
        self._pending.add(item)
        self._loop.call_soon(item.add_done_callback, self._on_done)  # after asyncio's own callback
        return item

    def _on_done(self, item: Future[Any]) -> None:
        self._loop.call_soon_threadsafe(self._pending.discard, item)

    def idle_threads(self) -> set[int]:
        """Returns the IDs of all its threads, or none while it has work."""
        return set() if self._pending else self._idents
