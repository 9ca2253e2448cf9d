import pytest

import coflux
from coflux import task, workflow
from coflux._parallel import _map

calls = []


@pytest.fixture(autouse=True)
def large_batches(monkeypatch):
    calls.clear()
    monkeypatch.setattr(_map, "BATCH_SECONDS", 1000)


@task(timeout=60)
def pay(number):
    calls.append(number)
    if number == 280:
        coflux.now()
    return 1 / (number - 250)


@workflow(durable=True, strict=True)
def payouts():
    results = pay.map(range(300), return_exceptions=True)
    coflux.sleep("1h")
    return [number for number, result in enumerate(results) if isinstance(result, Exception)]


def test_each_item_runs_once(coflux_mesh):
    assert coflux_mesh.run(payouts) == [250]
    assert sorted(calls) == list(range(300))
