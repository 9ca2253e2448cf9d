"""A job becomes exactly one run if its transaction commits, and none otherwise."""

import dataclasses
import io
import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import HERE
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.db import DatabaseError, connections, transaction
from django.test.utils import CaptureQueriesContext
from harness import wait_for
from helpers import TaskResultDoesNotExist, notes, runs, unique, value
from shop import tasks as shop

import coflux
from coflux._client import _job_options, _jobs, _outbox
from coflux.django import _config, _results
from coflux.django._store import Store

DATABASES = ["default", "lite"]  # PostgreSQL and SQLite
each_database = pytest.mark.parametrize("alias", DATABASES)

pytestmark = pytest.mark.usefixtures("mesh")


@pytest.fixture(autouse=True)
def new_senders():
    _job_options._senders.clear()  # which may be paused


def note(alias):
    return shop.note.using(backend=f"outbox-{alias}")


def insert(alias, job, **fields):
    """Leaves a row to the relay."""
    row = note(alias).get_backend().config.sender().new_row(job, _jobs.ordered_id())
    row = dataclasses.replace(row, **{"due_at": 0, **fields})
    Store(alias).insert(row)
    return row


def wait_until_sent():
    wait_for(lambda: not any(Store(alias).all() for alias in DATABASES), "an empty outbox")


def command(*arguments):
    output = io.StringIO()
    call_command("coflux_outbox", *arguments, stdout=output)
    return output.getvalue()


@each_database
def test_commit(mesh, alias):
    text = unique()
    with transaction.atomic(alias):
        result = shop.describe.using(backend=f"outbox-{alias}").enqueue(x=text)
        assert shop.describe.get_result(result.id).kwargs == {"x": text}
        assert runs(mesh, text, "describe") == []
    assert value(result)[0] == result.id
    wait_until_sent()
    _results._runs.clear()  # as in another process
    assert shop.describe.get_result(result.id).return_value[0] == result.id
    assert len(runs(mesh, text, "describe")) == 1


@each_database
def test_rollback(mesh, alias):
    text = unique()
    with transaction.atomic(alias):
        kept = note(alias).enqueue(text)
        with transaction.atomic(alias):
            dropped = note(alias).enqueue(text)
            transaction.set_rollback(True, alias)
    value(kept)
    wait_until_sent()
    assert len(runs(mesh, text)) == 1
    with pytest.raises(TaskResultDoesNotExist):
        dropped.refresh()


@pytest.mark.parametrize(
    ("alias", "how"), [("default", "savepoint"), ("lite", "savepoint"), ("default", "abort")]
)
def test_rollback_that_keeps_commit_hooks(mesh, alias, how):
    text = unique()
    with transaction.atomic(alias):
        savepoint = transaction.savepoint(alias)
        note(alias).enqueue(text)
        if how == "savepoint":
            transaction.savepoint_rollback(savepoint, alias)
        else:
            with pytest.raises(DatabaseError):
                connections[alias].cursor().execute("select 1/0")
    wait_until_sent()
    assert not runs(mesh, text)


@each_database
def test_rows_of_a_commit_are_checked_and_deleted_in_batches(mesh, alias, monkeypatch):
    text, seen = unique(), []
    monkeypatch.setattr(_outbox, "GRACE", 10**7)  # the relay does not help
    monkeypatch.setattr(_outbox, "BATCH_SIZE", 3)
    monkeypatch.setattr(_config.Config, "client", lambda self: coflux.Client())  # a busy machine
    with CaptureQueriesContext(connections[alias]) as queries, transaction.atomic(alias):
        note(alias).enqueue(text)
        with transaction.atomic(alias):
            note(alias).enqueue(text)
            transaction.set_rollback(True, alias)
        for _ in range(3):
            note(alias).enqueue(text)
        transaction.on_commit(lambda: seen.append(len(runs(mesh, text))), alias)
        note(alias).enqueue(text)
    verbs = [query["sql"].split()[0] for query in queries if "coflux_outbox" in query["sql"]]
    assert verbs == ["INSERT"] * 6 + ["SELECT", "DELETE"] * 3
    assert (seen, len(runs(mesh, text)), Store(alias).all()) == ([4], 5, [])


