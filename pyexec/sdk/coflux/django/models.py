"""The outbox's table. coflux._client._outbox.Row describes its columns."""

from __future__ import annotations

from django.db import models


class OutboxJob(models.Model):  # type: ignore[misc]
    id = models.CharField(primary_key=True, max_length=32)
    workspace = models.CharField(max_length=200)
    job = models.TextField()
    due_at = models.BigIntegerField(db_index=True)
    sent_at = models.BigIntegerField(null=True)
    attempts = models.IntegerField(default=0)
    error = models.TextField(blank=True, default="")

    class Meta:
        app_label = "coflux"  # so that it can be imported even if the app is not installed
        db_table = "coflux_outbox"
        default_permissions = ()
