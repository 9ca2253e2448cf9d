"""check_replay finds workflows that read the clock directly."""

import sys
import time
from datetime import date

import pytest

import coflux
from coflux import task, workflow

CLOCKS = {
    "time": lambda: time.time(),
    "monotonic_ns": lambda: time.monotonic_ns() / 1e9,
    "now": lambda: coflux.now().timestamp(),
}


@task
def bill(value):
    return time.time()


@workflow(durable=True)
def meter(clock):
    start = CLOCKS[clock]()
    coflux.sleep(20)
    return bill(round((CLOCKS[clock]() - start) / 600))


@workflow(durable=True)
def daily():
    bill(date.today().isoformat())


@pytest.mark.parametrize("clock", ["time", "monotonic_ns"])
def test_elapsed_time_is_found(coflux_mesh, clock):
    with pytest.raises(AssertionError, match="made a different call"):
        coflux_mesh.check_replay(meter, clock)


@pytest.mark.skipif(sys.version_info >= (3, 13), reason="date.today() may bypass time.time()")
def test_date_is_found(coflux_mesh):
    with pytest.raises(AssertionError, match="made a different call"):
        coflux_mesh.check_replay(daily)


def test_tasks_and_the_test_keep_the_real_clock(coflux_mesh):
    original, start = time.time, time.time()
    assert start <= coflux_mesh.check_replay(meter, "now") <= time.time()
    assert time.time is original
