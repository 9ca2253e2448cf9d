"""State and events in tests."""

import asyncio

import pytest

import coflux
from coflux import task, workflow
from coflux.pytest_plugin import StuckError

counter = coflux.State("counter", default=0)


@task
def echo(value):
    return value


@workflow(durable=True, strict=True)
def increment(fail=False):
    counter.set(echo(counter.get()) + 1)
    coflux.sleep("1d")
    if fail:
        raise ValueError("rolled back")
    return echo(counter.get())


@workflow(durable=True, strict=True)
def payments(timeout=None):
    first = echo(coflux.wait_for_event("paid", int, timeout=timeout))
    coflux.send_event("receipt", first)
    return first, echo(coflux.wait_for_event("paid", int)), coflux.wait_for_event("receipt")


@workflow(durable=True)
async def paid_or_cancelled():
    try:
        return await asyncio.wait_for(coflux.next_event("paid"), 3600)
    except asyncio.TimeoutError:
        return await coflux.next_event("cancelled", timeout="1d")


@pytest.mark.parametrize("method", ["run", "check_replay"])
def test_state(coflux_mesh, method):
    run = getattr(coflux_mesh, method)
    assert coflux_mesh.get_state(counter) == 0
    coflux_mesh.set_state(counter, 41)
    assert run(increment) == 42
    with pytest.raises(ValueError):
        run(increment, fail=True)
    assert coflux_mesh.get_state("counter") == 42


def test_overlapping_runs_wait_for_the_lock(coflux_mesh):
    runs = [coflux_mesh.submit(increment) for _ in range(3)]
    assert sorted(run.result() for run in runs) == [1, 2, 3]


@pytest.mark.parametrize("method", ["run", "check_replay"])
def test_early_events(coflux_mesh, method):
    for amount in (5, 6, 7):  # the last one must not leak into the next test
        coflux_mesh.send_event("paid", amount)
    assert getattr(coflux_mesh, method)(payments) == (5, 6, 5)


@pytest.mark.parametrize("method", ["run", "check_replay"])
@pytest.mark.parametrize("subject, arguments", [(payments, ["2d"]), (paid_or_cancelled, [])])
def test_timeout(coflux_mesh, method, subject, arguments):
    with pytest.raises(TimeoutError, match="no event"):
        getattr(coflux_mesh, method)(subject, *arguments)


def test_client_deletes_events_by_key(coflux_mesh):
    client = coflux.Client()
    for key in ["paid:7", "paid:7", "paid:70", "other"]:
        client.send_event(key)
    assert client.delete_events("paid:") == 0
    assert client.delete_events("paid:7") == 2
    assert client.delete_events("paid:", prefix=True) == 1


def test_missing_event_fails_and_can_still_be_sent(coflux_mesh):
    coflux_mesh.send_event("other")
    start, run = coflux_mesh.now(), coflux_mesh.submit(payments)
    message = (
        r"""waiting for the event "paid".*coflux_mesh.send_event.*\nUndelivered events: 'other'"""
    )
    with pytest.raises(StuckError, match=message):
        run.result()
    assert (coflux_mesh.now() - start).days == 0  # it did not wait for the other event to expire
    for _ in range(2):
        coflux_mesh.send_event("paid", 1, idempotency_key="first")
    coflux_mesh.send_event("paid", 2)
    assert run.result() == (1, 2, 1)