def test_deletion_leaves_later_commits_durable():
    row = insert("default", _jobs.Job("shop.tasks", "note", [unique()]), due_at=2**60)
    with transaction.atomic(), connections["default"].cursor() as cursor:
        Store("default").delete_sent([row.id])
        assert cursor.execute("show synchronous_commit").fetchone() == ("on",)
    value(note("default").enqueue(unique()))
    with connections["default"].cursor() as cursor:
        assert cursor.execute("show synchronous_commit").fetchone() == ("on",)


def test_a_commit_waits_for_the_mesh_once(mesh, monkeypatch):
    text, attempts = unique(), []

    def refuse(*args):
        attempts.append(args)
        raise ConnectionError("down")

    monkeypatch.setattr(_jobs, "send", refuse)
    monkeypatch.setattr(_outbox, "PAUSE", 3600)
    with transaction.atomic():
        for _ in range(3):
            note("default").enqueue(text)
    wait_until_sent()
    assert (len(attempts), len(runs(mesh, text))) == (1, 3)


def test_transaction_in_another_database():
    with transaction.atomic("lite"), pytest.raises(ImproperlyConfigured, match='"outbox": "lite"'):
        note("default").enqueue("wrong")


def test_from_a_task(mesh):
    text = unique()
    assert value(shop.note.get_result(value(shop.forward.enqueue(text, "outbox-default")))) == text
    wait_until_sent()
    assert len(runs(mesh, text)) == 1


KILLED = """
import os, sys, django
django.setup()
from django.db import transaction
from coflux.django._store import Store
from shop.tasks import note

alias, moment, text = sys.argv[1:]
die = lambda *args: os.kill(os.getpid(), 9)
Store.delete_sent = die
with transaction.atomic(alias):
    if moment == "after the commit":
        transaction.on_commit(die, using=alias)
    print(note.using(backend=f"outbox-{alias}").enqueue(text).id, flush=True)
    if moment == "before the commit":
        die()
"""


