"""The outbox's table, through Django's ORM."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Sequence
from typing import Any

from django.db.models import BigIntegerField
from django.db.models.functions import Coalesce

from coflux._outbox import Row
from coflux.django.models import OutboxJob

_FIELDS = [field.name for field in dataclasses.fields(Row)]


class Store:
    """Implements _outbox.Store. It names its database, so that no router picks a replica."""

    def __init__(self, alias: str) -> None:
        self.alias = alias

    def _select(self, **conditions: Any) -> Any:
        return OutboxJob.objects.using(self.alias).filter(**conditions)

    def insert(self, row: Row) -> None:
        self._select().create(**vars(row))

    def get(self, row_id: str) -> Row | None:
        return next((Row(*row) for row in self._select(id=row_id).values_list(*_FIELDS)), None)

    def all(self) -> list[Row]:
        return [Row(*row) for row in self._select().order_by("id").values_list(*_FIELDS)]

    def due(self, now: int, limit: int, workspace: str | None) -> list[Row]:
        rows = self._select(due_at__lte=now).order_by("due_at", "id")
        if workspace is not None:
            rows = rows.filter(workspace=workspace)
        return [Row(*row) for row in rows.values_list(*_FIELDS)[:limit]]

    def earlier_in_queue(self, row: Row, queue: str, limit: int) -> list[Row]:
        label = f'"queue": {json.dumps(queue)}'
        rows = self._select(id__lt=row.id, workspace=row.workspace, job__contains=label)
        return [Row(*row) for row in rows.order_by("id").values_list(*_FIELDS)[:limit]]

    def update(self, row: Row, **changes: Any) -> bool:
        return bool(self._select(id=row.id, attempts=row.attempts).update(**changes))

    def delete(self, row: Row) -> None:
        self._select(id=row.id).delete()

    def claim(self, ids: Sequence[str], now: int) -> int:
        sent_at = Coalesce("sent_at", now, output_field=BigIntegerField())
        return int(self._select(id__in=ids, attempts=0).update(attempts=1, sent_at=sent_at))

    def delete_all(self, ids: Sequence[str]) -> None:
        self._select(id__in=ids).delete()
