import json
from datetime import timedelta

import structlog
import website
from celery import chord
from django.conf import settings
from django.http import HttpResponse
from django.urls import include, path
from django.utils import timezone
from django_celery_beat.models import ClockedSchedule, PeriodicTask


def place(request, order):
    structlog.get_logger("website").info("request", order=order)
    website.decline.delay(order)
    website.charge.delay(order)
    for number in range(6):
        website.book.delay(order, number)
    # With book(), these hold 9 of the 12 slots, and so at least one on each node.
    chord(website.price.s(order, number) for number in range(8))(website.total.s(order))
    for number in range(4):
        due = timezone.now() + timedelta(seconds=3 * number)
        PeriodicTask.objects.create(
            name=f"{order} {number}",
            task="website.remind",
            args=json.dumps([order, number]),
            clocked=ClockedSchedule.objects.create(clocked_time=due),
            one_off=True,
        )
    return HttpResponse()


if settings.HAS_HEALTH_PLUGINS:
    health = include("health_check.urls")
else:
    from health_check.views import HealthCheckView

    # The timeout covers the whole check. Without a limit, Celery's ping alone would use it up.
    options = {"timeout": timedelta(seconds=20), "limit": 2}
    health = HealthCheckView.as_view(checks=[("health_check.contrib.celery.Ping", options)])

urlpatterns = [path("orders/<order>", place), path("health/", health)]
