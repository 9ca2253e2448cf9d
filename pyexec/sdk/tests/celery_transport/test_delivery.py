"""Celery's retry policy sends a task once, and leaves no idempotency key in the mesh."""

import contextlib
from unittest import mock

import pytest
import shop
from helpers import get
from kombu.exceptions import OperationalError

from coflux._client import _errors, _jobs, _outcome, _transport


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


def test_retries_follow_the_intervals(mesh, monkeypatch):
    send, clock = mock.Mock(side_effect=ConnectionError("down")), mock.Mock()
    monkeypatch.setattr(_jobs, "send", send)
    monkeypatch.setattr("coflux.celery._transport.time", clock)
    policy = {"max_retries": 4, "interval_start": 1, "interval_step": 2, "interval_max": 6}
    with pytest.raises(OperationalError):
        shop.add.apply_async((1, 2), retry_policy=policy)
    assert [call.args[0] for call in clock.sleep.call_args_list] == [1, 3, 5, 6]
    assert send.call_count == 5


def test_an_unknown_outcome_raises_once_its_key_has_expired(mesh, monkeypatch):
    lost = _errors.error(ConnectionError, "no reply", "no_answer", unknown=True)
    lost.retry_key = _outcome.new_key(_jobs.now_ms() - 3600_000)
    monkeypatch.setattr(_jobs, "send", mock.Mock(side_effect=lost))
    with pytest.raises(_errors.OutcomeUnknown, match="expired"):
        shop.add.apply_async((1, 2), task_id="unknown", retry_policy={"max_retries": None})
    assert not mesh.runs(shop.app.AsyncResult("unknown"))


def test_sending_is_one_request_even_on_a_new_connection(mesh):
    shop.add.delay(1, 2)
    spy = mock.patch.object(
        _transport.Mesh, "request", autospec=True, side_effect=_transport.Mesh.request
    )
    with spy as request, shop.app.connection_for_write() as connection:
        shop.add.apply_async((1, 2), queue="mail", connection=connection)
    assert [call.args[2] for call in request.call_args_list] == ["/api/submit_workflow"]
