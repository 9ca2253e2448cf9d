"""What Celery's own code does, and how the run of a task shows it."""

import json
import time
from datetime import datetime, timedelta, timezone

import pytest
import shop
from celery import chain, chord, exceptions, group
from harness import wait_for
from helpers import fails, get, noted, notes, release

import coflux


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
    assert "OSError: down" in json.dumps(mesh.run(run["runId"]))


def test_a_retry_can_change_the_arguments(mesh):
    result = shop.counts.delay(1)
    assert get(result) == 3
    assert mesh.story(result) == ["completed", "suspended", "suspended", "value"]


def test_a_retry_on_other_nodes_is_a_new_run(mesh):
    result = shop.flaky.delay(1, queue="mail")
    assert get(result) == 1
    wait_for(lambda: [run["status"] for run in mesh.runs(result)] == ["cancelled", "completed"])
    assert not notes("task_revoked", result.id)


def test_a_retry_that_cannot_be_sent_fails(mesh):
    result = shop.flaky.delay(1, queue="mail", countdown=10**10)  # too far ahead
    assert mesh.story(result) == ["failed", "error"] and result.state == "FAILURE"


def test_only_celery_retries(mesh):
    assert mesh.story(shop.retry_after.delay()) == ["failed", "error"]


def test_a_rerun_starts_with_the_first_message(mesh):
    result = fails(shop.flaky.delay(3), OSError)
    with pytest.raises(AssertionError, match="OSError: down"):
        mesh.cli("runs", "rerun", mesh.finished(result)["runId"])
    assert notes("try", result.id) == [*"012012"]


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
