"""Workflows of the contract scenario that every baseline commit can run."""

import dataclasses
import datetime
import time
import uuid
from pathlib import Path

import coflux
from coflux import Prompt, task, workflow

HERE = Path(__file__).parent


@task()
def price(count: int, each: int = 4) -> int:
    return count * each


@workflow()
def order(count: int, who: str = "nobody"):
    """Orders something."""
    coflux.log_info("{count} ordered", count=count)
    return {"total": price(count), "who": who}


@workflow()
def fail():
    raise KeyError("planted")


@workflow()
def report():
    Path("report.txt").write_text("four pages")
    return coflux.asset("report.txt")


@workflow()
def ask():
    return Prompt("Ship order {order}?", str, title="Shipping")(order=7)


@workflow(requires={"printer": "yes"})
def unplaced():
    pass


@workflow()
def gated(name: str):
    """Cannot end before the test creates its gate file."""
    (HERE / f"started-{name}").touch()
    while not (HERE / f"gate-{name}").exists():
        time.sleep(0.01)
    return "passed the gate"


@dataclasses.dataclass
class Parcel:
    number: int
    day: datetime.date


class SoldOut(Exception):
    pass


@task()
def same(value):
    return value


@task()
def unique(key=None, ignored=None):
    return uuid.uuid4().hex


@task()
def flaky(name: str):
    if not (HERE / name).exists():
        (HERE / name).touch()
        raise SoldOut("first attempt")
    return "second attempt"


@task()
def forever():
    time.sleep(3600)


def outcome(call):
    try:
        return repr(call())
    except Exception as error:
        return f"raises {type(error).__name__}"


def cancelled():
    handle = forever.submit()
    handle.cancel()
    return handle.result()


def selected():
    slow, quick = forever.submit(), same.submit("quick")
    pending = slow.poll(default="pending")
    winner, rest = coflux.select([slow, quick], cancel_remaining=True)
    return pending, winner.result(), len(rest), outcome(slow.result)


@workflow()
def calls():
    """Reports what everyday calls return or raise inside a run."""
    by_key = unique.with_cache(coflux.Cache(params=["key"]))
    return {
        "keywords": outcome(lambda: price(each=2, count=3)),
        "missing argument": outcome(price),
        "values": outcome(lambda: same([(1, 2), {3}, b"x", {4: None}, 2**70, Parcel(7, datetime.date(2026, 12, 24))])),
        "handle as argument": outcome(lambda: same(price.submit(1)).result()),
        "no retries by default": outcome(lambda: flaky("once")),
        "retries": outcome(lambda: flaky.with_retries(1)("twice")),
        "no cache by default": unique() == unique(),
        "cache": [by_key("a", 1) == by_key("a", 2), by_key("a") == by_key("b")],
        "memo": unique.with_memo(True)("m") == unique.with_memo(True)("m"),
        "timeout": outcome(forever.with_timeout(0.05)),
        "cancel": outcome(cancelled),
        "select": outcome(selected),
    }
