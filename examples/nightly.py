"""Counts the files in some directories every night at 2:00, even if a machine is down.

To try it:

    coflux dev --path examples --repo nightly
    coflux schedules list                       # from another terminal
    coflux schedules run nightly/count          # run it now
"""

import os

from coflux import scheduled_time, task, workflow


@task(retries=3)
def files(directory: str) -> int:
    return sum(len(names) for _, _, names in os.walk(directory))


@workflow(schedule="0 2 * * *", timezone="Europe/Berlin", catch_up="6h")
def count(directories: list[str] = ["/etc", "/usr/share/doc"]):
    counts = dict(zip(directories, files.map(directories)))
    print("files at", scheduled_time() or "an unscheduled time", counts)
    return counts
