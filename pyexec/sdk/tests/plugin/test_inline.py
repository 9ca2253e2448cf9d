"""Tasks with inline=True under the fixture."""

import threading

import pytest

import coflux
from coflux import task, workflow


@task(inline=True, retries=2)
def charge(order):
    if order == "busy" and coflux.current().attempt == 1:
        raise coflux.RetryAfter("1h")
    return [order, threading.get_ident()]


@workflow(durable=True)
def checkout(order):
    return [charge(order)[0], charge("tip")[0]]


@workflow(durable=True)
def stamps():
    return charge(str(threading.get_ident()) + str(coflux.current().attempt))


def test_each_step_runs_once_across_replays(coflux_mesh):
    assert coflux_mesh.check_replay(checkout, "A7") == ["A7", "tip"]
    assert coflux_mesh.calls(charge) == 2


def test_the_delay_of_a_retry_is_skipped(coflux_mesh):
    assert coflux_mesh.run(checkout, "busy") == ["busy", "tip"]
    assert coflux_mesh.calls(charge) == 3


def test_a_step_can_be_replaced(coflux_mesh):
    coflux_mesh.replace(charge, return_value=["replaced"])
    assert coflux_mesh.run(checkout, "A7") == ["replaced", "replaced"]


def test_a_changed_call_is_found(coflux_mesh):
    with pytest.raises(AssertionError, match="charge"):
        coflux_mesh.check_replay(stamps)


def test_a_local_call_is_a_plain_one():
    assert charge("A7") == ["A7", threading.get_ident()]
