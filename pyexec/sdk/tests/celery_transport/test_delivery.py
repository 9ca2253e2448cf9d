"""Celery's retry policy sends a task once, and leaves no idempotency key in the mesh."""

import contextlib
from unittest import mock

import pytest
import shop
from helpers import get
from kombu.exceptions import OperationalError

from coflux import _jobs
from coflux._client import _errors, _transport


@pytest.mark.parametrize(
    "faults", [["lost reply"], ["overloaded"], ["lost reply", "overloaded", "lost reply"]]
)
def test_retried_task_is_sent_once(mesh, monkeypatch, faults):
    request, remaining = _transport.Mesh.request, list(faults)

    def unreliable(self, method, path, body=None, **options):
        if path == "/api/submit_workflow" and remaining:
            assert body["idempotencyKey"] is None
            if remaining.pop(0) == "overloaded":
                raise _transport.Refusal(503, {"error": "overloaded", "message": "it is full"})
            request(self, method, path, body, **options)
            raise _errors.error(ConnectionError, "no reply", "no_answer", unknown=True)
        return request(self, method, path, body, **options)

    monkeypatch.setattr(_transport.Mesh, "request", unreliable)
    result = shop.add.delay(1, 2)
    assert get(result) == 3 and len(mesh.runs(result)) == 1 and not remaining
    shop.add.apply_async((1, 2), task_id=result.id)
    assert len(mesh.runs(result)) == 2


@pytest.mark.parametrize(
    ("refusals", "error"),
    [
        (["overloaded"] * 2, None),
        (["overloaded"] * 3, OperationalError),
        (["forbidden"], RuntimeError),
    ],
)
def test_full_mesh_is_retried_inside_a_task(mesh, monkeypatch, refusals, error):
    errors = [RuntimeError(f"{code}: refused") for code in refusals]  # as the agent reports them
    send = mock.Mock(side_effect=[*errors, "R1"])
    monkeypatch.setattr(_jobs, "send", send)
    with pytest.raises(error, match="refused") if error else contextlib.nullcontext():
        shop.add.apply_async((1, 2), retry_policy={"max_retries": 2})
    assert send.call_count == len(refusals) + (error is None)
