"""What runs have used, for programs that ask a Client."""

from __future__ import annotations

import dataclasses
import datetime
import urllib.parse
from typing import TYPE_CHECKING, Any

from coflux import _options

if TYPE_CHECKING:
    from coflux._client._client import Client

_ALL_ROWS = 2**31 - 1


@dataclasses.dataclass(frozen=True)
class Cost:
    """What the finished attempts of one workflow, task, person, label or node have used. Sizes are bytes.

    name: what the row is about. It is empty for runs without a person or label.
    runs: how many runs count.
    attempts: how many attempts of their steps count.
    out_of_memory: how many of these ran out of memory.
    processor_seconds: the processor time of all of them.
    memory_median: the median of the highest memory in each run.
    memory_highest: the most that one attempt had.
    exact: whether memory_highest is exact. Otherwise the attempt had at least so much.
    memory_trend: by how many percent the later half of the runs had more memory than the earlier half; None for fewer than six runs.
    memory_mib_seconds: the highest memory of each attempt times its duration, added up.
    read: what they have read.
    written: what they have written.
    """

    name: str
    runs: int
    attempts: int
    out_of_memory: int
    processor_seconds: float
    memory_median: int
    memory_highest: int
    exact: bool
    memory_trend: int | None
    memory_mib_seconds: int
    read: int
    written: int


def ask(client: Client, by: str, **selection: Any) -> list[Cost]:
    query = {"workspaceId": client._find_workspace(), "by": by, "limit": _ALL_ROWS, **{name: value for name, value in selection.items() if value}}
    return [
        Cost(
            row["name"], row["runs"], row["attempts"], row["outOfMemory"], row["cpuMs"] / 1000, row["memoryMedian"], row["memoryHighest"],
            row["exact"], row["memoryTrend"], row["memoryMiBSeconds"], row["readBytes"], row["writtenBytes"],
        )
        for row in client._ask("GET", f"/api/costs?{urllib.parse.urlencode(query)}")["rows"]
    ]  # fmt: skip


def milliseconds(since: str | datetime.timedelta | datetime.date) -> int:
    """Since 1970. A date, or a time without a zone, is that of this machine."""
    if isinstance(since, str):
        since = datetime.timedelta(milliseconds=_options.milliseconds("since", since))
    if isinstance(since, datetime.timedelta):
        since = datetime.datetime.now(datetime.timezone.utc) - since
    if not isinstance(since, datetime.date):
        raise TypeError(f"since must be a text such as '7d', a timedelta, a date or a datetime, not {since!r}")
    if not isinstance(since, datetime.datetime):
        since = datetime.datetime.combine(since, datetime.time())
    return max(1, int(since.timestamp() * 1000))
