"""Workflows in the stored data of all formats. This file never changes, like the code of a user who upgrades nothing else."""

import os
import time
from pathlib import Path

from coflux import Asset, Prompt, asset, log_info, task, workflow

HERE = Path(os.environ["PROMISE"])


def note(what: str) -> None:
    """Counts in a file what has run, also across restarts."""
    with (HERE / what).open("a") as file:
        file.write("x")


@task()
def add(a: int, b: int) -> int:
    note("add")
    return a + b


@task(cache=True)
def remembered(n: int) -> int:
    note("remembered")
    return n * n


@task(retries=3)
def interrupted() -> str:
    note("interrupted")
    while not (HERE / "open").exists():
        time.sleep(0.01)
    return "done at last"


@workflow()
def finished(n: int) -> dict[str, object]:
    log_info("It was {temperature} degrees", temperature=n)
    print("printed by", n)
    return {"sum": add(n, 1), "square": remembered(n), "text": "für alle", "large": "x" * 20_000}


@workflow()
def failed() -> None:
    raise KeyError("planted")


@workflow()
def file() -> Asset:
    Path("report.txt").write_text("four pages")
    return asset("report.txt")


@workflow(durable=True)
def asks(order: int, customer: dict[str, object]) -> list[object]:
    weight = add(order, 1)
    answer = Prompt("Ship order {order} to {customer}?", str, title="Shipping")(order=order, customer=customer)
    return [weight, answer]


@workflow(durable=True)
def waits() -> str:
    return interrupted()


@workflow(requires={"printer": "yes"})
def tagged() -> str:
    return "printed"


@workflow(delay=20)
def delayed() -> str:
    return "it was due"


@workflow(delay=100 * 365 * 24 * 3600)
def distant() -> str:
    return "a hundred years later"


@workflow(retries=1)
def second() -> str:
    note("second")
    if (HERE / "second").stat().st_size % 2:
        raise ConnectionError("at the first try")
    return "at the second try"


@workflow(timeout=0.2)
def hurried() -> None:
    time.sleep(60)
