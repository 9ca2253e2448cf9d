"""Revoking a task in Celery, and cancelling its run in the mesh."""

import pytest
import shop
from celery import chord, exceptions
from harness import wait_for
from helpers import fails, get, noted, notes, release

REVOKED = exceptions.TaskRevokedError


def revoke(mesh, result):
    result.revoke(terminate=True)


def revoke_in_a_task(mesh, result):
    get(shop.revoke.delay(result.id))


def cancel(mesh, result):
    mesh.cli("runs", "cancel", mesh.runs(result)[0]["runId"])


@pytest.mark.parametrize("stop", [revoke, revoke_in_a_task, cancel])
@pytest.mark.parametrize("state", ["waiting", "running", "retrying"])
def test_stop(mesh, stop, state):
    if state == "retrying":
        result = shop.flaky.delay(1, countdown=3600)
        noted("task_postrun", result.id)
    else:
        result = shop.held.apply_async(countdown=3600 if state == "waiting" else 0)
    if state == "running":
        noted("started", result.id)
    stop(mesh, result)
    assert mesh.story(fails(result, REVOKED))[0] == "cancelled"
    assert noted("task_revoked", result.id) == [""]


def test_a_running_task_finishes_but_is_not_retried(mesh):
    finishing, retrying = shop.held.delay(), shop.held.delay(retry=True)
    for result in finishing, retrying:
        noted("started", result.id)
        result.revoke()
        release(result)
    assert get(finishing) == "done"
    assert mesh.story(fails(retrying, REVOKED)) == ["cancelled", "suspended", "cancelled"]
    assert len(notes("started", retrying.id)) == 1


def test_a_running_task_with_acks_late_finishes(mesh):
    result = shop.held_late.delay()
    noted("started", result.id)
    result.revoke()
    release(result)
    assert get(result) is False


def test_a_task_that_is_sent_later(mesh):
    last = (shop.held.s() | shop.held.s()).delay()
    last.revoke()
    release(last.parent)
    assert mesh.story(fails(last, REVOKED)) == ["cancelled", "cancelled"]
    assert not notes("started", last.id)
    release(last)
    mesh.cli("runs", "rerun", mesh.finished(last)["runId"])
    assert mesh.story(last) == ["completed", "cancelled", "value"]


def test_many_tasks(mesh):
    results = [shop.add.apply_async((1, 2), countdown=3600) for _ in range(45)]
    shop.app.control.revoke([result.id for result in results])
    for result in results:
        fails(result, REVOKED)


def test_a_cancelled_task_fails_its_chord(mesh):
    body = chord([shop.add.s(1, 2), shop.add.s(1, 2).set(countdown=3600)], shop.total.s())()
    cancel(mesh, body.parent.results[1])
    wait_for(lambda: shop.app.AsyncResult(body.id).state == "FAILURE")


@pytest.mark.parametrize(
    ("call", "name"),
    [
        (lambda control: control.inspect().conf(), "'conf'"),
        (lambda control: control.rate_limit("shop.add", "1/s"), "'rate_limit'"),
        (lambda control: control.revoke_by_stamped_headers({"a": "b"}), "stamped_headers"),
        (lambda control: control.revoke("id", reply=True), "reply="),
        (lambda control: control.revoke("id", terminate=True, signal="SIGUSR1"), "SIGUSR1"),
    ],
)
def test_refused_commands(call, name):
    with pytest.raises(NotImplementedError, match=name):
        call(shop.app.control)
