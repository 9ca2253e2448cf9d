"""An application that runs on a mesh, or on Celery's worker as `oracle`."""

import contextlib
import os
import time

from celery import Celery, current_app, shared_task
from kombu import Exchange, Queue

with contextlib.suppress(ImportError):
    import health_check.contrib.celery.tasks  # noqa: F401  # before version 4

DATA = os.environ["SHOP_DATA"]
REDIS = f"redis+socket://{DATA}/redis"


def create(**settings):
    queues = [Queue("celery"), Queue("mail", Exchange("topics", "topic"), "mail.#")]
    settings = {"broker_url": REDIS, "result_backend": REDIS, "task_queues": queues, **settings}
    app = Celery("monitored")
    app.conf.update(settings)
    return app


oracle = create()
app = create(
    broker_url="redis://localhost:1",
    broker_transport="coflux.celery:Transport",
    broker_transport_options={"queue_tags": {"idle": {"gpu": True}}, "timeout": 60},
)
app.set_default()

if os.environ.get("COFLUX_NODE"):
    app.connection().ensure_connection(max_retries=0)  # a common wait at start-up


@shared_task
def hold(name, **_):
    while not os.path.exists(f"{DATA}/{name}"):
        time.sleep(0.05)


@shared_task(bind=True, rate_limit="100/s", name="try again")
def postpone(self, eta):
    raise self.retry(args=["changed"], eta=eta)


@shared_task
def evaluate(expression):
    return eval(expression)


def length(queue, app=current_app):
    with app.connection_or_acquire() as connection:
        return connection.default_channel.queue_declare(queue, durable=True).message_count


def purge(queue, app=current_app):
    with app.connection_for_write() as connection:
        return connection.default_channel.queue_purge(queue)