def test_web_process_is_killed(mesh):
    moments = {"before the commit": 0, "after the commit": 1, "after the submission": 1}
    cases = [(alias, moment, unique()) for alias in DATABASES for moment in moments]

    def run(case):
        variables = {**os.environ, "DJANGO_SETTINGS_MODULE": "mysite.settings"}
        process = subprocess.run(
            [sys.executable, "-c", KILLED, *case],
            cwd=HERE / "project",
            env=variables,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert process.returncode == -signal.SIGKILL
        return process.stdout.strip()

    with ThreadPoolExecutor(2) as pool:
        ids = list(pool.map(run, cases))
    wait_until_sent()
    for (alias, moment, text), result_id in zip(cases, ids):
        if moments[moment]:
            assert value(shop.note.get_result(result_id)) == text
        assert len(runs(mesh, text)) == notes(text) == moments[moment], (alias, moment)


def test_mesh_is_down_and_dies_while_relaying(mesh):
    node, texts = mesh.nodes[0], [unique() for _ in range(60)]
    node.kill()
    # Their queue has no node, so that no run is lost in the second kill.
    results = [
        note(DATABASES[i % 2]).using(queue_name="video").enqueue(text)
        for i, text in enumerate(texts)
    ]
    assert {shop.note.get_result(result.id).status for result in results} == {"READY"}
    assert "ConnectionError" in command()
    assert {row.sent_at for row in Store("default").all()[1:]} == {None}
    node.start()
    wait_for(lambda: len(Store("default").all()) < 30, "the relay to start")
    node.kill()
    node.start()
    mesh.wait_until_ready()
    wait_until_sent()
    assert [len(runs(mesh, text)) for text in texts] == [1] * len(texts)
    _results._runs.clear()
    assert shop.note.get_result(results[-1].id).args == texts[-1:]


@each_database
def test_relays_and_senders_race(mesh, alias):
    texts, client = [unique() for _ in range(20)], coflux.Client()
    with transaction.atomic(alias):
        rows = [insert(alias, _jobs.Job("shop.tasks", "note", [text])) for text in texts]
    relays = [
        client._post_once(
            "/api/submit_workflow",
            {
                "workspace": "default",
                "module": "mysite",
                "target": "relay_outbox",
                "arguments": [],
                "defer": None,
            },
        )["runId"]
        for _ in range(2)
    ]
    for row in reversed(rows):
        note(alias).get_backend().config.sender().deliver(Store(alias), [row])
    for run_id in relays:
        client.run(run_id).result()
    wait_until_sent()
    assert [len(runs(mesh, text)) for text in texts] == [1] * len(texts)


@each_database
def test_a_batch_keeps_its_place_and_its_first_attempt(alias):
    store, job = Store(alias), _jobs.Job("shop.tasks", "note", [unique()])
    rows = [insert(alias, job, workspace="none", sent_at=at, due_at=at or 0) for at in (None, 7)]
    try:
        assert _outbox._claim(store, rows) and not _outbox._claim(store, rows)
        first, second = store.due(7, 10, "none")
        assert first.sent_at > 7 and second == dataclasses.replace(rows[1], attempts=1)
    finally:
        store.delete_sent([row.id for row in rows])


def test_a_batch_of_large_jobs(mesh):
    text = unique()
    with transaction.atomic():
        rows = [insert("default", _jobs.Job("shop.tasks", "note", [text * 9000])) for _ in range(4)]
    wait_until_sent()
    client = coflux.Client()
    for row in rows:
        assert client.run(_outbox.find_run(client, row.id)).result() == text * 9000
        assert not runs(mesh, row.id, "relay_outbox")


def test_late_commit_is_not_missed(mesh):
    early, late = unique(), unique()
    with transaction.atomic(), ThreadPoolExecutor(1) as pool:
        insert("default", _jobs.Job("shop.tasks", "note", [early]))
        pool.submit(insert, "default", _jobs.Job("shop.tasks", "note", [late])).result()
        wait_for(lambda: notes(late))
    wait_for(lambda: notes(early))


@each_database
def test_bad_rows_are_visible_and_block_nothing(mesh, alias):
    text = unique()
    with transaction.atomic(alias):
        unknown = insert(alias, _jobs.Job("this", "s", []))
        corrupt = insert(alias, _jobs.Job("shop.tasks", "note", [text]), due_at=1)
        Store(alias).update(corrupt, job="{")
        foreign = insert(alias, _jobs.Job("shop.tasks", "note", [text]), workspace="staging")
        insert(alias, _jobs.Job("shop.tasks", "note", [text]), due_at=2)
    wait_for(lambda: notes(text))
    failed = wait_for(lambda: runs(mesh, unknown.id, "relay_outbox"))
    assert "this/s is not registered" in failed[0]["error"]
    assert "this/s  LookupError" in command() and "(unreadable)  JSONDecodeError" in command()
    with pytest.raises(CommandError, match="3 of 3 jobs remain"):
        command("--send")
    command("--delete", unknown.id, corrupt.id, foreign.id)
    assert command() == "" and len(runs(mesh, text)) == 1


def test_row_that_outlives_its_key_is_held(mesh):
    long_ago = _jobs.now_ms() - _outbox.KEY_LIFETIME - 1
    texts = sent, unsent, never_tried = unique(), unique(), unique()
    jobs = [_jobs.Job("shop.tasks", "note", [text]) for text in texts]
    held = [insert("default", job, sent_at=long_ago) for job in jobs[:2]]
    insert("default", jobs[2], sent_at=None)
    _jobs.submit(coflux.Client(), _jobs.Job.loads(held[0].job))  # its key has expired
    wait_for(lambda: notes(never_tried) and command().count("held, because") == 2)
    assert [len(runs(mesh, text)) for text in (sent, unsent)] == [1, 0]
    command("--send")
    assert [len(runs(mesh, text)) for text in texts] == [1, 1, 1] and command() == ""


def test_relay_survives_a_change_of_settings(mesh):
    def relay(every):
        """Returns the only trigger, once it has this interval."""
        [(name, trigger)] = json.loads(mesh.cli("triggers", "-o", "json")).items()
        return trigger["source"]["every"] == every and (name, trigger["paused"])

    mesh.cli("triggers", "pause", "relay_outbox")
    try:
        mesh.cli("env", "set", "DJANGO_SETTINGS_MODULE", "mysite.staging")
        assert wait_for(lambda: relay(2000)) == ("mysite/relay_outbox", True)
    finally:
        mesh.cli("env", "delete", "DJANGO_SETTINGS_MODULE")
        wait_for(lambda: relay(1000))
        mesh.cli("triggers", "resume", "relay_outbox")
