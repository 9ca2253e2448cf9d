"""The app that holds the outbox's table."""

from __future__ import annotations

from django.apps import AppConfig


class CofluxConfig(AppConfig):  # type: ignore[misc]
    name = "coflux.django"
    label = "coflux"
