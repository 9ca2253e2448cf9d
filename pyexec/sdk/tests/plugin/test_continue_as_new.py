"""continue_as_new() on a mesh and in plain Python."""

import asyncio
import contextlib
import sys

import pytest

import coflux
from coflux import task, workflow

rounds = coflux.State("rounds", default=0)


@task
def echo(value):
    return value


@workflow(durable=True, strict=True)
def total(left, *, so_far=0):
    if not left:
        return so_far
    try:
        coflux.continue_as_new(left - 1, so_far=so_far + echo(left))
    except Exception:
        return "caught"


@workflow(durable=True, strict=True)
def caller():
    return echo(total(3))


@workflow()
async def async_total(left, so_far=0):
    async def proceed():
        coflux.continue_as_new(left - 1, so_far + left)

    if left and sys.version_info >= (3, 11):
        async with asyncio.TaskGroup() as group:
            group.create_task(proceed())
    elif left:
        await asyncio.create_task(proceed())
    return so_far


@workflow(durable=True)
def count_rounds(left):
    rounds.set(rounds.get() + 1)
    return coflux.continue_as_new(left - 1) if left else rounds.get()


@task
def continuing_task():
    coflux.continue_as_new()


@workflow()
def calls_task():
    continuing_task()


@pytest.mark.parametrize("method", ["run", "check_replay", "plain"])
def test_caller_gets_the_final_result(request, method):
    mesh = None if method == "plain" else request.getfixturevalue("coflux_mesh")
    run = getattr(mesh, method, lambda target, *args: target(*args))
    assert run(total, 4) == 10
    assert run(caller) == 6
    assert run(count_rounds, 2) == 3
    if method != "check_replay":
        assert run(async_total, 3) == 6
        with pytest.raises(RuntimeError, match="only be called in a workflow"):
            run(calls_task)


def test_awaited_in_plain_python():
    async def main():
        return await async_total(3)

    assert asyncio.run(main()) == 6


@workflow(durable=True, strict=True)
def inbox(seen):
    if len(seen) == 4:
        return seen
    winner, _ = coflux.select([coflux.next_event("a"), coflux.next_event("b")])
    coflux.continue_as_new([*seen, winner.result()])


@workflow(durable=True)
def fill_inbox():
    for key, value in ("a", 1), ("b", 2), ("a", 3), ("b", 4):
        coflux.send_event(key, value)
    return inbox([])


def test_no_event_is_lost(coflux_mesh):
    seen = coflux_mesh.run(fill_inbox)
    assert [n for n in seen if n % 2] == [1, 3] and [n for n in seen if not n % 2] == [2, 4]


@workflow(durable=True)
def hands_over(pending=None):
    return pending.result() if pending else coflux.continue_as_new(echo.with_delay(60).submit(5))


def test_unfinished_calls_keep_running(coflux_mesh):
    assert coflux_mesh.run(hands_over) == 5


@workflow()
def misuse(how):
    if how == "swallowed":
        with contextlib.suppress(BaseException):
            coflux.continue_as_new("again")
    elif how == "arguments":
        coflux.continue_as_new(1, 2)
    elif how == "stream":
        coflux.stream(n for n in range(5))
        coflux.continue_as_new("again")


@pytest.mark.parametrize(
    "how, message",
    [("swallowed", "and then returned"), ("arguments", "takes 1 argument"), ("stream", "stream")],
)
def test_misuse(coflux_mesh, how, message):
    with pytest.raises((RuntimeError, TypeError), match=message):
        coflux_mesh.run(misuse, how)
