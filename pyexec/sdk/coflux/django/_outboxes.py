"""Finds the outboxes that a project has configured, for Django's tasks and for Celery."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from coflux._client._job_options import JobOptions

if TYPE_CHECKING:
    from coflux.django._store import Store


def options() -> list[JobOptions]:
    """Returns the options of the backends and the transport that have an outbox."""
    found: list[object] = []
    if any("outbox" in b.get("OPTIONS", ()) for b in getattr(settings, "TASKS", {}).values()):
        from coflux.django import _api

        found += [getattr(backend, "config", None) for backend in _api.tasks.task_backends.all()]
    if (celery := sys.modules.get("celery")) is not None:
        conf, name = celery.current_app.conf, "broker_transport_options"
        if str(conf.broker_transport).startswith("coflux."):
            found.append(JobOptions(name, conf[name] or {}, ImproperlyConfigured))
    return [each for each in found if isinstance(each, JobOptions) and each.outbox]


def stores() -> list[Store]:
    """Returns the outbox of each database that has one."""
    from coflux.django._store import Store

    return [Store(alias) for alias in sorted({each.outbox or "" for each in options()})]
