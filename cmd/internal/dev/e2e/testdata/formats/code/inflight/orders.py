"""Durable runs in flight, in the data of format 8 and later. This file never changes.

../../inflight.py serves, deploys, installs and sends copies of it, with and without edition = "2027".
As a script, it sends the workflows that its arguments name, and prints their runs.
"""

import os
import sys
import time

import coflux
from coflux import Checkpoint, Prompt, task, workflow

letters = Checkpoint("letters", default=0)


def path(file: str) -> str:
    return os.path.join(os.environ["PROMISE"], file)


def effect(name: str, step: str) -> None:
    with open(path("effects"), "a") as file:
        file.write(f"{name} {step}\n")


def ask() -> str:
    return Prompt("Ship the order?", str)()


def wait(name: str) -> None:
    """Waits for the upgrade."""
    coflux.wait_for_event(name)


@task()
def act(name: str, step: str) -> str:
    effect(name, step)
    return step


@workflow(durable=True)
def unanswered(name: str) -> str:
    act(name, "began")
    return act(name, ask())


@workflow(durable=True)
def answered(name: str) -> str:
    answer = act(name, ask())
    wait(name)
    act(name, "ended")
    return answer


@workflow(durable=True)
def repeated(name: str) -> list[str]:
    """Without the edition, its three questions share an answer."""
    answers = [ask(), ask()]
    wait(name)
    return [*answers, ask()]


@task()
def read_at(timestamp: float) -> None:
    """Has no effect, because each replay calls it again."""


def stamp(name: str) -> str:
    act(name, "began")
    read_at(time.time())
    wait(name)
    return act(name, "ended")


@workflow(durable=True)
def timestamp(name: str) -> str:
    """Runs only without the edition."""
    return stamp(name)


@workflow(durable=True, strict=False)
def lenient(name: str) -> str:
    return stamp(name)


@task()
def audit(name: str) -> None:
    effect(name, "audited")


@workflow(strict=True)
def changed(name: str) -> str:
    """Is rerun on a second version, which omits a recorded call."""
    act(name, "began")
    audit(name)  # first version only
    raise ValueError("a bug")  # first version only
    act(name, "fixed")
    wait(name)
    return act(name, "ended")


@workflow(durable=True)
def loop(name: str) -> int:
    """Waits in its third iteration. All its calls are equal."""
    while letters.get() < 4:
        act(name, "letter")
        if letters.get() == 2:
            wait(name)
        letters.set(letters.get() + 1)
    return letters.get()


def lose_response(name: str, step: str) -> None:
    effect(name, step)
    raise coflux.EffectUnknown("no response")


@task(once="{name}:{step}")
def charge(name: str, step: str) -> None:
    lose_response(name, step)


@task(once="{name}:{step}", on_unknown="raise")
def charge_or_raise(name: str, step: str) -> None:
    lose_response(name, step)


def reconcile(name: str, call) -> list[str]:
    """Catches an unknown outcome before the upgrade, and another one after it."""
    caught = []
    for step in ("deposit", "balance"):
        try:
            call(name, step)
        except coflux.EffectUnknown:
            caught.append(step)
        if step == "deposit":
            wait(name)
    return caught


@workflow(durable=True)
def unknown(name: str) -> list[str]:
    """Runs only without the edition."""
    return reconcile(name, charge)


@workflow(durable=True)
def reconciled(name: str) -> list[str]:
    return reconcile(name, charge_or_raise)


@task(cache=True)
def price(name: str) -> int:
    effect(name, "priced")
    return 7


@workflow()
def quote(name: str) -> int:
    return price(name)


@workflow(durable=True)
def cached(name: str) -> int:
    """Its recorded call is a cache hit."""
    quote(name)
    cents = price(name)
    wait(name)
    return cents


@workflow(durable=True)
def failed(name: str) -> str:
    """Is archived after its failure, and rerun after the upgrade."""
    answer = act(name, ask())
    if not os.path.exists(path(f"fixed {name}")):
        raise ConnectionError("unreachable")
    return answer


@task()
def call_busy_server(name: str) -> str:
    with open(path("effects")) as file:
        attempts = file.read().count(f"{name} tried\n")
    effect(name, "tried")
    if attempts % 2 == 0:
        raise coflux.RetryAfter(0.01)
    return "served"


@workflow(durable=True)
def throttled(name: str) -> str:
    """Runs only with the edition, where RetryAfter needs no retries."""
    call_busy_server(name)
    wait(name)
    return call_busy_server(name)


@workflow(durable=True)
def cancelled(name: str) -> None:
    """Runs only with the edition, where it has a clean-up."""
    try:
        act(name, "began")
        wait(name)
    finally:
        act(name, "cleaned")


if __name__ == "__main__":
    for target, run_name in zip(sys.argv[1::2], sys.argv[2::2]):
        print(coflux.Client().submit(globals()[target], run_name).id)
