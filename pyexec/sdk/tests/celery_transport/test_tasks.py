"""What Celery's own code does, and how the run of a task shows it."""

import json
import os
import sys
import time
from datetime import datetime, timedelta, timezone

import coflux
import pytest
import shop
from celery import chain, chord, exceptions, group
from conftest import DATA
from harness import wait_for
from helpers import fails, get, noted, notes, release


def test_delay(mesh):
    result = shop.add.delay(1, b=2)
    assert get(result) == 3
    run = mesh.finished(result)
    assert (run["module"], run["target"], run["status"]) == ("shop", "add", "completed")
    assert coflux.Client().run(run["runId"]).result() == 3
    shown = mesh.cli("runs", "inspect", run["runId"])
    assert "[1]" in shown and '"b"' in shown
    wait_for(lambda: "adding 1" in mesh.cli("logs", run["runId"]), "the task's log")
    for signal in ("task_received", "task_prerun", "task_postrun"):
        assert notes(signal, result.id) == [""]


@pytest.mark.parametrize("name", ["reports.daily.send", "send the report"])
def test_any_task_name(mesh, name):
    assert get(shop.app.send_task(name, task_id=f"my id for {name}", queue="unheard of")) == "sent"


def test_a_task_id_can_be_used_again(mesh):
    for _ in range(2):
        result = shop.tick.apply_async(["again"], task_id="the-same")
    wait_for(lambda: len(notes("again")) == 2 and len(mesh.runs(result)) == 2)


def test_unknown_task(mesh):
    with pytest.raises(LookupError, match="shop.missing. Deploy it"):
        shop.app.send_task("shop.missing")


def test_canvas(mesh):
    assert get(chain(shop.add.s(1, 2), shop.add.s(3), shop.add.s(4))()) == 10
    assert get(group(shop.add.s(i, i) for i in range(5))()) == [0, 2, 4, 6, 8]
    assert get(chord([shop.add.s(i, i) for i in range(5)], shop.total.s())()) == 20
    assert get(shop.add.starmap([(1, 2), (3, 4)]).delay()) == [3, 7]
    assert get(shop.replaced.delay()) == 42


def test_failure(mesh):
    result = fails(shop.fail.apply_async(link_error=shop.errback.s()), ValueError)
    assert mesh.story(result) == ["failed", "error"]
    with pytest.raises(ValueError, match="no stock"):
        coflux.Client().run(mesh.finished(result)["runId"]).result()
    assert notes("errback", result.id) == ["ValueError"] and notes("task_failure", result.id)


def test_countdown_eta_and_expiry(mesh):
    start = time.time()
    naive = datetime.now(timezone.utc).replace(tzinfo=None) + timedelta(seconds=1)
    for result in shop.limited.apply_async(countdown=1), shop.limited.apply_async(eta=naive):
        assert get(result) >= start + 1
    result = shop.add.apply_async((1, 2), countdown=0.5, expires=0.1)
    fails(result, exceptions.TaskRevokedError)
    assert mesh.story(result) == ["cancelled", "cancelled"]
    assert notes("task_revoked", result.id) == [""] and not notes("task_prerun", result.id)


@pytest.mark.parametrize("task", [shop.flaky, shop.auto])
def test_retries_are_attempts_of_one_run(mesh, task):
    result = task.delay(2)
    assert get(result) == 2
    assert mesh.story(result) == ["completed", "error", "error", "value"]
    assert len(notes("task_retry", result.id)) == 2
    assert mesh.story(fails(task.delay(3), OSError)) == ["failed", "error", "error", "error"]


def test_a_retried_task_is_not_completed(mesh):
    result = shop.flaky.delay(1, countdown=3600)
    wait_for(lambda: mesh.results(mesh.runs(result)[0]["runId"]) == [["error", None]])
    (run,) = mesh.runs(result)
    assert (run["status"], result.state) == ("queued", "RETRY")
    assert run["retry"]["error"] == "OSError: down"


def test_a_retry_can_change_the_arguments(mesh):
    result = shop.counts.delay(1)
    assert get(result) == 3
    assert mesh.story(result) == ["completed", "suspended", "suspended", "value"]


def test_a_retry_need_not_count(mesh):
    result = shop.throttled.apply_async([2], link_error=shop.errback.s())
    assert mesh.story(result) == ["completed", "error", "error", "value"]
    assert get(result) == 0 and not notes("errback", result.id)


@pytest.mark.parametrize("queue", ["mail", "untagged"])
def test_a_retry_on_another_queue_is_a_new_run(mesh, queue):
    result = shop.flaky.delay(1, queue=queue)
    assert get(result) == 1
    wait_for(lambda: [run["status"] for run in mesh.runs(result)] == ["cancelled", "completed"])
    assert not notes("task_revoked", result.id)


