"""The contract of django.tasks, with a token that can only submit."""

import asyncio
import http.client
import json
import signal
import socket
import sys
import threading
from datetime import timedelta
from unittest import mock

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone
from harness import wait_for
from helpers import (
    InvalidTask,
    TaskResultDoesNotExist,
    finish,
    notes,
    reach,
    runs,
    tasks,
    unique,
    value,
)
from shop import tasks as shop
from shop.models import Note

import coflux
from coflux._execution import _context
from coflux.django import Backend, _api, options

pytestmark = pytest.mark.usefixtures("mesh")


def test_result(mesh):
    text = unique()
    result = shop.note.enqueue(text)
    assert (result.status, result.attempts, result.started_at) == ("READY", 0, None)
    assert value(result) == text and notes(text) == 1
    assert result.started_at == result.last_attempted_at <= result.finished_at
    assert (result.worker_ids, result.errors) == (["a"], [])
    fetched = shop.note.get_result(result.id)
    assert (fetched.args, fetched.task, fetched.enqueued_at) == (
        [text],
        shop.note,
        result.enqueued_at,
    )
    assert [(run["module"], run["runId"]) for run in runs(mesh, text)] == [
        ("shop.tasks", result.id)
    ]


@pytest.mark.parametrize(
    "args, kwargs",
    [
        (["not an int"], {}),
        ([1, None, 5, 6, 7], {"d": {"type": "dict"}, "a": 2**70}),
        ([1], {"c": [0.1, True], "enqueued": 2}),
        (["é\0" * 500_000, [{"n": 1}] * 50_000], {}),
    ],
    ids=range(4),
)
def test_arguments_arrive_as_in_a_direct_call(args, kwargs):
    result = shop.echo.enqueue(*args, **kwargs)
    assert value(result) == json.loads(json.dumps(shop.echo.call(*args, **kwargs)))
    fetched = shop.echo.get_result(result.id)
    assert (fetched.args, fetched.kwargs) == (args, kwargs)


@pytest.mark.parametrize("args", [[], [1, 2], [object()], [float("nan")]])
def test_bad_arguments_fail_at_once(args):
    with pytest.raises(TypeError):
        shop.note.enqueue(*args)


def test_retries_and_errors():
    assert value(shop.flaky.enqueue(2)) == 3
    result = finish(shop.flaky.enqueue(3))
    assert (result.status, result.attempts) == ("FAILED", 3)
    assert [error.exception_class for error in result.errors] == [ValueError] * 3
    assert "in flaky" in result.errors[1].traceback
    assert result.errors[1].traceback.endswith("ValueError: attempt 2\n")


def test_timeout():
    assert finish(shop.hang.enqueue()).errors[0].exception_class is coflux.ExecutionTimeout


def test_context_and_priority(mesh):
    text, past = unique(), timezone.now() - timedelta(days=1)
    result = shop.describe.using(priority=-100, queue_name="mail", run_after=past).enqueue(x=text)
    assert value(result) == [result.id, -100, "mail", past.isoformat(), {"x": text}]
    assert shop.describe.get_result(result.id).task == result.task
    value(shop.describe.enqueue(text))
    assert [run["priority"] for run in runs(mesh, text, "describe")] == [6, 0]


def test_run_after_and_cancellation(mesh):
    text, start = unique(), timezone.now().replace(microsecond=0) + timedelta(days=1)
    result = shop.note.using(run_after=start).enqueue(text)
    assert runs(mesh, text)[0]["startsAt"] == start.timestamp() * 1000
    assert shop.note.get_result(result.id).status == "READY"
    mesh.cli("runs", "cancel", result.id)
    assert finish(result).errors[0].exception_class is coflux.ExecutionCancelled


def test_queue_selects_nodes(mesh):
    waiting = shop.note.using(queue_name="video").enqueue("video")
    assert value(shop.note.using(queue_name="anywhere").enqueue("anywhere"))
    assert shop.note.get_result(waiting.id).status == "READY"
    assert "queue:video" in mesh.cli("why", waiting.id)


