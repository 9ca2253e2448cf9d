"""Cancellations and timeouts raise Interrupted, as they do on a node."""

import time

import pytest

import coflux
from coflux import task, workflow


def test_cancellation_raises_interrupted(coflux_mesh, caplog):
    calls = []

    @task
    def release():
        calls.append("release")

    @workflow
    def order():
        try:
            coflux.next_event("paid").result()
        except coflux.Interrupted:
            coflux.log_info("cleaning up")
            release()

    run = coflux_mesh.submit(order)
    coflux_mesh.wait_until_idle()
    run.cancel()
    with pytest.raises(coflux.ExecutionCancelled):
        run.result()
    assert "cleaning up" in caplog.text and 'cleanup="5m"' in caplog.text
    assert calls == []


def test_retry_waits_for_the_clean_up(coflux_mesh):
    effects = []

    @task(timeout=10, retries=1)
    def export():
        if effects:
            return effects
        try:
            coflux.next_event("never").result()
        except KeyboardInterrupt:
            time.sleep(0.5)
            effects.append("cleaned up")
            raise

    @workflow
    def nightly():
        return export()

    assert coflux_mesh.submit(nightly).result() == ["cleaned up"]


def test_suspension_does_not_raise_interrupted(coflux_mesh):
    effects = []

    @workflow(durable=True)
    def trial():
        try:
            coflux.sleep("30d")
        except coflux.Interrupted:
            effects.append("interrupted")

    coflux_mesh.submit(trial).result()
    assert effects == []
