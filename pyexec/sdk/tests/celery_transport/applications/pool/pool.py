"""An application that depends on the state of its processes."""

# ruff: noqa: E402
import json
from pathlib import Path

CONFIG = json.loads(Path(__file__).with_name("config.json").read_text())
if CONFIG.get("gevent"):
    from gevent import monkey

    monkey.patch_all()

import decimal
import logging
import os
import subprocess
import sys
import tempfile
import threading
import time

import billiard
import flask
from celery import Celery, signals
from celery.exceptions import SoftTimeLimitExceeded

import coflux

DATA = Path(CONFIG["data"])
app = Celery("pool", backend=f"file://{DATA}", broker_transport="coflux.celery:Transport")
app.conf.update(CONFIG.get("settings", {}))
kept = {}

if "sentry" in CONFIG:
    import sentry_sdk

    sentry_sdk.init(CONFIG["sentry"], traces_sample_rate=1.0)

if CONFIG.get("native"):

    @coflux.workflow
    def native():
        return 7


def note(name, text=""):
    with open(DATA / name, "a") as file:
        file.write(f"{text}\n")


def wait_for_file(name):
    while not (DATA / name).exists():
        time.sleep(0.02)


@signals.worker_init.connect
def start_worker(**_):
    note("imports")
    if CONFIG.get("unsafe"):
        threading.Thread(target=threading.Event().wait, name="metrics", daemon=True).start()
    if CONFIG.get("resources"):
        kept.update(journal=open(DATA / "journal", "w"), directory=tempfile.TemporaryDirectory())
        print("opened", file=kept["journal"])


class JobLog(logging.Handler):
    def emit(self, record):
        if record.name == "job":
            note("job log", record.getMessage())


@signals.celeryd_after_setup.connect
def add_job_log(sender, instance, conf, **_):
    assert sender == instance.hostname and conf is app.conf
    logging.getLogger().addHandler(JobLog())


stopping = threading.Event()


@signals.worker_process_init.connect
def start_process(**_):
    decimal.getcontext().rounding = decimal.ROUND_HALF_UP
    flask.Flask("site").app_context().push()
    if CONFIG.get("sentry"):
        threading.Thread(target=stopping.wait).start()  # the exit waits for it


@signals.worker_process_shutdown.connect
def stop_process(pid, **_):
    stopping.set()
    note("stopped", pid)


@signals.task_prerun.connect
def note_process(**_):
    note("processes", os.getpid())


def task(function):
    """Gives each task a module of its own."""
    return app.task(function, name=f"{function.__name__}.run", bind=True)


@task
def context(self):
    return [str(round(decimal.Decimal("2.665"), 2)), flask.current_app.name]


@task
def logs(self):
    logging.getLogger("job").warning("step")


app.tasks["former.run"] = app.tasks["context.run"]


@task
def fails(self):
    raise ValueError("bad address")


@task
def retries(self, with_error):
    if self.request.retries < 6:
        raise self.retry(exc=OSError() if with_error else None, countdown=0, max_retries=6)


@task
def exits(self):
    note("exited", os.getpid())
    sys.exit(0)


@task
def export(self):
    with tempfile.NamedTemporaryFile(delete=False) as file:
        return file.name


@task
def background(self):
    def send():
        wait_for_file("go")
        note("child", child.poll())
        context.delay()

    child = subprocess.Popen(["sleep", "600"])
    threading.Thread(target=send, daemon=True).start()


@task
def index(self):
    note("indexes", billiard.current_process().index)
    wait_for_file("counted")


@task
def inherited(self):
    print("written", file=kept["journal"])
    return os.path.isdir(kept["directory"].name)


@app.task(name="slow.run", soft_time_limit=2)
def slow(is_busy):
    try:
        while is_busy:
            pass
        time.sleep(600)
    except SoftTimeLimitExceeded:
        return "soft"
