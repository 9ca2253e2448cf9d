"""Calls the package coflux from outside a run, and prints the outcomes as JSON: program.py FORMAT."""

import concurrent.futures
import json
import sys

import coflux
import shop
from shop import outcome

client = coflux.Client()


def cancelled():
    run = client.submit("shop/unplaced")
    return run.done(), outcome(lambda: run.result(0)), run.cancel(), outcome(run.result), run.cancelled()


def finished():
    run = client.submit(shop.order, 2, who="Joe")
    return run.result(), run.status, run.exception(), client.run(run.id).result(), isinstance(run, concurrent.futures.Future)


def labelled():
    run = client.with_labels(customer=4711).with_priority(8).submit("shop/order", 1)
    return run.result(), type(run.logs()).__name__


def keyed():
    first, second = (client.with_key("python").submit("shop/order", count) for count in (5, 6))
    return first.id == second.id, second.result()


def paid():
    client.send_event("paid:11", {"amount": 3})
    return client.submit("billing/pay", 11).result()


def refreshed() -> list[bool]:
    first, cached = (client.submit("ledger/rate").result() for _ in range(2))
    fresh = client.with_refresh("quote").submit("ledger/rate").result()
    return [first == cached, first == fresh, client.submit("ledger/rate").result() == fresh]


def deleted_events() -> list[int]:
    for key in ("old:1", "old:1", "old:2", "old:3"):
        client.send_event(key, 1)
    return [client.delete_events("old:1"), client.delete_events("old:"), client.delete_events("old:", prefix=True)]


def refusal() -> list[object]:
    try:
        return [client.submit("shop/nothing")]
    except coflux.ClientError as error:
        return [error.code, error.status, isinstance(error, coflux.CofluxError), isinstance(error, LookupError), isinstance(error, coflux.OutcomeUnknown)]


def scheduled() -> list[object]:
    schedule = coflux.Schedule("0 6 29 2 *", name="leap", timezone="Europe/Berlin", arguments={"region": "uk"})
    client.set_schedule("payments/digest", schedule)
    client.pause_schedule("leap")
    info = client.get_schedule("leap")
    client.resume_schedule("leap")
    return [info.workflow, info.arguments, info.cron, info.timezone, info.declared, info.paused, client.get_schedule("leap").paused]


def many() -> list[object]:
    first, second = (client.submit_many("orders/double", [1, 2], keys=["one", "two"]) for _ in range(2))
    return [[run.result() for run in first], [run.id for run in first] == [run.id for run in second]]


def incomplete() -> object:
    try:
        return len(client.submit_many("orders/double", [1, 2], [3, 4]))
    except coflux.IncompleteSubmission as error:
        return [type(error).__name__, len(error.runs), len(error.errors)]


def followed() -> list[object]:
    run = client.submit("orders/track")
    events = list(run.follow("orders/words"))
    resumed = run.follow("words", events[1].offset)
    return [[event.kind for event in events], [event.value for event in resumed if event.kind == "item"]]


CALLS = {
    "2": {
        "local call": lambda: shop.price(2),
        "local handle": lambda: shop.price.submit(3).result(),
        "finished": finished,
        "failed": lambda: client.submit("shop/fail").result(),
        "cancelled": cancelled,
        "key": keyed,
        "unknown workflow": lambda: client.submit("shop/nothing"),
        "unknown argument": lambda: client.submit("shop/order", 1, color="red"),
        "unknown run": lambda: client.run("R222222").result(),
    },
    "3": {
        "labels": labelled,
        "costs": lambda: [type(cost).__name__ for cost in client.costs(workflow="shop/order")],
    },
    "4": {
        "state": lambda: (client.set_state("region", {"name": "north"}), client.get_state("region"), client.delete_state("region")),
        "missing state": lambda: client.get_state("region"),
        "event": paid,
    },
    "5": {
        "refresh": refreshed,
        "delete events": deleted_events,
        "client error": refusal,
        "timeout": lambda: coflux.Client(timeout=60).submit("ledger/count", 3).result(),
        "no retry key": lambda: client.with_retry_key(None),
    },
    "6": {
        "set schedule": scheduled,
        "delete schedule": lambda: client.delete_schedule("leap"),
        "missing schedule": lambda: client.delete_schedule("leap"),
        "missing ok": lambda: client.delete_schedule("leap", missing_ok=True),
        "list schedules": lambda: sorted(s.name for s in client.list_schedules() if s.workflow == "payments/digest"),
    },
    "7": {
        "submit many": many,
        "incomplete submission": incomplete,
        "follow": followed,
        "unmask": lambda: client.submit("orders/double", 4).result(unmask=True),
    },
}
print(json.dumps({name: outcome(call) for name, call in CALLS[sys.argv[1]].items()}))