def test_a_retry_that_cannot_be_sent_fails(mesh):
    result = shop.flaky.delay(1, queue="mail", countdown=10**10)  # too far ahead
    assert mesh.story(result) == ["failed", "error"] and result.state == "FAILURE"


def test_an_exception_that_is_no_error(mesh):
    result = shop.cancelled_coroutine.apply_async(link_error=shop.errback.s())
    assert mesh.story(result) == ["failed", "error"] and result.state == "FAILURE"
    assert len(notes("errback", result.id)) == 1


@pytest.mark.parametrize("errback", [shop.broken_errback, shop.deadly_errback])
def test_an_errback_that_fails_is_not_repeated(mesh, errback):
    result = (shop.fail.s().on_error(errback.s()) | shop.add.s(1)).delay()
    assert mesh.story(result.parent)[0] == "failed"
    fails(result, Exception)
    assert len(notes("errback", result.parent.id)) <= 3  # as in the worker of Celery 5.4


@pytest.mark.parametrize(
    ("task", "options", "state"),
    [
        (shop.add.s(1, 2), {}, "SUCCESS"),
        (shop.tracked.s(), {}, "SUCCESS"),
        (shop.add.s(1, 2), {"countdown": 0.2, "expires": 0.1}, "REVOKED"),
        (shop.fail.s(), {}, "FAILURE"),
        (shop.flaky.s(1, countdown=1), {}, "SUCCESS"),
        (shop.hard.s(), {}, "FAILURE"),
        (shop.app.signature("shop.die", ["kill"]), {}, "FAILURE"),
    ],
)
def test_the_result_waits_for_the_backend(mesh, task, options, state):
    task_id = os.urandom(8).hex()
    (outage := DATA / f"down-{task_id}").touch()
    result = task.apply_async(task_id=task_id, **options)
    wait_for(lambda: len(notes("down", task_id)) > 3)
    outage.unlink()
    mesh.finished(result)
    assert result.state == state
    assert len(notes("task_prerun", task_id)) <= 1 + (task.task == "shop.flaky")
    if task.task == "shop.fail":
        fails(result, ValueError)
    if task.task == "shop.hard":
        fails(result, exceptions.TimeLimitExceeded)


def test_only_celery_retries(mesh):
    assert mesh.story(shop.retry_after.delay()) == ["failed", "error"]


def test_a_rerun_starts_with_the_first_message(mesh):
    result = fails(shop.flaky.delay(3), OSError)
    with pytest.raises(AssertionError, match="OSError: down"):
        mesh.cli("runs", "rerun", mesh.finished(result)["runId"])
    assert notes("try", result.id) == [*"012012"]


def test_a_rerun_does_not_revoke(mesh):
    result = shop.add.apply_async((1, 2), countdown=3600)
    mesh.cli("runs", "rerun", mesh.runs(result)[0]["runId"])
    assert get(result) == 3 and not notes("task_revoked", result.id)


def test_a_result_cannot_be_set_by_hand(mesh):
    run = mesh.finished(shop.fail.delay())["runId"]
    with pytest.raises(AssertionError, match="Celery would not learn"):
        mesh.cli("runs", "repair", f"{run}:1", "--value", "3")


def test_fix_calls_the_task_locally(mesh, monkeypatch):
    run = mesh.finished(shop.fail.delay())["runId"]
    monkeypatch.setenv("PATH", os.path.dirname(sys.executable), prepend=os.pathsep)
    monkeypatch.setenv("CELERY_APP", "shop")
    with pytest.raises(AssertionError, match="ValueError: no stock"):
        mesh.cli("fix", run)


def test_the_pytest_mesh_refuses(mesh, monkeypatch):
    monkeypatch.setattr("coflux._execution._context.has_test_mesh", True)
    with pytest.raises(NotImplementedError, match="task_always_eager"):
        shop.add.delay(1, 2)


def test_a_name_does_not_hide_a_module(mesh):
    assert get(shop.has_moved_from_invoices.delay()) == "sent"
    assert coflux.Client().submit("invoices/count").result() == 7


def test_options_for_brokers_are_refused(mesh):
    for options in (
        {"expiration": 5},
        {"headers": {"x-delay": 5}},
        {"headers": {"celery_beat_task": 1}},
    ):
        with pytest.raises(NotImplementedError, match="expiration|x-delay|twice"):
            shop.add.apply_async((1, 2), **options)


def test_started_by_hand(mesh):
    assert json.loads(mesh.cli("submit", "--result", "shop/add", "[1]", '{"b": 2}')) == 3
    with pytest.raises(AssertionError, match="takes a list of arguments"):
        mesh.cli("submit", "--result", "shop/add", "1", "2")


def test_soft_time_limit(mesh):
    assert get(shop.soft.delay()) == "soft"
    fails(shop.held.apply_async(soft_time_limit=0.1), exceptions.SoftTimeLimitExceeded)


