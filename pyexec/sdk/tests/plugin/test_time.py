"""Skipping time, and ending executions."""

import asyncio
import gc
import queue
import selectors
import socket
import threading
import time
from datetime import datetime, timedelta, timezone

import pytest

import coflux
from coflux import Prompt, task, workflow
from coflux.pytest_plugin import StuckError

approve = Prompt("Ship?", bool)


def hours_since(start):
    return round((coflux.now() - start) / timedelta(hours=1))


@task
def work(duration):
    coflux.sleep(duration)
    return duration


@pytest.mark.parametrize("durable", [False, True])
def test_sleep(coflux_mesh, durable):
    cleanups = []

    @workflow(durable=durable)
    def trial():
        start = coflux.now()
        try:
            coflux.sleep("3d")
            coflux.sleep(start + timedelta(days=4))
        except Exception as exc:
            cleanups.append(exc)
        return hours_since(start)

    assert coflux_mesh.run(trial) == 96
    assert (coflux_mesh.calls(trial), cleanups) == (1, [])


def test_suspend_delay_and_sensor(coflux_mesh):
    start = coflux_mesh.now()

    @task(recurrent=True, delay="1h")
    def sensor():
        return "ready" if hours_since(start) >= 30 else None

    @workflow
    def patient():
        if hours_since(start) < 24:
            coflux.suspend(start + timedelta(days=1))
        return sensor(), hours_since(start)

    assert coflux_mesh.run(patient) == ("ready", 30)
    assert coflux_mesh.calls(sensor) == 6


def test_rate_limit(coflux_mesh):
    @task(rate={"api": "1/h"})
    def call(start):
        return hours_since(start)

    @workflow
    def burst():
        return sorted(call.map([coflux.now()] * 4))

    assert coflux_mesh.run(burst) == [0, 1, 2, 3]


def test_timers_fire_in_order(coflux_mesh):
    @workflow
    def race():
        winner, _ = coflux.select([work.submit("2h"), work.submit("1h")])
        return winner.result(), approve.submit().poll("2d", "no answer")

    assert coflux_mesh.run(race) == ("1h", "no answer")


def test_time_is_not_skipped_while_a_thread_works(coflux_mesh):
    @task
    def slow():
        time.sleep(0.1)
        return "done"

    @workflow
    def impatient():
        return slow.submit().poll("1h")

    assert coflux_mesh.run(impatient) == "done"


@pytest.mark.parametrize("durable", [False, True])
def test_asyncio_timers(coflux_mesh, durable):
    @task
    async def nap(seconds):
        await asyncio.sleep(seconds)
        return seconds

    @workflow(durable=durable)
    async def deadline():
        first = await asyncio.wait_for(nap(3600), 7200)
        try:
            await asyncio.wait_for(nap(7200), 3600)
        except asyncio.TimeoutError:
            await coflux.asleep("1d")
            return first

    assert coflux_mesh.run(deadline) == 3600


def test_suspense_does_not_run_handlers(coflux_mesh):
    handled = []

    @workflow(durable=True)
    def wait():
        try:
            with coflux.suspense(5):
                return work("1d")
        except Exception as exc:
            handled.append(exc)

    assert (coflux_mesh.run(wait), handled) == ("1d", [])


def test_advance(coflux_mesh):
    run = coflux_mesh.submit(work, "2d")
    coflux_mesh.advance("47h")
    assert not run.done()
    coflux_mesh.advance("2h")
    assert run.done()


def test_scheduled_time(coflux_mesh):
    @workflow(schedule="0 2 * * *", timezone="Europe/Berlin")
    def nightly():
        return coflux.scheduled_time().isoformat(), coflux.now().date().isoformat()

    for day in ("2020-01-01", "2020-01-02", "2060-01-02"):
        assert coflux_mesh.run(nightly, at=f"{day} 02:00") == (f"{day}T02:00:00+01:00", day)
    backfill = datetime(2019, 7, 1, tzinfo=timezone.utc)
    assert coflux_mesh.run(nightly, at=backfill) == ("2019-07-01T02:00:00+02:00", "2060-01-02")
    assert coflux_mesh.calls(nightly) == 4  # the schedule has started nothing


def test_centuries_can_be_skipped(coflux_mesh):
    for _ in range(4):
        coflux_mesh.run(work, "30000d")
    assert coflux_mesh.now().year > 2300


@pytest.mark.parametrize(
    "wait, limit",
    [(lambda: coflux.sleep(60), "20 skips"), (coflux.suspend, "20 attempts")],
)
def test_endless_loop_fails(coflux_mesh, wait, limit):
    @workflow
    def poll_forever():
        while True:
            wait()

    coflux_mesh.max_skips = 20
    with pytest.raises(StuckError, match=f"poll_forever is still running after {limit}"):
        coflux_mesh.run(poll_forever)


def test_busy_loop_fails(coflux_mesh):
    @workflow
    def spin():
        while True:
            time.sleep(0.001)

    coflux_mesh.timeout = 0.2
    with pytest.raises(StuckError, match="0.2 s of real time"):
        coflux_mesh.run(spin)


def test_timeout_in_skipped_time(coflux_mesh):
    with pytest.raises(coflux.ExecutionTimeout):
        coflux_mesh.run(work.with_timeout("1h"), "2h")


def test_cancelled_execution_has_no_further_effect(coflux_mesh):
    effects = []

    @task
    def release():
        effects.append("task")

    @workflow
    def order():
        try:
            approve()
        except Exception:
            effects.append("handler")
        finally:
            release()

    run = coflux_mesh.submit(order)
    coflux_mesh.wait_until_idle()
    assert run.cancel()
    with pytest.raises(coflux.ExecutionCancelled):
        run.result()
    assert effects == []


@pytest.mark.parametrize("blocking_call", ["lock", "event", "selector"])
def test_blocked_thread_stops_when_its_call_returns(coflux_mesh, blocking_call):
    lock, event, (reader, writer) = threading.Lock(), threading.Event(), socket.socketpair()
    started, effects = queue.SimpleQueue(), []
    selector = selectors.PollSelector()
    selector.register(reader, selectors.EVENT_READ)
    block = {"lock": lock.acquire, "event": event.wait, "selector": selector.select}[blocking_call]

    @task
    def hang():
        started.put(threading.current_thread())
        block()
        effects.append("charged")

    with reader, writer:
        with lock:
            run = coflux_mesh.submit(hang)
            thread = started.get()
            run.cancel()
            coflux_mesh.wait_until_idle()
        event.set()
        writer.send(b"x")
        thread.join()
    assert effects == []


def test_cancelled_coroutines_are_unwound_within_their_execution(coflux_mesh):
    effects = []

    @task
    def release():
        effects.append("task")

    async def reserve():
        try:
            await approve.submit()
        except Exception:
            effects.append("handler")
        finally:
            release()

    @workflow
    async def order():
        await asyncio.gather(reserve(), reserve(), reserve(), return_exceptions=True)
        effects.append("continued")

    run = coflux_mesh.submit(order)
    coflux_mesh.wait_until_idle()
    run.cancel()
    coflux_mesh.wait_until_idle()
    gc.collect()
    assert effects == []
