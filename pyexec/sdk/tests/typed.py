"""Checks the types of the public API. This file is not run; mypy and pyright check it."""

import asyncio
import concurrent.futures
from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from typing import Any, TypeVar

from typing_extensions import assert_type

import coflux as cf
from coflux.pytest_plugin import Mesh

T = TypeVar("T")
MYPY = False  # mypy treats this name as true


@cf.task(retries=cf.Retries(3, when=ValueError), cache=60, memo="a, b", restart=False)
def add(a: int, b: int = 2) -> int:
    return a + b


@cf.workflow(
    requires={"gpu": True, "zone": ["a", "b"]}, durable=True, priority=8, rate={"api": "10/m"}
)
async def async_flow(text: str) -> list[str]:
    return [text]


@cf.task
def bare(a: int, *rest: str, key: bool = False) -> float:
    return 1.0


@cf.workflow
async def bare_flow() -> int:
    return 1


@cf.task
def untyped(a: int) -> Any:
    return a


@cf.task(streams=cf.Streams(buffer=None, timeout=60))
def count(n: int) -> Iterator[int]:
    yield from range(n)


@cf.task
def length(items: list[T]) -> int:
    return len(items)


@cf.stub("other.module", type="workflow")
def remote(x: float) -> bool: ...  # type: ignore[empty-body]


page = cf.Checkpoint("page", default=1)
seen: cf.Checkpoint[set[str]] = cf.Checkpoint("seen", default=set())
last_id = cf.State("last_id", default=0)
owner = cf.State[str | None]("owner")


class Answer:
    @classmethod
    def model_json_schema(cls) -> dict[str, Any]:
        return {}

    @classmethod
    def model_validate(cls, obj: Any) -> "Answer":
        return cls()


def check(model: type[cf.ModelSchema]) -> None:
    assert_type(add(1, b=2), int)
    assert_type(add.submit(1), cf.Execution[int])
    assert_type(add.with_retries(1).with_memo(False).submit(1).result(), int)
    assert_type(add.submit(1).poll(), int | None)
    assert_type(add.submit(1).poll(5, default="x"), int | str)
    assert_type(async_flow.submit("x").result(), list[str])
    values: list[str] = async_flow("x")  # outside of async code
    print(
        async_flow("x")[0],
        len(async_flow("x")),
        bare_flow() + 1,
        [*async_flow("x")],
        async_flow("x").pop(),
        values,
    )
    print(untyped(1).anything)
    assert_type(add.map([1, 2], range(2)), list[int])
    assert_type(add.imap(n for n in range(3)), Iterator[int])
    assert_type(add.map([1], return_exceptions=True), list[int | Exception])
    assert_type(add.imap([1], [2], return_exceptions=True), Iterator[int | Exception])
    assert_type(add.with_retries(1).map([True], chunksize=2), list[int])
    assert_type(length.map([[1], [2]]), list[int])
    assert_type(bare.map([1], ["a"], ["b"]), list[float])
    assert_type(async_flow.map(["x"]), list[list[str]])
    assert_type(bare.submit(1, "a", key=True).result(), float)
    assert_type(bare_flow.submit(), cf.Execution[int])
    assert_type(remote.submit(1.0).result(), bool)
    assert_type(cf.select([add.submit(1)]), tuple[cf.Execution[int], list[cf.Execution[int]]])
    prompt = cf.Prompt("Approve {name}?", Answer).with_key("k")
    assert_type(prompt(name="Joe"), Answer)
    assert_type(prompt.submit(name="Joe"), cf.Input[Answer])
    assert_type([item for item in cf.progress(["a"])], list[str])
    cf.label(customer=4711, region=None)
    assert_type(cf.asset({"a.txt": "b.txt"})["a.txt"].size, int)
    assert_type(cf.Client("node1").submit("shop.flows/ship", 7, name="Joe"), cf.Run[Any])
    assert_type(cf.Client().submit(remote.with_retries(1), 1.5).result(), bool)
    assert_type(cf.stream(n for n in range(3)).partition(2, 0), cf.Stream[int])
    assert_type([text for text in cf.stream(n for n in "ab")], list[str])
    assert_type([n for n in count.with_streams(cf.Streams(buffer=5))(3)], list[int])
    assert_type(page.update(lambda n: n + 1), int)
    assert_type(seen.get(), set[str])
    page.set("x")  # type: ignore[arg-type]
    assert_type(last_id.get(), int)
    assert_type(owner.peek(), str | None)
    last_id.set("x")  # type: ignore[arg-type]
    cf.Client().submit(remote, "x")  # type: ignore[call-overload]
    add("x")  # type: ignore[arg-type]
    untyped("x")  # type: ignore[arg-type]
    bare(1, kex=True)  # type: ignore[call-arg]
    cf.task(retry=1)  # type: ignore[call-overload]
    add.submit()  # type: ignore[call-arg]
    add.map(["wrong"])  # type: ignore[list-item]
    add.imap([1], ["wrong"])  # type: ignore[list-item]
    cf.workflow(schedule="0 2 * * *", overlap="skipp")  # type: ignore[call-overload]
    cf.workflow(schedule="0 2 * * *", free_day=str(input()))
    cf.no_such_name  # type: ignore[attr-defined]
    add.delay  # type: ignore[attr-defined]


async def check_async() -> None:
    length: int = await bare_flow()
    assert_type(length, int)
    if not MYPY:  # see AsyncCall in _decorators.py
        assert_type(await bare_flow(), int)
        assert_type(await async_flow.with_retries(2)("x"), list[str])
    (await asyncio.wait_for(async_flow("x"), 1)).append("y")
    (await asyncio.create_task(bare_flow())).bit_length()
    assert_type(await async_flow.submit("x"), list[str])
    assert_type(await cf.next_event("key", int, timeout="1h"), int)
    assert_type(cf.wait_for_event("key", list[str]), list[str])
    assert_type(cf.next_event("key", int).poll(), int | None)
    await asyncio.gather(async_flow("x"), async_flow.with_retries(2)("y"))
    await async_flow(1)  # type: ignore[arg-type]


def check_fixture(mesh: Mesh) -> None:
    assert_type(mesh.run(async_flow, "x", at="2026-01-31"), list[str])
    assert_type(mesh.submit(add, 1).result(), int)
    assert_type(mesh.check_replay(bare_flow), int)


def check_connect() -> None:
    with cf.connect(deployment="models", requires={"gpu": True}) as connection:
        assert_type(connection, cf.Connection)
        assert_type(connection.run_id, str | None)
    with cf.Executor(4, needs={"cpu": 2}, retries=2, timeout="1m") as pool:
        assert_type(pool, cf.Executor)
        assert_type(pool.submit(len, "text"), concurrent.futures.Future[int])
        assert_type(pool.map(len, ["text"], chunksize=10), Iterator[int])
        pool.submit(len, 1)  # type: ignore[arg-type]
    cf.register_joblib()
    cf.connect(deploy="models")  # type: ignore[call-arg]


check(Answer)
asyncio.run(bare_flow())


def column_types(file: cf.File) -> None:
    file.rows("amount", "due", "name", types={"amount": Decimal, "due": date, "name": str.strip})
    file.rows("amount", totals="skip")
