"""The outbox's table, in a Django database.

The statements that every job needs are plain SQL, because the ORM takes longer to build them than
the database takes to run them.
"""

from __future__ import annotations

import dataclasses
import functools
import json
from collections.abc import Sequence
from typing import Any

from django.db import connections, transaction
from django.db.models import BigIntegerField
from django.db.models.functions import Coalesce

from coflux._client._outbox import WITHOUT_SYNC, Row
from coflux.django.models import OutboxJob

_FIELDS = [field.name for field in dataclasses.fields(Row)]


class Store:
    """Implements _outbox.Store. It names its database, so that no router picks a replica."""

    def __init__(self, alias: str) -> None:
        self.alias = alias

    def _select(self, **conditions: Any) -> Any:
        return OutboxJob.objects.using(self.alias).filter(**conditions)

    def insert(self, row: Row) -> None:
        connection = connections[self.alias]
        with transaction.mark_for_rollback_on_error(self.alias), connection.cursor() as cursor:
            cursor.execute(_statements(self.alias).insert, [*vars(row).values()])

    def existing(self, ids: Sequence[str]) -> set[str]:
        """Returns those of the ids that have a row."""
        with connections[self.alias].cursor() as cursor:
            cursor.execute(f"{_statements(self.alias).select_ids} {_placeholders(ids)}", ids)
            return {row_id for (row_id,) in cursor.fetchall()}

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

    def delete_sent(self, ids: Sequence[str]) -> None:
        connection = connections[self.alias]
        statement = f"{_statements(self.alias).delete_ids} {_placeholders(ids)}"
        if connection.vendor == "postgresql" and connection.get_autocommit():
            statement += f" AND {WITHOUT_SYNC}"
        with connection.cursor() as cursor:
            cursor.execute(statement, ids)


@dataclasses.dataclass(frozen=True)
class _Statements:
    insert: str
    select_ids: str  # these two end with IN
    delete_ids: str


@functools.cache
def _statements(alias: str) -> _Statements:
    quote = connections[alias].ops.quote_name
    table, columns = quote(OutboxJob._meta.db_table), ", ".join(map(quote, _FIELDS))
    rows = f"FROM {table} WHERE {quote('id')} IN"
    return _Statements(
        insert=f"INSERT INTO {table} ({columns}) VALUES {_placeholders(_FIELDS)}",
        select_ids=f"SELECT {quote('id')} {rows}",
        delete_ids=f"DELETE {rows}",
    )


def _placeholders(values: Sequence[object]) -> str:
    return f"({', '.join(['%s'] * len(values))})"
