"""Fetches the resource usage of runs."""

from __future__ import annotations

import datetime
import urllib.parse
from typing import TYPE_CHECKING, Any

from coflux import _options
from coflux._costs import Cost

if TYPE_CHECKING:
    from coflux._client._client import Client

_ALL_ROWS = 2**31 - 1


def fetch(client: Client, by: str, **filters: Any) -> list[Cost]:
    query = {
        "workspaceId": client._find_workspace(),
        "by": by,
        "limit": _ALL_ROWS,
        **{name: value for name, value in filters.items() if value},
    }
    return [
        Cost(
            row["name"],
            row["runs"],
            row["attempts"],
            row["outOfMemory"],
            row["cpuMs"] / 1000,
            row["memoryMedian"],
            row["memoryHighest"],
            row["exact"],
            row["memoryTrend"],
            row["memoryMiBSeconds"],
            row["readBytes"],
            row["writtenBytes"],
        )
        for row in client._request("GET", f"/api/costs?{urllib.parse.urlencode(query)}")["rows"]
    ]


def milliseconds(since: str | datetime.timedelta | datetime.date) -> int:
    """Converts to epoch milliseconds. Dates and naive times are in the local time zone."""
    if isinstance(since, str):
        since = datetime.timedelta(milliseconds=_options.milliseconds("since", since))
    if isinstance(since, datetime.timedelta):
        since = datetime.datetime.now(datetime.timezone.utc) - since
    if not isinstance(since, datetime.date):
        raise TypeError(
            f"since must be a string such as '7d', a timedelta, a date or a datetime, not {since!r}"
        )
    if not isinstance(since, datetime.datetime):
        since = datetime.datetime.combine(since, datetime.time())
    return max(1, int(since.timestamp() * 1000))
