"""share_process and RetryAfter under the fixture."""

import asyncio

import pytest

import coflux
from coflux import Retries, RetryAfter, task, workflow


@task()
def double(n):
    return 2 * n


@workflow(share_process=10)
async def concurrent(blocks):
    return double(1) if blocks else await asyncio.gather(double.submit(1), double.submit(2))


def test_the_fixture_refuses_what_a_shared_process_would(coflux_mesh):
    assert coflux_mesh.run(concurrent, False) == [2, 4]
    with pytest.raises(RuntimeError, match="would block the event loop"):
        coflux_mesh.run(concurrent, True)


@task(share_process=10)
async def count(opens_another):
    yield 1
    yield coflux.stream(n for n in [2]) if opens_another else 2


@workflow
def collect(opens_another):
    return list(count(opens_another))


def test_a_generator_writes_only_its_own_stream(coflux_mesh):
    assert coflux_mesh.run(collect, False) == [1, 2]
    with pytest.raises(RuntimeError, match="cannot use streams"):
        coflux_mesh.run(collect, True)


@workflow(share_process=10)
async def return_file():
    with open("out.txt", "w") as out:
        out.write("x")
    return coflux.File("out.txt")


def test_the_working_directory_is_refused(coflux_mesh):
    with pytest.raises(Exception, match="out.txt is in the working directory"):
        coflux_mesh.run(return_file)


@task(retries=Retries(2, backoff=(1, 1), when=KeyError))
def throttled(refusals):
    if coflux.current().attempt <= refusals:
        raise RetryAfter("1h")
    return coflux.now()


@workflow
def wait_for_server(refusals):
    started = coflux.now()
    return (throttled(refusals) - started).total_seconds() // 3600


def test_only_delays_after_the_first_100_use_a_retry(coflux_mesh):
    assert coflux_mesh.run(wait_for_server, 102) == 102
    with pytest.raises(RetryAfter, match="retry after 3600 s"):
        coflux_mesh.run(wait_for_server, 103)


refused = set()


@task(retries=1)
def refuse_once(item):
    if item == 1 and item not in refused:
        refused.add(item)
        raise RetryAfter("1h")
    return coflux.now()


@workflow
def batched():
    first, second = refuse_once.map(range(2), chunksize=2)
    return (second - first).total_seconds() // 3600


def test_an_item_of_a_batch_waits(coflux_mesh):
    assert coflux_mesh.run(batched) == 1
