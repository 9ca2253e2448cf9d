"""A retry preserves an event wait's timeout, regardless of how the timeout is implemented."""

import asyncio
import contextlib

import pytest

import coflux
from coflux import Retries, next_event, task, workflow

RETRIES = Retries(2, backoff=(600, 600))


@task
def refund():
    pass


@task
def ship():
    pass


@task
def notify():
    raise ValueError("no address")


@task
def pack():
    coflux.sleep("65m")


async def wait_for(handle):
    await asyncio.wait_for(handle, 3600)


async def timeout(handle):
    async with asyncio.timeout(3600):
        await handle


async def wait(handle):
    done, _ = await asyncio.wait([asyncio.ensure_future(handle)], timeout=3600)
    if not done:
        raise asyncio.TimeoutError


async def race(handle, sleep=coflux.asleep):
    tasks = [asyncio.ensure_future(handle), asyncio.ensure_future(sleep(3600))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    if tasks[0] not in done:
        raise asyncio.TimeoutError


async def race_asyncio_sleep(handle):
    await race(handle, asyncio.sleep)


async def poll(handle):
    if handle.poll(3600) is None:
        raise asyncio.TimeoutError


FORMS = {form.__name__: form for form in (wait_for, wait, race, race_asyncio_sleep, poll)}
if hasattr(asyncio, "timeout"):  # Python 3.11
    FORMS["timeout"] = timeout


@workflow(durable=True, retries=RETRIES)
async def order(form, before=None, compensate=True):
    if before == "failure":
        with contextlib.suppress(ValueError):
            await notify.submit()
    elif before == "call":
        packing = asyncio.ensure_future(pack.submit())  # noqa: F841
    try:
        await FORMS[form](next_event("paid"))
    except asyncio.TimeoutError:
        if compensate:
            refund()
        raise
    ship()


async def pack_order(form):
    listener = asyncio.ensure_future(next_event("cancelled"))
    try:
        await FORMS[form](pack.submit())
    except asyncio.TimeoutError:
        refund()
        raise
    finally:
        listener.cancel()
    ship()


packed_order = workflow(name="packed_order", durable=True, retries=RETRIES)(pack_order)
tolerant_order = workflow(name="tolerant_order", durable=True, strict=False, retries=RETRIES)(
    pack_order
)


def pay_late(mesh, *arguments):
    mesh.submit(*arguments)
    mesh.advance("61m")
    mesh.send_event("paid", 1)
    mesh.advance("4h")
    assert all("TimeoutError" in failure for failure in mesh.unread_failures())
    return mesh.calls(refund), mesh.calls(ship)


@pytest.mark.parametrize("before", [None, "failure", "call"])
@pytest.mark.parametrize("form", FORMS)
def test_refunded_order_is_not_shipped(coflux_mesh, form, before):
    assert pay_late(coflux_mesh, order, form, before) == (1, 0)
    coflux_mesh.run(order, form)  # the payment is still queued
    assert coflux_mesh.calls(ship) == 1


@pytest.mark.parametrize("form", ["wait_for", "wait", "poll"])
def test_timeout_without_later_calls_waits_again(coflux_mesh, form):
    assert pay_late(coflux_mesh, order, form, None, False) == (0, 1)


@pytest.mark.parametrize("form", ["wait_for", "wait"])
def test_handled_timeout_of_a_call_stays_a_timeout(coflux_mesh, form):
    assert pay_late(coflux_mesh, packed_order, form) == (1, 0)


@pytest.mark.parametrize("form", ["wait_for", "wait"])
def test_tolerant_run_retries_the_timeout_of_a_call_while_an_event_is_awaited(coflux_mesh, form):
    assert pay_late(coflux_mesh, tolerant_order, form) == (1, 1)