def test_limit_refers_to_an_argument():
    release = unique()
    first = reach(shop.hold.enqueue(1, release), "RUNNING")
    second = shop.hold.enqueue(until=release, customer=1)
    reach(shop.hold.enqueue(2, release), "RUNNING")
    assert shop.hold.get_result(second.id).status == "READY"
    Note.objects.create(text=release)
    assert [value(first), value(second)] == [None, None]


def test_cache_ignores_the_envelope():
    key = unique()
    assert value(shop.cached.enqueue(key)) == value(shop.cached.enqueue(key=key))
    assert value(shop.cached.enqueue(unique())) and notes(key) == 1


def test_deferred_task_shares_the_outcome_of_the_last_one(mesh):
    last = shop.debounced.using(run_after=timezone.now() + timedelta(days=1)).enqueue()
    deferred = shop.debounced.enqueue()
    assert shop.debounced.get_result(deferred.id).status == "READY"
    mesh.cli("runs", "cancel", last.id)
    assert finish(deferred).errors[0].exception_class is coflux.ExecutionCancelled


def test_rerun(mesh):
    result = finish(shop.flaky.enqueue(3))
    mesh.cli("runs", "rerun", result.id)
    assert (value(result), result.attempts, len(result.errors)) == (4, 4, 3)


def test_async():
    async def main():
        result = await shop.count_async.aenqueue(unique())
        return await shop.count_async.aget_result(result.id)

    assert value(asyncio.run(main())) == 1


def test_signals():
    for fail, last in [("", "SUCCESSFUL"), ("key", "FAILED")]:
        result = finish(shop.signalled.enqueue(fail))
        assert [notes(f"{result.id} {status}") for status in ("READY", "RUNNING", last)] == [1] * 3


def test_every_end_of_an_attempt_is_signalled():
    text = unique()
    results = [shop.exits.enqueue(0), shop.exits.enqueue(3), shop.hang.enqueue()]
    results.append(shop.hang_async.enqueue(text))
    for result, status in zip(results, ["SUCCESSFUL", "FAILED", "FAILED", "FAILED"]):
        assert finish(result).status == status
        assert notes(f"{result.id} {status}") == 1
    assert notes(text) == 1  # the coroutine was unwound


def test_process_of_an_async_task_is_reused():
    pids = []
    wait_for(lambda: pids.append(value(shop.reused_async.enqueue())) or len({*pids}) < len(pids))


def test_script_prefix():
    assert value(shop.script_prefix.enqueue()) == "/shop/"


def test_task_of_another_backend_is_refused():
    with pytest.raises(InvalidTask, match="declared with the backend 'immediate'"):
        shop.elsewhere.using(backend="default").enqueue()


def test_decorator_supplies_an_argument():
    result = shop.greet.enqueue("Ann")
    assert value(result) == "Hello, Ann" and result.args == ["Ann"]
    with pytest.raises(TypeError, match="explicit __signature__"):
        shop.greet_once.enqueue("Ann")


def test_backport_that_is_not_installed_is_reported():
    with mock.patch.dict(sys.modules, django_tasks=sys.modules.get("django_tasks", sys)):
        found = [message.id for message in Backend("default", {}).check()]
        texts = [text for check in _context.setup_checks for text in check()]
        assert {text.partition(":")[0] for text in texts} == {*found}
    assert found == (["coflux.W001"] if tasks.__name__ == "django.tasks" else [])


def test_old_backport_is_refused():
    backport = pytest.importorskip("django_tasks")
    with mock.patch.object(backport, "__version__", "0.9.0"):
        with pytest.raises(ImproperlyConfigured, match="0.12 or newer, but 0.9.0"):
            _api._package()


