"""A Celery application. Only its broker_transport and its workflow refer to the mesh."""

import asyncio
import os
import sys
import threading
import time

from celery import Celery, Task, signals
from celery.backends.redis import RedisBackend
from celery.exceptions import Reject, SoftTimeLimitExceeded
from celery.schedules import crontab
from celery.utils.log import get_task_logger
from celery.worker.request import Request
from kombu import Exchange, Queue

import coflux

DATA = os.environ["SHOP_DATA"]


class Backend(RedisBackend):
    """Is down for the tasks whose ID is in the name of a file."""

    def get_key_for_task(self, task_id, key=""):
        if "COFLUX_NODE" in os.environ and os.path.exists(f"{DATA}/down-{task_id}"):
            write("down", task_id)
            raise OSError("the backend is down")
        return super().get_key_for_task(task_id, key)


app = Celery("shop", broker="redis://localhost:1", backend=f"shop:Backend+socket://{DATA}/redis")
app.conf.update(
    broker_transport="coflux.celery:Transport",
    broker_transport_options={"queue_tags": {"video": {"gpu": True}, "mail": {"mail": True}}},
    accept_content=["json", "msgpack", "pickle"],
    task_queues=[Queue("celery"), Queue("mail", Exchange("topics", "topic"), "mail.#")],
    timezone="Europe/Berlin",
    beat_schedule={
        "every second": {"task": "shop.tick", "schedule": 1, "args": ["tick"]},
        "nightly": {"task": "shop.tick", "schedule": crontab(30, 2, "mon-fri"), "args": ["night"]},
    },
)


def write(*words):
    with open(f"{DATA}/notes", "a") as file:
        file.write(" ".join(map(str, words)) + "\n")


def note_signal(signal, task_id=None, request=None, **_):
    write(signal.name, task_id or request.id)


for name in ("received", "prerun", "postrun", "failure", "retry", "revoked"):
    getattr(signals, f"task_{name}").connect(note_signal)


@signals.worker_process_init.connect
def start_thread(**_):
    threading.Thread(target=time.sleep, args=(3600,), daemon=True).start()
    os.environ["SHOP_PROCESS"] = os.urandom(8).hex()


@app.task(ignore_result=True)
def tick(word):
    write(word)


@app.task
def add(a, b):
    """Adds two numbers."""
    get_task_logger(__name__).info("adding %s", a)
    return a + b


@app.task(track_started=True)
def tracked():
    return "ran"


@app.task
def total(values):
    return sum(values)


@app.task
def describe(*args, **kwargs):
    return ascii([args, kwargs])


@app.task(name="reports.daily.send")
def invented_module():
    return "sent"


@app.task(name="send the report")
def sentence():
    return "sent"


@app.task
def fail(*_):
    raise ValueError("no stock")


@app.task
def errback(request, exc, traceback):
    write("errback", request.id, type(exc).__name__)


@app.task
def process():
    return os.environ["SHOP_PROCESS"]


@app.task
def other_process():
    return os.environ["SHOP_PROCESS"]


@app.task(bind=True)
def delivery(self):
    return {**self.request.delivery_info, "headers": self.request.headers}


@app.task(rate_limit="120/m")
def limited():
    return time.time()


@app.task(bind=True)
def replaced(self):
    return self.replace(add.s(20, 22))


def hold(task):
    """Waits until the test opens the gate with the task's ID."""
    write("started", task.request.id, os.environ["COFLUX_NODE"])
    while not os.path.exists(f"{DATA}/{task.request.id}"):
        time.sleep(0.02)


@app.task(bind=True)
def held(self, *_, retry=False):
    hold(self)
    if retry:
        raise self.retry(countdown=0)
    return "done"


@app.task(bind=True, acks_late=True)
def held_late(self):
    hold(self)
    return self.request.delivery_info["redelivered"]


@app.task(bind=True, max_retries=2)
def flaky(self, failures, **options):
    write("try", self.request.id, self.request.retries)
    if self.request.retries < failures:
        raise self.retry(exc=OSError("down"), **{"countdown": 0.1, **options})
    return self.request.retries


@app.task(bind=True)
def counts(self, n):
    if n < 3:
        raise self.retry(args=[n + 1], countdown=0)
    return n


@app.task(bind=True, autoretry_for=(OSError,), max_retries=2, default_retry_delay=0.1)
def auto(self, failures):
    if self.request.retries < failures:
        raise OSError("down")
    return self.request.retries


@app.task(bind=True)
def throttled(self, waits):
    if waits:
        self.request.retries -= 1  # so that it does not count
        raise self.retry(args=[waits - 1], exc=OSError("slow down"), countdown=0)
    return self.request.retries


@app.task
def cancelled_coroutine():
    raise asyncio.CancelledError


@app.task(name="invoices.send")
def has_moved_from_invoices():
    return "sent"


@app.task
def broken_errback(request, exc, traceback):
    write("errback", request.id, "broken")
    raise OSError("the errback is broken")


@app.task
def retry_after():
    raise coflux.RetryAfter(0)


@app.task(soft_time_limit=0.2)
def soft():
    try:
        time.sleep(600)
    except SoftTimeLimitExceeded:
        return "soft"


class Watched(Request):
    def on_timeout(self, soft, timeout):
        super().on_timeout(soft, timeout)
        write("timeout", self.id, timeout)


class WatchedTask(Task):
    Request = Watched


@app.task(base=WatchedTask, time_limit=0.2)
def hard():
    time.sleep(600)


def end_process(task, how):
    write("started", task.request.id)
    if not task.request.delivery_info["redelivered"]:
        os.kill(os.getpid(), 9) if how == "kill" else sys.exit(0)
    return "redelivered"


for name, options in {
    "die": {},
    "die_late": {"acks_late": True},
    "die_and_return": {"acks_late": True, "reject_on_worker_lost": True},
}.items():
    app.task(end_process, name=f"shop.{name}", bind=True, **options)


@app.task(bind=True, acks_late=True)
def rejects(self, requeue):
    if not self.request.delivery_info["redelivered"]:
        raise Reject("not now", requeue=requeue)
    return "redelivered"


class DiesAfterward(Task):
    def on_success(self, *_):
        os.kill(os.getpid(), 9)


@app.task(base=DiesAfterward)
def dies_afterward():
    return "stored"


@app.task
def deadly_errback(request, exc, traceback):
    write("errback", request.id, "deadly")
    os.kill(os.getpid(), 9)


@app.task
def revoke(task_id):
    app.control.revoke(task_id, terminate=True)


@coflux.workflow
def native(x):
    return x * 2


@app.task
def calls_native(x):
    return native(x)


@coflux.workflow
def sends(x):
    return add.delay(x, 1).id


@coflux.task
def send_step(x):
    return add.delay(x, 1).id


@coflux.workflow(durable=True)
def sends_durably(x, in_step):
    return send_step(x) if in_step else add.delay(x, 1).id
