"""Chords whose processes die at chosen points. Each task's ID starts with the name of its case."""

import json
import os
import time
from pathlib import Path

from celery import Celery, chord, current_task, group, signals
from celery.backends.filesystem import FilesystemBackend

CONFIG = json.loads(Path(__file__).with_name("config.json").read_text())
DATA = Path(CONFIG["data"])

if CONFIG["backend"] == "django-db":
    import django
    from django.conf import settings

    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": DATA / "db"}
    database["OPTIONS"] = {"timeout": 120, "transaction_mode": "IMMEDIATE"}
    settings.configure(INSTALLED_APPS=["django_celery_results"], DATABASES={"default": database})
    django.setup()


class Counting(FilesystemBackend):
    """Uses Celery's chord counter, as the backends for Memcached and DynamoDB do."""

    implements_incr = True

    def incr(self, key):
        with open(self._filename(key), "ab", buffering=0) as file:
            file.write(b"+")
            return file.tell()


app = Celery("chords", backend=CONFIG["backend"], broker_transport="coflux.celery:Transport")
app.conf.result_chord_join_timeout = 120


def migrate():
    from django.core.management import call_command

    call_command("migrate")


def crash(task_id, point):
    if task_id.endswith("-always.body"):
        os.kill(os.getpid(), 9)
    try:
        os.remove(DATA / f"crash {task_id} {point}")
    except FileNotFoundError:
        return
    os.kill(os.getpid(), 9)


@signals.worker_process_init.connect
def crash_around_counting(**_):
    count = app.backend.on_chord_part_return

    def on_chord_part_return(request, *args):
        crash(request.id, "uncounted")
        count(request, *args)
        crash(request.id, "counted")

    app.backend.on_chord_part_return = on_chord_part_return


@signals.before_task_publish.connect
def crash_before_sending(headers, **_):
    if current_task:
        crash(headers["id"], "unsent")


@signals.after_task_publish.connect
def crash_after_sending(headers, **_):
    if current_task:
        crash(headers["id"], "sent")


@app.task(bind=True, acks_late=True, max_retries=None)
def part(self, value, after=None):
    if after and not app.AsyncResult(after).ready():
        raise self.retry(countdown=1)
    return int(value)


@app.task
def total(values, case):
    with open(DATA / f"calls {case}", "a") as file:
        file.write("called\n")
    return sum(values)


@app.task
def same(value):
    return value


def start(case):
    shape, victim, point = case.split("-")
    if point != "always":
        (DATA / f"crash {case}.{victim} {point}").touch()
    first = part.s("x" if shape == "failing" else 1).set(task_id=f"{case}.first")
    last = part.s(2, first.id).set(task_id=f"{case}.last")
    body = total.s(case).set(task_id=f"{case}.body")
    if shape == "chained":
        first = part.s("x") | same.s().set(task_id=first.id)
    if shape == "expired":
        first.set(expires=-1)
    if shape == "group":
        body = group(body, same.s())
    if shape == "chain":
        body |= same.s()
    return chord([first, last], body).apply_async()


def outcomes(cases):
    results, deadline = {case: start(case) for case in cases}, time.monotonic() + 180
    while time.monotonic() < deadline and not all(r.ready() for r in results.values()):
        time.sleep(0.5)
    return {c: r.get() if r.successful() else getattr(r, "state", None) for c, r in results.items()}
