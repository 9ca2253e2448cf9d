"""The OPTIONS of a backend in settings.TASKS."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from django.core.exceptions import ImproperlyConfigured

from coflux._client import _job_options
from coflux.django import _options, _transactions

_NAMES = (*_job_options.NAMES, "defaults")


class Config(_job_options.JobOptions):
    def __init__(self, alias: str, options: Mapping[str, Any]) -> None:
        super().__init__(f'TASKS["{alias}"]["OPTIONS"]', options, ImproperlyConfigured)
        for name in options:
            if name not in _NAMES:
                raise self.error(f"unknown option {name!r}. Valid options are {', '.join(_NAMES)}")
        _transactions.check_database(self)
        self.defaults: dict[str, Any] = dict(options.get("defaults", {}))
        try:
            _options.check(self.defaults)
        except (TypeError, ValueError) as exc:
            raise self.error(str(exc)) from None

    def queue_tags(self, queue: str) -> dict[str, list[str]]:
        """Returns the tags of the nodes that run a queue."""
        if queue in self.tags or queue == "default":
            return self.tags.get(queue, {})
        if not re.fullmatch(r"[A-Za-z0-9_-]{1,30}", queue):
            raise self.error(
                f"the queue {queue!r} cannot be a tag: use up to 30 letters, digits, _ and -, or"
                " add it to queue_tags"
            )
        return {"queue": [queue]}
