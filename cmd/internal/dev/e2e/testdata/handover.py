"""Tasks that react to SIGTERM in the ways that cluster programs do."""

import multiprocessing
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import coflux as cf

ON_WORKER = {"pool": True}
GATES = Path(os.environ["GATES"])
saves = cf.Checkpoint("saves", default=0)
weights = cf.Checkpoint("weights", default=b"")


def wait(name, is_done=lambda: False):
    """Records a start, and waits until the test opens the gate "finish"."""
    with open(GATES / f"started-{name}", "a") as file:
        file.write(f"{os.getpid()}\n")
    while not (GATES / "gate-finish").exists() and not is_done():
        time.sleep(0.02)


def wait_for_signal(name):
    """Reports whether SIGTERM has ended the wait. A second one would kill the process."""
    received = []
    signal.signal(signal.SIGTERM, lambda *_: received.append(True))
    wait(name, lambda: received)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return bool(received)


def save():
    time.sleep(0.6)
    weights.set(os.urandom(2_000_000))
    saves.update(lambda n: n + 1)


@cf.task(requires=ON_WORKER, cache=True)
def simulate(how):
    if how == "handler":
        signal.signal(signal.SIGTERM, lambda *_: (save(), cf.flush(), sys.exit(0)))
        wait(how, cf.flush)  # the signal may interrupt a request
    elif wait_for_signal(how):
        save()
        if how == "return":
            return "early"
        if how == "raise":
            raise RuntimeError("preempted")
        {"exit0": sys.exit, "exit143": lambda: sys.exit(143), "crash": lambda: os._exit(0)}[how]()
    return [saves.get(), len(weights.get())]


@cf.workflow(durable=True, cache=True)
def study(how):
    return simulate(how)


@cf.task(requires=ON_WORKER)
def program():
    """Its subprocess takes longer than --kill-grace to save."""
    if not (GATES / "saved").exists():
        script = "trap 'sleep 2; touch saved; exit' TERM; echo $$ >>started-program; while :; do sleep 0.1; done"
        subprocess.run(["sh", "-c", script], cwd=GATES)
        return "early"
    return "continued"


@cf.task(requires=ON_WORKER)
def item(n):
    if n == 1 and wait_for_signal("batch"):
        sys.exit()
    return n


stopping = []


@cf.task(requires=ON_WORKER)
def flagged_item(n):
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    if n == 0:
        wait("flag", lambda: stopping)
    return "early" if stopping else n


@cf.task(requires=ON_WORKER, restart=False)
def unrepeatable():
    sys.exit(not wait_for_signal("unrepeatable"))


@cf.task(requires=ON_WORKER, once="payment", retries=2)
def pay():
    if wait_for_signal("once"):
        save()
        raise RuntimeError("preempted")


@cf.workflow(durable=True)
def call(name):
    if name in ("batch", "flag"):
        return (item if name == "batch" else flagged_item).map(range(3), chunksize=3)
    return {"program": program, "unrepeatable": unrepeatable, "once": pay}[name]()


@cf.task
def refund():
    wait("refund")


@cf.workflow(requires=ON_WORKER, durable=True)
def saga():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        wait("saga")
    except BaseException:
        refund()
        raise
    return "shipped"


@cf.task(requires=ON_WORKER, retries=1)
def train():
    loader = multiprocessing.get_context("fork").Process(target=signal.pause, daemon=True)
    loader.start()
    if wait_for_signal("train"):
        loader.join(0.2)
        assert loader.is_alive()
        save()
        sys.exit()
    return saves.get()


@cf.workflow
def with_retries():
    return train()


@cf.task(requires=ON_WORKER)
def unaware(status):
    wait(f"unaware{status}")
    sys.exit(status)


@cf.workflow(durable=True)
def without_handler(status):
    return unaware(status)
