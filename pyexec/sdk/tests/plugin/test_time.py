"""Time skipping and termination of executions."""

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
    def suspend_then_poll():
        if hours_since(start) < 24:
            coflux.suspend(start + timedelta(days=1))
        return sensor(), hours_since(start)

    assert coflux_mesh.run(suspend_then_poll) == ("ready", 30)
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


def test_time_is_not_skipped_while_a_thread_is_busy(coflux_mesh):
    @task
    def slow():
        time.sleep(0.1)
        return "done"

    @workflow
    def poll_with_timeout():
        return slow.submit().poll("1h")

    assert coflux_mesh.run(poll_with_timeout) == "done"


@pytest.mark.parametrize("durable", [False, True])
def test_asyncio_timers(coflux_mesh, durable):
    @task
    async def async_sleep(seconds):
        await asyncio.sleep(seconds)
        return seconds

    @workflow(durable=durable)
    async def deadline():
        first = await asyncio.wait_for(async_sleep(3600), 7200)
        try:
            await asyncio.wait_for(async_sleep(7200), 3600)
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
    assert coflux_mesh.calls(nightly) == 4  # the schedule did not start any runs


def test_centuries_can_be_skipped(coflux_mesh):
    for _ in range(4):
        coflux_mesh.run(work, "30000d")
    assert coflux_mesh.now().year > 2300


@pytest.mark.parametrize(
    "wait, limit",
    [(lambda: coflux.sleep(60), "20 time skips"), (coflux.suspend, "20 attempts")],
)
def test_infinite_loop_fails(coflux_mesh, wait, limit):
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


def test_pause_in_a_thread_does_not_expire_the_enclosing_timeout(coflux_mesh):
    @task
    async def download():
        return await asyncio.wait_for(asyncio.to_thread(threading.Event().wait, 0.05), 30)

    assert coflux_mesh.run(download) is False


def test_run_that_waits_for_its_own_timer_is_not_stuck(coflux_mesh, monkeypatch):
    monkeypatch.setattr("coflux._testing._session.GRACE_PERIOD", 0.02)

    @workflow
    def wait():
        threading.Timer(0.3, coflux.Client().send_event, ["ready", 1]).start()
        return coflux.wait_for_event("ready")

    assert coflux_mesh.run(wait) == 1


def test_batched_call_timeout_uses_the_test_clock(coflux_mesh):
    @task(timeout="1m")
    async def async_sleep(seconds):
        await asyncio.sleep(seconds)

    @workflow
    def sleep_batch():
        results = async_sleep.map([50, 65, 50], chunksize=10, return_exceptions=True)
        return [type(result).__name__ for result in results]

    assert coflux_mesh.run(sleep_batch) == ["NoneType", "ExecutionTimeout", "NoneType"]


def test_background_loop_of_a_library_outlives_the_execution_that_started_it(coflux_mesh):
    loops, requests = [], queue.SimpleQueue()

    async def serve():
        wakeup = asyncio.Event()
        requests.put(wakeup.set)
        await wakeup.wait()
        return await asyncio.to_thread(int, "7")

    @workflow
    def first_use():
        loop = asyncio.new_event_loop()
        thread = threading.Thread(target=loop.run_forever, daemon=True)
        thread.start()
        loops.append((loop, thread, asyncio.run_coroutine_threadsafe(serve(), loop)))
        approve()

    run = coflux_mesh.submit(first_use)
    wake = requests.get()
    coflux_mesh.wait_until_idle()
    run.cancel()
    coflux_mesh.wait_until_idle()
    [(loop, thread, serve_future)] = loops
    loop.call_soon_threadsafe(wake)
    assert serve_future.result(30) == 7
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def test_loop_with_a_bare_except_is_blocked_with_a_warning(coflux_mesh):
    attempts = []

    @workflow
    def swallow_exceptions():
        while True:
            attempts.append(None)
            try:
                return approve()
            except BaseException:
                pass

    run = coflux_mesh.submit(swallow_exceptions)
    coflux_mesh.wait_until_idle()
    with pytest.warns(RuntimeWarning, match="instead of 'except:'") as caught:
        run.cancel()
        coflux_mesh.wait_until_idle()
    assert caught[0].filename == __file__
    count = len(attempts)
    assert coflux_mesh.run(work, "1h") == "1h"
    assert len(attempts) == count
