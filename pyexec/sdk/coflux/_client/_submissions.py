"""Sends several submissions in few requests, with an outcome for each.

A submission has the request ID that it would have on its own. So it can be retried in any batch, or
alone.
"""

from __future__ import annotations

import dataclasses
import logging
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from coflux._base import _json
from coflux._client import _errors, _outcome
from coflux._client._transport import FAILOVER_STATUSES, Refusal
from coflux._execution import _trace_context

if TYPE_CHECKING:
    from coflux._client._client import Client

PATH, BATCH_PATH = "/api/submit_workflow", "/api/submit_workflows"

# In one request. Nodes accept twice as much.
MAX_COUNT, MAX_BYTES = 500, 512 << 10

FALLBACK_PERIOD = 60.0  # seconds without batches after a proxy has refused one as too large

_log = logging.getLogger("coflux")


@dataclasses.dataclass
class Submission:
    body: dict[str, Any]
    retry_key: str
    trace: str
    unknown: bool = False  # an earlier attempt may have started the run
    path: str = PATH
    run_id: str = ""
    error: _errors.ClientError | None = None
    has_new_key: bool = False  # the mesh's clock has ruled out the original one

    def __post_init__(self) -> None:
        self.size = len(_json.dumps(self.body)) + len(self.trace)

    def document(self) -> dict[str, Any]:
        request_id = _outcome.request_id(self.retry_key, self.path, self.body)
        return {**self.body, "requestId": request_id}

    def fail(self, cause: _errors.ClientError) -> None:
        self.error = _errors.with_outcome(cause, self.unknown)
        if isinstance(self.error, _errors.OutcomeUnknown) and cause.code != "expired":
            self.error.retry_key = self.retry_key


def send(client: Client, submissions: Sequence[Submission]) -> _errors.ClientError | None:
    """Sends submissions in order, and sets the run_id or the error of each.

    If the mesh cannot take any more, it returns the reason, with which the remaining ones fail.
    """
    pending = [*submissions]
    while pending:
        batch = _next_batch(client, pending)
        try:
            results = _post(client, batch)
        except _errors.ClientError as exc:
            if len(batch) > 1 and exc.status == 413:
                client._mesh.no_batches_until = time.monotonic() + FALLBACK_PERIOD
                continue
            if len(batch) > 1 or affects_all(exc):
                for submission in pending:
                    submission.fail(exc)
                return exc
            _refuse(batch[0], exc)
        else:
            _record(client, batch, results)
        pending[: len(batch)] = [s for s in batch if not s.run_id and s.error is None]
    return None


def affects_all(exc: Exception) -> bool:
    """Reports whether other submissions would fail in the same way."""
    return isinstance(exc, _errors.ClientError) and exc.status in (None, 401, *FAILOVER_STATUSES)


def _next_batch(client: Client, pending: list[Submission]) -> list[Submission]:
    if time.monotonic() < client._mesh.no_batches_until:
        return pending[:1]
    size = 0
    for count, submission in enumerate(pending):
        size += submission.size
        if count == MAX_COUNT or size > MAX_BYTES or submission.path != PATH:
            return pending[: count or 1]
    return pending[:]


def _post(client: Client, batch: list[Submission]) -> list[dict[str, Any]]:
    def on_unknown() -> None:
        for submission in batch:
            submission.unknown = True

    if len(batch) == 1:
        (only,) = batch
        with _trace_context.using(only.trace):
            return [client._request("POST", only.path, only.document(), on_unknown=on_unknown)]
    body = {
        "workspaceId": batch[0].body["workspaceId"],
        "submissions": [s.document() | _trace_context.headers(s.trace) for s in batch],
    }
    with _trace_context.using(""):
        return [*client._request("POST", BATCH_PATH, body, on_unknown=on_unknown)["results"]]


def _record(client: Client, batch: list[Submission], results: list[dict[str, Any]]) -> None:
    warnings: dict[str, str] = {}
    for submission, result in zip(batch, results, strict=True):
        if "runId" in result:
            submission.run_id = result["runId"]
            if warning := result.get("warning"):
                warnings.setdefault(warning, submission.run_id)
            continue
        refusal = Refusal(result["status"], result["error"])
        submission.unknown |= _outcome.may_be_applied(refusal.status, result["error"])
        refusal.unknown = submission.unknown
        # The others are sent again. If that makes no progress, the whole request fails, so the
        # transport backs off and fails over.
        if refusal.status not in FAILOVER_STATUSES or submission is batch[0]:
            _refuse(submission, client._error(refusal))
    for warning, run_id in warnings.items():
        _log.warning("run %s: %s", run_id, warning)


def _refuse(submission: Submission, error: _errors.ClientError) -> None:
    mesh_time = error.__cause__.expired_at if isinstance(error.__cause__, Refusal) else None
    if mesh_time is None or submission.unknown or submission.has_new_key:
        submission.fail(error)
    else:
        submission.retry_key, submission.has_new_key = _outcome.new_key(mesh_time), True
