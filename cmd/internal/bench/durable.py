"""Workflows that measure the cost of replay and of strict maps, and log their times.

coflux-node --path cmd/internal/bench --repo durable
coflux submit --result durable/replay 5000
coflux submit --result durable/maps 2500 0
coflux submit --result durable/maps 2000 0.02
"""

import os
import signal
import time

import coflux


@coflux.task
def work(item: int, seconds: float = 0) -> int:
    time.sleep(seconds)
    return item


@coflux.workflow(durable=True)
def replay(calls: int) -> None:
    """Makes sequential calls, and crashes once after the last one."""
    start = time.perf_counter()
    for item in range(calls):
        work(item)
    attempt = coflux.current().attempt
    print(f"attempt {attempt}: {time.perf_counter() - start:.1f} s", flush=True)
    if attempt == 1:
        os.kill(os.getpid(), signal.SIGKILL)


def time_map(items: int, seconds: float) -> float:
    start = time.perf_counter()
    work.map(range(items), [seconds] * items)
    return time.perf_counter() - start


@coflux.workflow(durable=True, strict=False)
def regular_map(items: int, seconds: float) -> float:
    return time_map(items, seconds)


@coflux.workflow(durable=True)
def strict_map(items: int, seconds: float) -> float:
    return time_map(items, seconds)


@coflux.workflow
def maps(items: int, seconds: float) -> None:
    """Maps a task that sleeps for `seconds`, in a regular and in a strict durable run."""
    print(f"not strict: {regular_map(items, seconds):.1f} s")
    print(f"strict: {strict_map(items, seconds):.1f} s")
