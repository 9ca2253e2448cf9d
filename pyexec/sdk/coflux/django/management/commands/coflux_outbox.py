"""manage.py coflux_outbox: lists, sends and deletes the jobs in the outbox."""

from __future__ import annotations

import json
import time
from typing import Any

from django.core.management.base import BaseCommand, CommandError


class Command(BaseCommand):  # type: ignore[misc]
    help = "Lists the jobs that have no run yet, or sends or deletes some of them."

    def add_arguments(self, parser: Any) -> None:
        actions = parser.add_mutually_exclusive_group()
        actions.add_argument(
            "--send",
            nargs="*",
            metavar="ID",
            help="start these jobs, or all, unless the mesh still has their runs",
        )
        actions.add_argument("--delete", nargs="+", metavar="ID", help="discard these jobs")

    def handle(self, *args: Any, **options: Any) -> None:
        from coflux._client import _outbox
        from coflux.django import _outboxes

        configs = _outboxes.options()
        if not configs:
            raise CommandError('neither settings.TASKS nor Celery has the option "outbox"')
        rows = [(store, row) for store in _outboxes.stores() for row in store.all()]
        if ids := set(options["send"] or options["delete"] or ()):
            rows = [(store, row) for store, row in rows if row.id in ids]
            if missing := ids - {row.id for _, row in rows}:
                raise CommandError(f"the outbox has no job {', '.join(sorted(missing))}")
        failures = 0
        for store, row in rows:
            if options["delete"]:
                store.delete(row)
                self.stdout.write(f"{row.id} deleted")
            elif options["send"] is None:
                created = time.gmtime(_outbox.created_at(row.id) / 1000)
                columns = [row.id, time.strftime("%Y-%m-%dT%H:%M:%SZ", created), row.workspace]
                self.stdout.write("  ".join([*columns, _name(row.job), row.error]).rstrip())
            else:
                clients = [config.client() for config in configs if config.outbox == store.alias]
                client = next((c for c in clients if c._workspace == row.workspace), clients[0])
                try:
                    self.stdout.write(f"{row.id} is run {_outbox.resolve(client, store, row)}")
                except (OSError, LookupError, RuntimeError, TypeError, ValueError) as exc:
                    failures += 1
                    self.stderr.write(f"{row.id} was not sent: {exc}")
        if failures:
            raise CommandError(f"{failures} of {len(rows)} jobs remain in the outbox")


def _name(job: str) -> str:
    try:
        return "{module}/{target}".format(**json.loads(job))
    except (ValueError, TypeError, KeyError):
        return "(unreadable)"
