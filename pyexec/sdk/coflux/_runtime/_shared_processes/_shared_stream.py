"""Writes the stream of an async generator with share_process, in the asyncio task of its call."""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncGenerator
from typing import TYPE_CHECKING, Any

from coflux._streams import Stream

if TYPE_CHECKING:
    from coflux._runtime._shared_processes._shared_call import SharedCall


class SharedStream:
    """The only stream of a call. Only the thread of the event loop uses its state."""

    def __init__(self, call: SharedCall) -> None:
        self._call = call
        self._credit = math.inf if call.streams.settings.get("buffer") is None else 0
        self._changed = asyncio.Event()
        self._is_closed = False  # by the node
        self._index = self._next = 0

    async def open(self) -> Stream[Any]:
        call, loop = self._call, asyncio.get_running_loop()

        def forward(method: str, params: dict[str, Any]) -> None:
            loop.call_soon_threadsafe(self._handle, method, params)

        call.channel.on_notification = forward
        options = {
            name: value for name, value in call.streams.settings.items() if value is not None
        }
        number = call.link.start(
            "stream_register", {**options, "position": next(call.streams.positions)}
        )
        await call.link.reply_future(number)
        reply = call.link.finish(number)
        self._index, self._next = reply["index"], reply["head"] + 1
        call.streams.open_count = 1
        call.streams.has_opened = True
        return Stream(reply["id"])

    def _handle(self, method: str, params: dict[str, Any]) -> None:
        if method == "stream_demand":
            self._credit += params["n"]
            self._changed.set()
        elif method == "stream_force_close":
            self._is_closed = True
            if self._call.link.finished:  # otherwise it has yet to send its result
                self._call.stop()

    async def write(self, generator: AsyncGenerator[Any, Any]) -> None:
        """Sends items as readers demand them, until the generator or the stream ends."""
        try:
            while not self._is_closed:
                self._call.channel.raise_if_killed()  # the generator may catch its cancellation
                while self._credit <= 0:
                    self._changed.clear()
                    await self._changed.wait()
                try:
                    item = await anext(generator)
                except StopAsyncIteration:
                    return
                value = self._call.values.serialize(item, "the stream was given")
                self._call.link.notify(
                    "stream_append", {"index": self._index, "sequence": self._next, "value": value}
                )
                self._credit, self._next = self._credit - 1, self._next + 1
                await asyncio.sleep(0)  # a generator that never waits would block the other calls
        finally:
            await generator.aclose()

    def close(self, failure: BaseException | None) -> None:
        end: dict[str, object] = {"index": self._index}
        if failure is not None:
            end["error"] = error = self._call.values.describe_error(failure)
            if self._call.telemetry.span is not None:
                self._call.telemetry.span.record_error(error)
        self._call.link.notify("stream_close", end)
