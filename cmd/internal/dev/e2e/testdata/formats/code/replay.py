"""Cached calls and durable runs in the data of format 3 and later. This file never changes.

Every task appends a line to the file effects, so a test can see what has run twice.
"""

import dataclasses
import datetime
import decimal
import enum
import os
import time
import uuid
from pathlib import Path

from coflux import Cache, Checkpoint, ExecutionAbandoned, File, Prompt, suspense, task, workflow

HERE = Path(os.environ["PROMISE"])
progress = Checkpoint("progress", default={"next": 0})
prepared = Checkpoint("prepared", default=False)


def effect(line: str) -> None:
    with (HERE / "effects").open("a") as file:
        file.write(line + "\n")


def block(name: str) -> None:
    """Reports that this point was reached, and waits for the upgrade."""
    (HERE / f"blocked {name}").touch()
    while not (HERE / "open").exists():
        time.sleep(0.05)


@dataclasses.dataclass
class Order:
    number: int
    tags: list[str]


class Color(enum.Enum):
    RED = "red"


# One argument of each kind that has its own path into a cache key or a replay key.
VALUES = {
    "scalars": [None, True, -7, 2**70, 0.1, 1e300, "für alle"],
    "bytes": b"\x00\xff",
    "tuple": (1, ("a", [2])),
    "dict": {"b": 1, "a": {2: None, (3, 4): "x"}},
    "set": {"north", "south", "east", "west", "up", "down"},
    "frozenset": frozenset({"north", "south", "east", "west", "up", "down"}),
    "dates": [datetime.date(2026, 12, 24), datetime.datetime(2026, 12, 24, 18, 30, tzinfo=datetime.timezone.utc), datetime.timedelta(hours=36)],
    "decimal": decimal.Decimal("19.90"),
    "uuid": uuid.UUID(int=7),
    "path": Path("reports/a.csv"),
    "enum": Color.RED,
    "dataclass": Order(7, ["fragile", "heavy"]),
    "large": "x" * 20_000,
    "many": list(range(5_000)),
}


@task(cache=True)
def by_value(kind: str, value: object) -> object:
    effect(f"cached {kind}")
    return value


@task(cache=Cache(max_age="36500d", version="2", params=["article"]))
def by_parameter(article: str, comment: str) -> str:
    effect("cached parameter")
    return comment


@task(cache=Cache(namespace="prices"))
def by_namespace(article: str, count: int = 1, *, currency: str = "EUR") -> str:
    effect("cached namespace")
    return f"{count} {article} in {currency}"


@task(cache=Cache(code=True))
def by_code(number: int) -> int:
    # Not through effect(): the value of HERE would be part of the key.
    with open(os.path.join(os.environ["PROMISE"], "effects"), "a") as file:
        file.write(f"cached code {number}\n")
    return number + 1


@task(cache=True)
def by_file(file: File) -> str:
    effect("cached file")
    return file.read_text()


@workflow()
def cached(comment: str, number: int) -> list[object]:
    handles = {kind: by_value.submit(kind, value) for kind, value in VALUES.items()}
    changed = [kind for kind, handle in handles.items() if handle.result() != VALUES[kind]]
    Path("a.txt").write_text("in a file")
    return [changed, by_parameter("chair", comment), by_namespace("chair", currency="CHF"), by_code(number), by_file(File("a.txt"))]


@workflow(cache=True)
def cached_workflow(options: dict[str, int]) -> int:
    effect("cached workflow")
    return sum(options.values())


@task()
def echo(name: str, value: object = None) -> object:
    effect(name)
    return value


@task()
def ticket() -> int:
    number = 1 + (HERE / "effects").read_text().count("ticket ")
    effect(f"ticket {number}")
    return number


@workflow()
def child() -> str:
    effect("child")
    return "from the child"


@workflow(durable=True)
def calls() -> list[object]:
    """Waits at its second prompt."""
    handles = {kind: echo.submit(f"argument {kind}", value=value) for kind, value in VALUES.items()}
    changed = [kind for kind, handle in handles.items() if handle.result() != VALUES[kind]]
    tickets = [ticket(), ticket(), ticket()]
    chained = echo("handle", handles["tuple"]).result() == VALUES["tuple"]
    if not prepared.get():
        effect("prepared")
        prepared.set(True)
    spawned = child.submit().result()
    first = Prompt("How many of {order}?", int)(order={"b": 1, "a": 2})
    second = Prompt("Ship {count} to {regions}?", str)(count=first, regions=VALUES["set"])
    return [changed, tickets, chained, spawned, first, second, ticket()]


@task()
def square(number: int) -> int:
    effect(f"square {number}")
    return number * number


@task()
def scale(number: int, factor: int) -> int:
    if number == 6:
        block("batch")
    effect(f"scale {number}")
    return number * factor


@workflow(durable=True)
def batches() -> list[object]:
    """Has finished a map that chose its own batch sizes, and two of the three batches of another."""
    return [sum(square.map(range(300))), scale.map(range(9), [10] * 9, chunksize=3)]


@task()
def read_pages() -> int:
    for page in range(progress.get()["next"], 5):
        if page == 3:
            block("pages")
        effect(f"page {page}")
        progress.set({"next": page + 1})
    return progress.get()["next"]


@task(restart=False)
def charge() -> str:
    effect("charge")
    block("charge")
    return "charged"


@workflow(durable=True)
def interrupted() -> list[object]:
    """Loses a task that has a checkpoint, and one that must not start again."""
    pages = read_pages.submit()
    try:
        charged = charge()
    except ExecutionAbandoned:
        charged = "abandoned"
    return [pages.result(), charged]


@task(memo=True)
def build(kind: str, value: object) -> str:
    effect(f"memo {kind}")
    return kind


@workflow()
def suspended() -> list[str]:
    """Is not durable, and has given up its process at a prompt."""
    built = [build(kind, VALUES[kind]) for kind in ("dict", "set", "dataclass")]
    with suspense(0):
        return [*built, Prompt("Release?", str)()]


@task()
def divide(name: str, total: int, parts: int) -> int:
    effect(f"divide {name} {parts}")
    return total // parts


@workflow(durable=True)
def broken(name: str) -> list[object]:
    """Fails until its step is repaired, and then waits at a prompt."""
    share = divide(name, echo(f"before {name}", 84), 0)
    return [share, Prompt("Accept?", str)()]
