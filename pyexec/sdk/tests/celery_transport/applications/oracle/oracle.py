"""A scenario for each setting, named after it. It returns what it has observed."""

import itertools
import json
import logging
import os
import signal
import sys
import time
import traceback
import uuid
from contextlib import ExitStack
from pathlib import Path
from unittest import mock

from celery import Celery, Task, chord, signals
from celery.exceptions import Reject
from celery.worker.request import Request

CONFIG = json.loads(Path(__file__).with_name("config.json").read_text())

os.environ["TZ"] = "JST-9"
time.tzset()
logging.getLogger().addHandler(handler := logging.NullHandler())

app = Celery("oracle", broker=CONFIG["redis"], backend=CONFIG["redis"])
app.conf.update(CONFIG["settings"])
calls = itertools.count(1)


@signals.worker_ready.connect
def announce(**_):
    Path(CONFIG["data"], "ready").touch()


def note(task_id, name, value=None):
    """Appends to a list, and returns its length."""
    return app.backend.client.rpush(f"{task_id} {name}", json.dumps(value))


def noted(result, name, count=1):
    while len(values := app.backend.client.lrange(f"{result.id} {name}", 0, -1)) < count:
        time.sleep(0.05)
    return [*map(json.loads, values)]


def get(result):
    while not result.ready():
        time.sleep(0.05)
    return result.result if result.successful() else type(result.result).__name__


class Observed(Request):
    def on_accepted(self, *args, **kwargs):
        note(self.id, "format", [self.content_type, self.message.headers.get("compression")])
        super().on_accepted(*args, **kwargs)

    def acknowledge(self):
        note(self.id, "reply", "acknowledged")
        super().acknowledge()

    def reject(self, requeue=False):
        note(self.id, "reply", "requeued" if requeue else "rejected")
        super().reject(requeue)


class Base(Task):
    Request = Observed

    def after_return(self, status, value, task_id, *_):
        note(task_id, "returned")


def task(inherits="", **options):
    """Defines a task that overrides the defaults that would disturb other scenarios."""
    own = {"time_limit": 900, "soft_time_limit": 800, "rate_limit": 0, "ignore_result": False}
    own = {name: value for name, value in own.items() if name not in inherits.split()}
    return app.task(base=Base, bind=True, default_retry_delay=0.1, **{**own, **options})


@task()
def probe(self, *_):
    return {
        **self.request.delivery_info,
        "annotation": getattr(self, "annotation", None),
        "arguments": self.request.get("argsrepr"),
        "calls": next(calls),
        "has_handler": handler in logging.getLogger().handlers,
        "is_eager": self.request.is_eager,
        "modules": [name for name in ("_imported", "_included") if name in sys.modules],
        "state": self.backend.get_state(self.request.id),
        "zone": app.now().strftime("%z"),
    }


@task()
def routed(self):
    return self.request.delivery_info["routing_key"]


@task(inherits="ignore_result")
def plain(self, value):
    return int(value)


@task(acks_late=True)
def fails(self):
    raise ValueError


@task()
def errback(self, task_id):
    note(task_id, "errback")


@task(inherits="time_limit soft_time_limit")
def hangs(self):
    time.sleep(600)


@task(inherits="soft_time_limit", time_limit=2, acks_late=True)
def hangs_once(self):
    if note(self.request.id, "runs") == 1:
        time.sleep(600)


@task()
def first_time(self, action):
    if note(self.request.id, "runs") > 1:
        return f"again after {self.request.retries} retries"
    if action == "die":
        os.kill(os.getpid(), 9)
    if action == "succeed":
        self.backend.mark_as_done(self.request.id, "once")
    raise Reject(requeue=True)


@task(inherits="rate_limit")
def clock(self):
    return time.time()


@task(rate_limit="1/h")
def hourly(self):
    return "ran"


def probed(field, *args, **options):
    return lambda: get(probe.apply_async(args, **options))[field]


def stored(result):
    get(result)
    return app.backend.get_key_for_task(result.id)


def state_after(result):
    noted(result, "returned")
    return app.backend.get_state(result.id)


def publish_after_an_error():
    with app.producer_or_acquire() as producer:
        channel = type(producer.connection.default_channel)
        errors, publish = [ConnectionError()], channel.basic_publish

        def flaky(*args, **kwargs):
            if errors:
                raise errors.pop()
            return publish(*args, **kwargs)

        with mock.patch.object(channel, "basic_publish", flaky):
            return get(routed.apply_async(producer=producer)) and "sent"


def acquire_one_too_many():
    with ExitStack() as stack:
        for _ in range(app.conf.broker_pool_limit):
            stack.enter_context(app.pool.acquire())
        stack.enter_context(app.connection_or_acquire())


