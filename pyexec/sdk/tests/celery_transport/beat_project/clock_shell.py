"""Calls the function that each line of its input names, and prints the result."""

import json
import sys
from datetime import timedelta

from clock import STORE, app

import coflux.celery
from coflux._definitions import _registry

coflux.celery.setup()

if STORE == "database":
    from django.core.management import call_command
    from django_celery_beat.models import (
        ClockedSchedule,
        CrontabSchedule,
        IntervalSchedule,
        PeriodicTask,
    )
elif STORE == "redis":
    from redbeat import RedBeatSchedulerEntry as Entry
    from redbeat.schedules import rrule


def migrate():
    call_command("migrate", verbosity=0)


def add(name, kind="interval", due_in=0, every=3600, task="clock.ring", options={}):
    """Adds an entry. A crontab is overdue, and then due again in an hour or two."""
    due = app.now() + timedelta(seconds=due_in)
    last = due - timedelta(seconds=3 * 86400 if kind == "crontab" else every)
    cron = {"minute": "59", "hour": str((due.hour + 1) % 24)}
    if STORE == "redis":
        from celery.schedules import crontab

        when = {"once": rrule("DAILY", due, count=1), "crontab": crontab(**cron)}.get(kind, every)
        Entry(name, task, when, [name], options=options, last_run_at=last, app=app).save()
        return
    fields = {"task": task, "args": json.dumps([name]), "enabled": True, **options}
    if kind == "once":
        fields.update(clocked=ClockedSchedule.objects.create(clocked_time=due), one_off=True)
    elif kind == "crontab":
        when = CrontabSchedule.objects.create(**cron, timezone=app.timezone)
        fields.update(crontab=when, last_run_at=last)
    else:
        when = IntervalSchedule.objects.create(every=every, period="seconds")
        fields.update(interval=when, last_run_at=last)
    PeriodicTask.objects.update_or_create(name=name, defaults=fields)


def _find(name):
    if STORE == "redis":
        return Entry.from_key(f"redbeat:{name}", app=app)
    return PeriodicTask.objects.get(name=name)


def stored(name):
    entry = _find(name)
    return entry.total_run_count, entry.last_run_at and entry.last_run_at.timestamp()


def delete(name):
    _find(name).delete()


def poll(state):
    try:
        events = _registry.find("celery", "beat-scheduler").on(state)
    except Exception as exc:
        return [repr(exc)], state
    names = [event.get("error", event["entry"]) for event in events]
    return sorted(name for name in names if name != "celery.backend_cleanup"), state


for line in sys.stdin:
    function, args, kwargs = json.loads(line)
    print(json.dumps(globals()[function](*args, **kwargs)), flush=True)
