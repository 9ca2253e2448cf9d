"""Reads a TaskResult from the outbox or from the mesh.

The id of a result is its run ID, or the id of its row if it was written to an outbox.
"""

from __future__ import annotations

import re
from typing import Any

from django.apps import apps

from coflux import _errors
from coflux._client import _jobs, _outbox, _values
from coflux._client._client import Client
from coflux.django import _api, _calls, _registry
from coflux.django._config import Config

_MAX_REMEMBERED = 10_000

_runs: dict[str, str] = {}  # run IDs by row id, which save a search


def remember(row_id: str, run_id: str) -> None:
    if len(_runs) >= _MAX_REMEMBERED:
        _runs.clear()
    _runs[row_id] = run_id


def fetch(config: Config, result_id: str) -> Any:
    run_id = _runs.get(result_id)
    try:
        if run_id is None and _outbox.is_id(result_id):
            # In this order, because a row is deleted only after its run exists.
            if (job := _waiting_job(result_id)) is not None:
                return _new_result(result_id, job.module, job.target, job.arguments)
            if run_id := _outbox.find_run(config.client(), result_id):
                remember(result_id, run_id)
        elif re.fullmatch(r"R[A-Za-z0-9]{1,30}", result_id):
            run_id = result_id
        if run_id is None:
            raise _api.TaskResultDoesNotExist(result_id)
        client = config.client()
        path = f"/topics/workspaces/{client._find_workspace()}/runs/{run_id}/steps/1"
        step = client._request("GET", path)
    except LookupError:
        raise _api.TaskResultDoesNotExist(result_id) from None
    return _from_step(client, result_id, step)


def _waiting_job(row_id: str) -> _jobs.Job | None:
    if not apps.is_installed("coflux.django"):
        return None
    from coflux.django import _outboxes

    # Task.get_result() asks the task's declared backend, whichever one it was enqueued with.
    rows = (store.get(row_id) for store in _outboxes.stores())
    return next((_jobs.Job.loads(row.job) for row in rows if row is not None), None)


def _new_result(result_id: str, module: str, name: str, arguments: list[Any]) -> Any:
    entry = _registry.find(module, name)
    if entry is None:
        raise _api.TaskResultDoesNotExist(f"{result_id}: {module}/{name} is not a known task")
    call = entry.signature.unpack(arguments)
    return _calls.new_result(_calls.with_overrides(entry.task, call.envelope), result_id, call)


def _from_step(client: Client, result_id: str, step: dict[str, Any]) -> Any:
    def value(document: dict[str, Any]) -> Any:
        if document.get("data") == {"type": "default"}:
            return None
        return _values._value(client._mesh, document, None)

    name, status = (step["module"], step["target"]), _api.base.TaskResultStatus
    # The arguments of other workflows are not read, because they may be pickles.
    arguments = [*map(value, step["arguments"])] if _registry.find(*name) else []
    result = _new_result(result_id, *name, arguments)
    attempts = [step["executions"][number] for number in sorted(step["executions"], key=int)]
    started = [attempt for attempt in attempts if attempt["assignedAt"] is not None]
    outcomes = [_outcome(attempt["result"]) for attempt in attempts]
    _calls.update(
        result,
        enqueued_at=result.enqueued_at or _calls.to_datetime(step["createdAt"]),
        worker_ids=[attempt["node"] or "" for attempt in started],
        errors=[error for outcome in outcomes if (error := _error(outcome)) is not None],
    )
    if started:
        _calls.update(
            result,
            started_at=_calls.to_datetime(started[0]["assignedAt"]),
            last_attempted_at=_calls.to_datetime(started[-1]["assignedAt"]),
        )
    last, outcome = attempts[-1], outcomes[-1]
    if outcome is None or outcome["type"] == "suspended":
        is_running = last["assignedAt"] is not None and outcome is None
        _calls.update(result, status=status.RUNNING if is_running else status.READY)
        return result
    _calls.update(result, status=status.FAILED, finished_at=_calls.to_datetime(last["completedAt"]))
    if outcome["type"] == "value":
        _values.warn_if_masked(outcome["value"], "the task's return value")
        _calls.update(result, status=status.SUCCESSFUL, _return_value=value(outcome["value"]))
    return result


def _outcome(result: dict[str, Any] | None) -> dict[str, Any] | None:
    """Follows the links of a cached or deferred attempt. It returns None if there is no end yet."""
    while result is not None and result.get("execution"):
        result = result.get("result")
    return result


def _error(outcome: dict[str, Any] | None) -> Any:
    if outcome is None or outcome["type"] in ("value", "suspended"):
        return None
    if outcome["type"] == "error":
        error = outcome["error"]
        path, message = error["type"], error["message"]
        frames = "Traceback (most recent call last):\n" + _values._traceback(error["frames"])
    else:
        exc = _errors.terminated(outcome["type"], outcome.get("reason"))
        path, message, frames = f"coflux.{type(exc).__name__}", str(exc), ""
    text = f"{frames}{path.removeprefix('builtins.')}: {message}\n"
    return _api.base.TaskError(exception_class_path=path, traceback=text)
