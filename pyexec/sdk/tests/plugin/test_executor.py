"""An Executor inside a workflow, under coflux_mesh."""

import asyncio
import concurrent.futures
import operator

import pytest

import coflux
from coflux import task, workflow


@task
def slow(duration):
    coflux.sleep(duration)
    return duration


def pipeline():
    with coflux.Executor(2) as pool:
        futures = [pool.submit(slow, hours) for hours in ("5h", "1h", "2h")]
        cancelled = pool.submit(abs, 1)
        dependent = pool.submit(abs, cancelled)
        assert cancelled.cancel() and not futures[0].cancel() and not futures[0].done()
        done, _ = concurrent.futures.wait(futures, return_when=concurrent.futures.FIRST_COMPLETED)
        assert done == {futures[1]}
        order = [future.result() for future in concurrent.futures.as_completed(futures)]
        total = pool.submit(operator.add, futures[0], pool.submit("".join, order))
    assert dependent.cancelled()
    return total.result()


@pytest.mark.parametrize("options", [{}, {"durable": True}, {"cleanup": "1m"}])
def test_order_of_completion(coflux_mesh, options):
    @workflow(**options)
    def flow():
        return pipeline()

    run = coflux_mesh.check_replay if options.get("durable") else coflux_mesh.run
    assert run(flow) == "5h1h2h5h"


def test_asyncio(coflux_mesh):
    @workflow
    async def flow():
        with coflux.Executor() as pool:
            return await asyncio.get_running_loop().run_in_executor(pool, abs, -1)

    assert coflux_mesh.run(flow) == 1


def test_what_cannot_be_replayed_is_refused(coflux_mesh):
    @workflow(durable=True)
    def flow():
        with coflux.Executor() as pool:
            future = pool.submit(abs, -1)
            with pytest.raises(RuntimeError, match="cannot have callbacks"):
                future.add_done_callback(print)
            with pytest.raises(RuntimeError, match="cannot have a timeout"):
                future.result(1)
            with pytest.raises(RuntimeError, match="cannot have a timeout"):
                concurrent.futures.wait([future], 1)
        return future.result(0)

    assert coflux_mesh.run(flow) == 1


def test_outside_of_a_workflow(coflux_mesh):
    pool = coflux.Executor()

    @workflow
    def flow():
        return pool.submit(abs, -1).result()

    assert coflux_mesh.run(flow) == 1
    with pytest.raises(RuntimeError, match="only from a running task or workflow"):
        pool.submit(abs, -1)