def test_hard_time_limit(mesh):
    result = shop.hard.apply_async(link_error=shop.errback.s())
    fails(result, exceptions.TimeLimitExceeded)
    assert mesh.story(result) == ["failed", "timeout", "error"]
    assert notes("errback", result.id) == ["TimeLimitExceeded"]
    assert notes("timeout", result.id) == ["0.2"]
    fails(shop.held.apply_async(time_limit=0.1), exceptions.TimeLimitExceeded)


def test_a_time_limit_ends_with_its_task(mesh):
    assert get(shop.add.apply_async((1, 2), time_limit=2, soft_time_limit=1.9)) == 3
    results = [shop.held.delay() for _ in range(4)]
    time.sleep(2.2)
    for result in results:
        release(result)
    assert [*map(get, results)] == ["done"] * 4


@pytest.mark.parametrize("how", ["kill", "exit"])
def test_lost_process(mesh, how):
    for name in "shop.die", "shop.die_late":
        result = shop.app.send_task(name, [how], link_error=shop.errback.s())
        assert mesh.story(fails(result, exceptions.WorkerLostError))[0] == "failed"
        assert notes("errback", result.id) == ["WorkerLostError"]
        assert len(notes("started", result.id)) == 1
    assert get(shop.app.send_task("shop.die_and_return", [how])) == "redelivered"


def test_an_unawaited_mark_survives_its_process(mesh):
    for _ in range(5):
        # These leave no process that is new, and would therefore wait for its mark.
        assert [*map(get, [shop.add.delay(1, 2) for _ in range(12)])] == [3] * 12
        result = shop.app.send_task("shop.die_late", ["kill"])
        assert mesh.story(fails(result, exceptions.WorkerLostError))[0] == "failed"
        assert len(notes("started", result.id)) == 1


def test_a_loss_does_not_replace_a_stored_result(mesh):
    result = shop.dies_afterward.delay()
    assert mesh.story(result) == ["completed", "error", "value"]
    assert get(result) == "stored"


def test_reject(mesh):
    assert get(shop.rejects.delay(True)) == "redelivered"
    result = shop.rejects.delay(False)
    assert mesh.story(result) == ["failed", "error"] and result.state == "FAILURE"


def test_rate_limit(mesh):
    times = get(group(shop.limited.s() for _ in range(5))())
    assert max(times) - min(times) > 1


def test_tasks_share_processes(mesh):
    processes = {
        task: {get(task.delay()) for _ in range(20)} for task in (shop.process, shop.other_process)
    }
    assert processes[shop.process] & processes[shop.other_process]


def test_queues(mesh):
    routed = shop.delivery.apply_async(exchange="topics", routing_key="mail.eu", headers={"a": 1})
    info = get(routed)
    assert (info["exchange"], info["routing_key"], info["headers"]["a"]) == ("topics", "mail.eu", 1)
    assert mesh.finished(routed)["labels"]["queue"] == "mail"
    waiting = shop.delivery.apply_async(queue="video")
    assert "gpu" in mesh.cli("why", mesh.runs(waiting)[0]["runId"])
    with pytest.raises(NotImplementedError, match="'news' to no queue"):
        shop.delivery.apply_async(exchange="topics", routing_key="news")


def test_a_task_waits_for_a_slot(mesh):
    blockers = [shop.held.delay() for _ in range(4)]
    for blocker in blockers:
        noted("started", blocker.id)
    expiring, revoked = shop.add.apply_async((1, 2), expires=0.2), shop.add.delay(1, 2)
    time.sleep(0.5)
    revoked.revoke()
    for blocker in blockers:
        release(blocker)
    for result in expiring, revoked:
        fails(result, exceptions.TaskRevokedError)


def test_priorities(mesh):
    blockers = [shop.held.delay() for _ in range(4)]
    for blocker in blockers:
        noted("started", blocker.id)
    for priority in 9, 0, 3:  # broker_url is Redis's
        shop.tick.apply_async([f"priority {priority}"], priority=priority)
    release(blockers[0])
    wait_for(lambda: len(notes("priority")) == 3)
    for blocker in blockers:
        release(blocker)
    assert notes("priority") == ["0", "3", "9"]


def test_beat(mesh):
    noted("tick")
    schedules = mesh.cli("schedules", "list")
    assert "30 2 * * 1,2,3,4,5" in schedules and "Europe/Berlin" in schedules


def test_workflows_and_tasks_start_each_other(mesh):
    assert get(shop.calls_native.delay(4)) == 8
    client = coflux.Client()
    assert get(shop.app.AsyncResult(client.submit("shop/sends", 1).result())) == 2
    assert get(shop.app.AsyncResult(client.submit("shop/sends_durably", 2, True).result())) == 3
    with pytest.raises(Exception, match="Send it from a @coflux.task"):
        client.submit("shop/sends_durably", 2, False).result()
