"""Variables, backfills, kept limits, continued runs and clean-ups, in the data of format 5 and later.

This file never changes.
"""

import os
import time

import coflux
from coflux import task, workflow
from journal import act, pause
from replay import HERE, effect

REGION = os.environ.get("REGION")


def hold(name: str) -> None:
    """Reports that this point was reached, and waits until the test opens its gate."""
    (HERE / f"blocked {name}").touch()
    while not (HERE / f"open {name}").exists():
        time.sleep(0.05)


@task()
def read_variables(moment: str) -> str:
    effect(f"variables {moment}")
    return f"{REGION} {os.environ.get('TIER')}"


@workflow()
def variables() -> str:
    return read_variables("new")


@workflow(durable=True, strict=True)
def pinned() -> list[str]:
    """Waits while one variable is changed, and the other is deleted."""
    before = read_variables("before")
    pause()
    return [before, read_variables("after")]


@task()
def load_part(number: int) -> int:
    if number == 3:
        hold("backfill")
    effect(f"backfill loaded {number}")
    return number


@workflow(durable=True, strict=True)
def part(number: int) -> int:
    """Its backfill has finished two values, is in the third, and has not started the rest."""
    act(f"backfill began {number}")
    return load_part(number)


@workflow()
def region(name: str) -> str:
    """Its backfill has finished, and one value has failed."""
    effect(f"region {name}")
    if name == "us" and not (HERE / "open backfill").exists():
        raise ConnectionError("unreachable")
    return name


@task(cache=True)
def exchange_rate() -> int:
    number = 1 + (HERE / "effects").read_text().count("exchange rate ")
    effect(f"exchange rate {number}")
    return number


@workflow()
def rate() -> int:
    return exchange_rate()


@workflow(durable=True, strict=True)
def nightly() -> str:
    """The backfill of its schedule has refreshed the rate, and waits on the second day."""
    due = coflux.scheduled_time()
    assert due is not None
    if due.day == 2:
        pause()
    report = f"{due:%Y-%m-%d} at {exchange_rate()}"
    act(f"nightly {report}")
    return report


@task()
def balance(name: str) -> int:
    effect(f"withdrawal checked {name}")
    return 0 if "withdrawal paid" in (HERE / "effects").read_text() else 100


@workflow(durable=True, strict=True, concurrency={"account": 1}, keep_limits=True)
def withdraw(name: str) -> str:
    """Keeps its limit without a process, between the check and the payment."""
    if balance(name) < 100:
        return "refused"
    pause()
    act(f"withdrawal paid {name}")
    return "paid"


@workflow(durable=True, strict=True)
def chain(name: str, link: int = 1, total: int = 0) -> int:
    """Has continued twice, and waits in the third of its five runs."""
    act(f"chain {name} {link}")
    if link == 3:
        pause()
    if link < 5:
        coflux.continue_as_new(name, link + 1, total + link)
    return total + link


@task()
def stop_machine(machine: str) -> None:
    hold("cleanup")
    effect(f"machine {machine} stopped")


@workflow(durable=True, strict=True, cleanup="36500d")
def train() -> None:
    """Was cancelled at its prompt, and is in the second of its three clean-up calls."""
    machine = coflux.current().uuid4().hex
    try:
        act(f"machine {machine} started")
        coflux.Prompt("Train?", str)()
        act(f"machine {machine} trained")
    finally:
        with coflux.shield():
            act(f"machine {machine} drained")
            stop_machine(machine)
            act(f"machine {machine} released")
