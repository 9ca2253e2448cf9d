"""@workflow(cleanup=) under the fixture."""

import threading
import time

import pytest

import coflux
from coflux import task, workflow
from coflux._testing import _session

effects = []


@pytest.fixture(autouse=True)
def _reset():
    effects.clear()


@task
def do(name):
    effects.append(name)


@workflow(durable=True, strict=True, cleanup="2h")
def rent():
    try:
        do("start")
        coflux.sleep("1d")
    finally:
        coflux.sleep("1h")
        do("stop")


@workflow(durable=True, strict=True, cleanup="2h")
async def rent_async():
    try:
        await do.submit("start")
        await coflux.asleep("1d")
    finally:
        await do.submit("stop")


@workflow(timeout="1h", cleanup="2h")
def rent_briefly():
    rent.fn()


@pytest.mark.parametrize("target", [rent, rent_async])
@pytest.mark.parametrize("force", [False, True])
def test_cancel(coflux_mesh, target, force):
    run = coflux_mesh.submit(target)
    coflux_mesh.advance("1h")
    run.cancel(force=force)
    with pytest.raises(coflux.ExecutionCancelled):
        run.result()
    assert effects == (["start"] if force else ["start", "stop"])


def test_timeout(coflux_mesh):
    with pytest.raises(coflux.ExecutionTimeout):
        coflux_mesh.submit(rent_briefly).result()
    assert effects == ["start", "stop"]


@pytest.mark.parametrize("target", [rent, rent_async])
def test_check_replay(coflux_mesh, target):
    coflux_mesh.check_replay(target)


@pytest.mark.parametrize("options", [dict(cleanup=True), dict(cleanup=5, reuse_process=True)])
def test_invalid_options(options):
    with pytest.raises(TypeError, match="cleanup"):
        workflow(**options)


@workflow
def shields_without_option():
    with coflux.shield():
        pass


def test_shield_needs_the_option(coflux_mesh):
    with pytest.raises(RuntimeError, match="cleanup="):
        coflux_mesh.submit(shields_without_option).result()


def test_time_is_not_skipped_while_the_workflow_works(coflux_mesh, monkeypatch):
    monkeypatch.setattr(_session, "GRACE_PERIOD", 0.05)

    @workflow(durable=True, timeout="1h")
    def works():
        time.sleep(0.5)
        do("done")

    coflux_mesh.run(works)
    assert effects == ["done"]


def test_run_is_not_stuck_while_a_thread_starts(coflux_mesh):
    class SlowThread(threading.Thread):
        def _bootstrap(self):
            time.sleep(0.5)
            super()._bootstrap()

    @workflow(durable=True)
    def starts():
        waiter = threading.Thread(target=coflux.wait_for_event, args=["started"])
        waiter.start()
        SlowThread().start()
        coflux.send_event("started")
        waiter.join()

    coflux_mesh.run(starts)
