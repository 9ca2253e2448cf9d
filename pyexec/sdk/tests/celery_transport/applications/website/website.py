"""The tasks of a Django site. An order's name is one hexadecimal digit."""

import json
import os
import time

import django
import sentry_sdk
import structlog
from celery import Celery, current_task
from django.conf import settings
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django_structlog.celery.steps import DjangoStructLogInitStep

os.environ["DJANGO_SETTINGS_MODULE"] = "website_settings"

app = Celery("website")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.steps["worker"].add(DjangoStructLogInitStep)
app.set_default()


def log(order, number):
    structlog.get_logger("website").info(
        current_task.__name__,
        order=order,
        number=number,
        own_id=current_task.request.id,
        is_in_trace=sentry_sdk.get_traceparent().startswith(order * 32),
    )


def hold(order):
    """Waits for the test, or forever on the node that is about to die."""
    node = os.environ.get("TEST_NODE")
    with open(settings.DATA / f"held {order} {current_task.__name__}", "a") as file:
        print(node, file=file)
    while node == order or (settings.DATA / f"hold {order}").exists():
        time.sleep(0.2)


@app.task
def book(order, number):
    if number == 2:
        hold(order)
    log(order, number)
    return [order, number]


@app.task
def price(order, number):
    hold(order)
    log(order, number)
    return f"{order}{number}"


@app.task
def total(prices, order):
    log(order, 0)
    return prices


@app.task(bind=True)
def charge(self, order):
    log(order, self.request.retries)
    if self.request.retries < 2:
        raise self.retry(exc=ConnectionError(order), countdown=4)
    return [order, self.request.retries]


@app.task
def decline(order):
    log(order, 0)
    raise ValueError(order)


@app.task
def remind(order, number):
    log(order, number)
    return [order, number]


def migrate():
    django.setup()
    call_command("migrate")


def visit(path, order="f"):
    """Sends a request through WSGI, which Sentry traces, and returns the status."""
    from django.test import RequestFactory

    handler = get_wsgi_application()
    headers = {
        "accept": "application/json",
        "sentry-trace": f"{order * 32}-{order * 16}-1",
    }
    statuses = []
    environ = RequestFactory().get(path, headers=headers).environ
    handler(environ, lambda status, *_: statuses.append(status)).close()
    return int(statuses[0].split()[0])


def results():
    django.setup()
    from django_celery_results.models import TaskResult

    rows = TaskResult.objects.filter(task_name__startswith="website.")
    rows = rows.order_by("task_name", "result")
    return [[row.task_name, row.status, json.loads(row.result)] for row in rows]