def test_schedule_and_manual_submission(mesh):
    assert "shop.tasks/yearly" in mesh.cli("schedules")
    assert "America/Chicago" in mesh.cli("schedules", "inspect", "shop.tasks/yearly")  # TIME_ZONE
    run = coflux.Client().submit("shop.tasks/yearly")
    assert run.result() == shop.yearly.get_result(run.id).return_value == "scheduled"
    assert mesh.cli("submit", "--result", "shop.tasks/yearly", "by hand").strip('"\n') == "by hand"


def test_task_that_a_task_enqueues_is_independent(mesh):
    text = unique()
    child = shop.note.get_result(value(shop.forward.enqueue(text, "default")))
    assert value(child) == text
    (run,) = runs(mesh, text)
    assert not {"parent", "priority", "labels"} & run.keys()
    assert mesh.run(child.id)["requires"] == {}


@pytest.mark.parametrize("backend", ["default", "outbox-default"])
def test_replay_does_not_enqueue_again(mesh, backend):
    text = unique()
    ids = coflux.Client().submit(shop.crashing, text, backend).result()
    assert sorted(ids) == sorted(run["runId"] for run in runs(mesh, text))
    assert len(set(ids)) == 2


def test_async_tasks_share_a_process():
    text = unique()
    results = [shop.meet.enqueue(text, 15) for _ in range(15)]
    assert len({value(result) for result in results}) == 1


def test_durable_async_task():
    text = unique()
    assert value(shop.note.get_result(value(shop.durable_async.enqueue(text)))) == text
    assert notes(text) == 2


@pytest.mark.parametrize(
    "result_id", ["", "Rbcdfgh", "../../tokens", "0" * 32, "0f" * 16, "os.system", 7]
)
def test_unknown_result(result_id):
    with pytest.raises(TaskResultDoesNotExist):
        tasks.default_task_backend.get_result(result_id)


def test_other_workflow_is_no_result():
    with pytest.raises(TaskResultDoesNotExist, match="not a known task"):
        tasks.default_task_backend.get_result(coflux.Client().submit(shop.batched).id)


def undeployed():
    pass


def test_task_that_is_not_deployed():
    with pytest.raises(LookupError, match="undeployed"):
        tasks.task(undeployed).enqueue()


def test_each_thread_needs_one_request_on_a_kept_connection():
    shop.note.enqueue("first")
    spy = {"autospec": True, "side_effect": http.client.HTTPConnection.getresponse}
    with (
        mock.patch.object(http.client.HTTPConnection, "getresponse", **spy) as responses,
        mock.patch.object(socket, "create_connection", wraps=socket.create_connection) as connects,
    ):
        for _ in range(3):
            thread = threading.Thread(target=shop.note.enqueue, args=["again"])
            thread.start()
            thread.join()
    assert responses.call_count == 3 and connects.call_count < 3  # an idle one may be replaced


def test_wait_is_bounded(mesh):
    mesh.nodes[0].process.send_signal(signal.SIGSTOP)
    try:
        with pytest.raises(ConnectionError, match="timeout of 0.2 s"):
            shop.note.using(backend="impatient").enqueue("frozen")
    finally:
        mesh.nodes[0].process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize(
    "given, message",
    [
        ({"host": "a"}, "unknown option 'host'"),
        ({"outbox": "other"}, "alias in DATABASES"),
        ({"defaults": {"retry": 1}}, "did you mean retries"),
        ({"timeout": 0}, "must be positive"),
    ],
)
def test_bad_settings(given, message):
    with pytest.raises(ImproperlyConfigured, match=message):
        Backend("x", {"OPTIONS": given})


@options(concurrency={"{missing}": 1})
def bad_limit():
    pass


def test_bad_options():
    with pytest.raises(TypeError, match="write it below"):
        options(retries=1)(shop.note)
    with pytest.raises(TypeError, match=r"use @task\(priority"):
        options(priority=1)
    with pytest.raises(InvalidTask, match="bad_limit.*missing"):
        tasks.task(bad_limit)
