"""A replay's questions and events are compared with those of earlier attempts."""

import itertools

import pytest

import coflux
from coflux import Prompt, next_event, send_event, sleep, task, workflow
from coflux._testing._session import Session

approve = Prompt("Pay {number}?", bool)


@task
def pay():
    pass


FORMS = {
    "send": (lambda n: send_event(f"paid:{n}"), 'send_event("paid:0")', 'send_event("paid:1")'),
    "idempotency": (lambda n: send_event("k", idempotency_key=str(n)), "not shown", "send_event"),
    "wait": (lambda n: next_event(f"k{n}").poll(), 'wait_for_event("k0")', 'wait_for_event("k1")'),
    "ask": (lambda n: approve.submit(number=n), '?")(0)', '?")(1)'),
    "call": (lambda n: send_event("k") if n else pay(), "before: pay()", 'send_event("k")'),
    "by a call": (lambda n: pay() if n else send_event("k"), "before: send_event", "now:    pay()"),
}
attempts = itertools.count()


def body(form, varies):
    FORMS[form][0](next(attempts) if varies else 0)
    sleep("1h")
    send_event("new")


@workflow(durable=True)
def strict(form, varies):
    body(form, varies)


@workflow(durable=True)
async def strict_async(form, varies):
    FORMS[form][0](next(attempts) if varies else 0)
    await coflux.asleep("1h")
    send_event("new")


@workflow(durable=True, strict=False)
def tolerant(form):
    body(form, True)


@pytest.fixture(autouse=True)
def count_from_zero(monkeypatch):
    monkeypatch.setitem(globals(), "attempts", itertools.count())


@pytest.mark.parametrize("flow", [strict, strict_async])
@pytest.mark.parametrize("form", FORMS)
def test_strict_run_stops(coflux_mesh, monkeypatch, flow, form):
    coflux_mesh.run(flow, form, False)
    monkeypatch.setattr(Session, "_check_replay", lambda *_: None)  # it would precede the node's
    with pytest.raises(coflux.NondeterminismError) as caught:
        coflux_mesh.run(flow, form, True)
    assert all(text in str(caught.value) for text in FORMS[form][1:])


@pytest.mark.parametrize("form", FORMS)
def test_other_run_continues(coflux_mesh, form):
    coflux_mesh.run(tolerant, form)
