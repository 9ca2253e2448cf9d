"""Cost: a row of a resource usage report."""

from __future__ import annotations

import dataclasses


@dataclasses.dataclass(frozen=True)
class Cost:
    """The resource usage of the finished attempts of one workflow, task, user, label or node.

    Sizes are in bytes.

    name: the name of the group. It is empty for runs without a user or label.
    runs: the number of runs.
    attempts: the number of attempts of their steps.
    out_of_memory: how many of these ran out of memory.
    processor_seconds: their total CPU time.
    memory_median: the median of the peak memory in each run.
    memory_highest: the highest peak memory of any attempt.
    exact: whether memory_highest is exact. Otherwise it is a lower bound.
    memory_trend: the change in memory usage from the earlier half of the runs to the later half, in
        percent; None for fewer than six runs.
    memory_mib_seconds: the sum of each attempt's peak memory times its duration.
    read: the bytes read.
    written: the bytes written.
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
