"""Reads another run of the workspace through the current execution's node, without HTTP."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from coflux import _handles
from coflux._client._errors import not_found
from coflux._client._runs import Run
from coflux._execution import _context

if TYPE_CHECKING:
    from coflux._base._messages import Outcome
    from coflux._client._client import Client

_STATUSES = {"ok": "completed", "cancelled": "cancelled", "abandoned": "abandoned"}


def find(client: Client, run_id: str) -> Run[Any] | None:
    """Returns a run of the execution's workspace, or None if the client should ask its own address."""
    context = _context.execution()
    try:
        selected = context.waits.select([("run", f"{run_id}/latest")], None, False)
    except RuntimeError:  # this is a trigger's poll
        return None
    assert selected is not None
    if selected[1]["status"] != "ok":  # its archive cannot be read
        raise _handles._exception(selected[1])
    if execution_id := context.values.deserialize(selected[1].get("value")):
        return OwnRun(client, run_id, _handles.Execution(execution_id, "", ""))
    if client._has_address:
        return None
    raise not_found(f"this workspace has no run {run_id}: retention may have deleted it")


class OwnRun(Run[Any]):
    """A run whose outcome comes from a handle. The methods that it inherits use the client's address."""

    def __init__(self, client: Client, run_id: str, handle: _handles.Execution[Any]) -> None:
        self._initialize(client, run_id, [])
        self._handle = handle

    def result(self, timeout: float | None = None, *, unmask: bool = False) -> Any:
        if timeout is not None:
            self._wait(timeout)
        return self._handle.result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        outcome = self._wait(timeout)
        return None if outcome["status"] == "ok" else _handles._exception(outcome)

    async def _await_result(self) -> Any:
        return await self._handle

    def done(self) -> bool:
        return self._select(0) is not None

    def cancelled(self) -> bool:
        return self.status == "cancelled"

    @property
    def status(self) -> str:
        """As for Run, except that a queued run counts as running."""
        outcome = self._select(0)
        return "running" if outcome is None else _STATUSES.get(outcome["status"], "failed")

    def _wait(self, timeout: float | None) -> Outcome:
        outcome = self._select(None if timeout is None else max(0, int(timeout * 1000)))
        if outcome is None:
            raise TimeoutError(
                f"run {self.id} has not finished after {timeout} seconds; it continues"
            )
        return outcome

    def _select(self, timeout_ms: int | None) -> Outcome | None:
        selected = _context.execution().waits.select([self._handle._key], timeout_ms, False)
        return None if selected is None else selected[1]
