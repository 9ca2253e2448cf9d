"""The output of finished calls."""

from unittest import mock

import pytest

from coflux._connect import _delivery


@pytest.mark.parametrize("total", [2, 150])
def test_omitted_nested_runs_are_counted(capsys: pytest.CaptureFixture[str], total: int) -> None:
    with mock.patch.object(_delivery, "Output"):
        delivery = _delivery.Delivery(mock.Mock(), mock.Mock(), set())
    call = _delivery.Call(mock.Mock(options={"target": "fan_out"}))
    call.id = "R1:2:1"
    delivery.watch(call)
    delivery.add_nested_runs(call, ["R2", "R3"], total)
    delivery.put([(call, {})])
    delivery.stop()
    delivery.thread.run()
    assert (f"2 of the {total} runs that fan_out" in capsys.readouterr().err) == (total > 2)