def connection_limit():
    with ExitStack() as stack:
        for count in itertools.count():
            try:
                stack.enter_context(app.pool.acquire())
            except app.pool.LimitExceeded:
                return count


def header_errback():
    header = fails.s().set(task_id=str(uuid.uuid4()))
    canvas = chord([header, probe.s()], probe.s())
    canvas.link_error(errback.s())
    canvas.delay()
    return bool(noted(header, "errback"))


def is_spaced():
    start = time.time()
    return max(map(get, [clock.delay() for _ in range(4)])) - start > 5


def remote_frame():
    get(result := fails.delay())
    try:
        result.get()
    except ValueError as exc:
        return traceback.extract_tb(exc.__traceback__)[-1].name


def runs_after_success():
    noted(result := first_time.delay("succeed"), "reply", 2)
    return len(noted(result, "runs"))


SCENARIOS = {
    "accept_content": lambda: bool(get(probe.apply_async(serializer="msgpack"))["calls"]),
    "broker_pool_acquire_timeout": acquire_one_too_many,
    "broker_pool_limit": connection_limit,
    "enable_utc": probed("zone", countdown=0.1),
    "imports": probed("modules"),
    "include": probed("modules"),
    "result_expires": lambda: 0 < app.backend.client.ttl(stored(probe.delay())) <= 3600,
    "result_extended": lambda: get(result := probe.delay()) and result.name,
    "result_serializer": lambda: app.backend.client.get(stored(probe.delay())).startswith(b"{"),
    "task_acks_late": lambda: get(first_time.delay("reject")),
    "task_acks_on_failure": lambda: noted(fails.delay(), "reply")[0],
    "task_acks_on_failure_or_timeout": lambda: noted(fails.delay(), "reply")[0],
    "task_acks_on_timeout": lambda: noted(hangs_once.delay(), "reply")[0],
    "task_allow_error_cb_on_chord_header": header_errback,
    "task_always_eager": probed("is_eager"),
    "task_annotations": probed("annotation"),
    "task_compression": lambda: noted(probe.delay(), "format")[0][1],
    "task_create_missing_queue_exchange_type": probed("exchange", queue="extra"),
    "task_create_missing_queues": lambda: probe.apply_async(queue="missing").state,
    "task_default_exchange": probed("exchange"),
    "task_default_exchange_type": probed("exchange"),
    "task_default_priority": probed("priority"),
    "task_default_queue": probed("routing_key"),
    "task_default_rate_limit": is_spaced,
    "task_default_routing_key": probed("routing_key"),
    "task_eager_propagates": lambda: fails.apply().state,
    "task_ignore_result": lambda: state_after(plain.delay(1)),
    "task_inherit_parent_priority": lambda: get((probe.s().set(priority=6) | probe.s())())[
        "priority"
    ],
    "task_publish_retry": publish_after_an_error,
    "task_publish_retry_policy": publish_after_an_error,
    "task_queues": probed("routing_key", queue="extra"),
    "task_reject_on_worker_lost": lambda: get(first_time.delay("die")),
    "task_remote_tracebacks": remote_frame,
    "task_repr_maxlevels": probed("arguments", [[1]]),
    "task_retry_on_worker_lost": lambda: get(first_time.delay("die")),
    "task_routes": lambda: get(routed.delay()),
    "task_serializer": lambda: noted(probe.delay(), "format")[0][0],
    "task_soft_time_limit": lambda: get(hangs.delay()),
    "task_store_eager_result": lambda: state_after(probe.delay()),
    "task_store_errors_even_if_ignored": lambda: state_after(plain.delay("x")),
    "task_time_limit": lambda: get(hangs.delay()),
    "task_track_started": probed("state"),
    "timezone": probed("zone", countdown=0.1),
    "worker_deduplicate_successful_tasks": runs_after_success,
    "worker_disable_rate_limits": lambda: [get(hourly.delay()) for _ in range(2)],
    "worker_hijack_root_logger": probed("has_handler"),
    "worker_max_tasks_per_child": lambda: max(probed("calls")() for _ in range(9)) <= 2,
}


class Timeout(BaseException):
    pass


def observe(settings, timeout):
    def expire(*_):
        raise Timeout

    signal.signal(signal.SIGALRM, expire)
    observations = {}
    for name in settings:
        signal.alarm(timeout)
        try:
            observations[name] = SCENARIOS[name]()
        except (Exception, Timeout) as exc:
            observations[name] = f"raised {type(exc).__name__}"
    signal.alarm(0)
    return observations
