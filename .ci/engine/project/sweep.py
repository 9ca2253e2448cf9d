"""Workflows for the tests of the engines."""

import os
import socket
import time

import humanize

import coflux


@coflux.task(requires={"pool": True}, retries=3)
def ordinal(n: int) -> list[str]:
    worker = os.environ.get("SLURM_JOB_ID") or socket.gethostname()
    # One item on each worker outlasts a drain.
    try:
        open(f"/dev/shm/started-{worker}", "x").close()
        time.sleep(60)
    except FileExistsError:
        time.sleep(1)
    return [humanize.ordinal(n), worker]


@coflux.workflow(durable=True)
def sweep(count: int) -> str:
    results = ordinal.map(range(count))
    correct = sum(text == humanize.ordinal(n) for n, (text, _) in enumerate(results))
    return f"{correct} correct, on {len({worker for _, worker in results})} workers"


@coflux.task()
def double(n: int) -> int:
    time.sleep(1)
    return 2 * n


@coflux.workflow(durable=True)
def quadruple(n: int) -> int:
    return double(double(n))


@coflux.task(requires={"cluster": True}, needs={"cpu": 1}, retries=5)
def rank(n: int, seconds: float) -> tuple[str, float]:
    started = time.time()
    time.sleep(seconds)
    return humanize.ordinal(n), started


@coflux.workflow(durable=True)
def ranks(count: int, seconds: float) -> dict[str, int]:
    """Returns the number of correct results, and when the first call was made and started, in ms."""
    made = time.time()
    calls = [rank.submit(n, seconds) for n in range(count)]
    results = [call.result() for call in calls]
    return {
        "correct": sum(text == humanize.ordinal(n) for n, (text, _) in enumerate(results)),
        "made": int(1000 * made),
        "started": int(1000 * min(started for _, started in results)),
    }


@coflux.task(requires={"cluster": True}, needs={"gpu": 1})
def gpu(n: int) -> str:
    """Returns its AMD GPU, once the other of two calls has one too."""
    open(f"/dev/shm/gpu-{n}", "w").close()
    while not os.path.exists(f"/dev/shm/gpu-{1 - n}"):
        time.sleep(0.1)
    return os.environ["ROCR_VISIBLE_DEVICES"]


@coflux.workflow(durable=True)
def gpus() -> str:
    return " ".join(sorted(gpu.map(range(2))))


@coflux.workflow()
def hoard() -> int:
    return len(bytes([1]) * (3 << 30))
