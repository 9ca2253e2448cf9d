"""An application whose scheduler is selected by CLOCK_STORE."""

import json
import os
import time
from pathlib import Path

from celery import Celery, signals

DATA, STORE = Path(os.environ["CLOCK_DATA"]), os.environ["CLOCK_STORE"]
VERSION = "first"

if STORE == "database":
    os.environ["DJANGO_SETTINGS_MODULE"] = "clock_settings"
if dsn := os.environ.get("CLOCK_SENTRY"):
    import sentry_sdk
    from sentry_sdk.integrations.celery import CeleryIntegration

    integrations = [CeleryIntegration(monitor_beat_tasks=True)]
    sentry_sdk.init(dsn, integrations=integrations, auto_enabling_integrations=False)

app = Celery("clock")
app.conf.update(broker_transport="coflux.celery:Transport", timezone="America/New_York")
app.conf.beat_schedule = {
    name: {"task": "clock.ring", "args": [name], **fields}
    for name, fields in json.loads(os.environ.get("CLOCK_SCHEDULE", "{}")).items()
}
if STORE != "none":
    app.conf.beat_scheduler = os.environ.get("CLOCK_SCHEDULER", "clock_scheduler:Scheduler")
    app.conf.beat_max_loop_interval = 0.001
    app.conf.broker_transport_options = {"beat": True}
if STORE == "redis":
    app.conf.update(redbeat_redis_url=f"unix://{DATA}/redis", redbeat_redis_options={})


def note(*words):
    with open(DATA / "notes", "a") as file:
        file.write(" ".join(map(str, words)) + "\n")


def hold(point):
    """Blocks the first process that gets here after a test has created the file."""
    try:
        (DATA / point).rename(DATA / f"{point}.held")
    except FileNotFoundError:
        return
    note("held", point, os.environ.get("TEST_NODE"))
    while (DATA / f"{point}.held").exists():
        time.sleep(0.05)


@app.task(bind=True, acks_late=True)
def ring(self, name):
    note("rang", name, self.request.id)
    note("expires", name, self.request.expires)
    hold(f"run-{name}")


@signals.after_task_publish.connect
def published(body, **_):
    note("published", body[0][0], VERSION, os.environ.get("MODE"), os.getpid())
    hold(f"send-{body[0][0]}")
