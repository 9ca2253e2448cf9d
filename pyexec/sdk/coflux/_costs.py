"""What runs have used, for programs that ask a Client."""

from __future__ import annotations

import dataclasses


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
