"""Follows the streams that a task writes in a run, across its calls and their retries."""

from __future__ import annotations

import contextlib
import dataclasses
import re
import urllib.parse
from collections.abc import AsyncIterator, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, Literal

from coflux._client import _values
from coflux._client._errors import not_found
from coflux._client._transport import Call

if TYPE_CHECKING:
    from coflux._client._client import Client

# A step, a position among its streams, and the next item. An offset may come from a browser, so it
# has no stream ID, with which it could select another run or task.
_OFFSET = re.compile(r"([1-9][0-9]{0,8})-([0-9]{1,9})-([0-9]{1,15})")


@dataclasses.dataclass(frozen=True)
class StreamEvent:
    """An item or the end of a stream. See Run.follow."""

    kind: Literal["item", "end", "abort"]
    offset: str
    value: Any = None
    error: BaseException | None = None


class Follower:
    """The events after an offset. Each loop over it starts there."""

    def __init__(self, client: Client, run_id: str, target: str, offset: str | None) -> None:
        match = _OFFSET.fullmatch(str(offset or "1-0-0"))
        if match is None:
            raise ValueError(f"{offset!r} is not a valid offset: use the offset of an event")
        self._client, self._run_id, self._target = client, run_id, target
        self._start, self._is_resumed = [int(part) for part in match.groups()], bool(offset)

    def __iter__(self) -> Iterator[StreamEvent]:
        with contextlib.closing(self._batches(Call())) as batches:
            for batch in batches:
                yield from batch

    async def __aiter__(self) -> AsyncIterator[StreamEvent]:
        import asyncio

        call, loop = Call(), asyncio.get_running_loop()
        batches = self._batches(call)
        thread = ThreadPoolExecutor(1, "coflux-follow")  # long polls would exhaust the loop's pool
        try:
            while batch := await loop.run_in_executor(thread, next, batches, None):
                for event in batch:
                    yield event
        finally:
            call.abort()
            with contextlib.suppress(RuntimeError):  # the interpreter is exiting
                thread.submit(batches.close)
            thread.shutdown(wait=False)

    def _batches(self, call: Call) -> Generator[list[StreamEvent], None, None]:
        """Yields events in batches, because a switch of threads costs more than a small item."""
        step, position, item = self._start
        has_stream = self._is_resumed
        while True:
            found = self._await_stream(step, position, call)
            if item and (not found["streamId"] or found["step"] != step):
                raise ValueError(f"the offset is not from {self._target} in run {self._run_id}")
            if found["outcome"] is not None:
                break
            step, position = found["step"], found["position"]
            if found["streamId"]:
                yield from self._read(found["streamId"], step, position, item, call)
                position, item, has_stream = position + 1, 0, True
        if (error := _values.failure(self._client._mesh, found["outcome"])) is not None:
            raise error
        if not has_stream:
            raise not_found(f"run {self._run_id} has finished without a stream of {self._target}")

    def _await_stream(self, step: int, position: int, call: Call) -> Any:
        wait = _values.STREAM_POLL_TIMEOUT
        query = {
            "workspaceId": self._client._find_workspace(),
            "runId": self._run_id,
            "target": self._target,
            "step": step,
            "position": position,
            "timeoutMs": int(wait * 1000),
        }
        path = f"/api/await_stream?{urllib.parse.urlencode(query)}"
        return self._client._request("GET", path, wait=wait, call=call)

    def _read(
        self, stream: str, step: int, position: int, item: int, call: Call
    ) -> Iterator[list[StreamEvent]]:
        mesh, workspace = self._client._mesh, self._client._find_workspace()
        end = f"{step}-{position + 1}-0"
        is_known = item == 0  # otherwise the previous item is read again, to check that it exists
        pages = _values.stream_pages(mesh, workspace, stream, max(item - 1, 0), call=call)
        with contextlib.closing(pages):
            for page, error in pages:
                if error is not None:
                    yield [StreamEvent("abort", end, error=error)]
                    return
                if page and not is_known:
                    page, is_known = page[1:], True
                batch = []
                for encoded in page:
                    item += 1
                    value = _values.stream_item(mesh, encoded)
                    batch.append(StreamEvent("item", f"{step}-{position}-{item}", value))
                    if encoded is page[-1] or _values.has_blobs(encoded["value"]):  # bounds memory
                        yield batch
                        batch = []
        if not is_known:
            raise ValueError(f"the offset is not from {self._target} in run {self._run_id}")
        yield [StreamEvent("end", end)]
