"""Workflows that stream tokens, and the clients that following_test.go runs by name."""

import asyncio
import os
import sys
import time
import unittest
from pathlib import Path

import coflux
from coflux import Checkpoint, Retries, Streams, task, workflow

check = unittest.TestCase()


@task(share_process=200, streams=Streams(buffer=None))
async def answer(marker):
    is_first = not os.path.exists(marker)
    Path(marker).touch()
    yield "a" if is_first else "A"
    yield "b" if is_first else "B"
    if is_first:
        await asyncio.Event().wait()


@workflow(strict=True, retries=Retries(1, backoff=(0, 0)))
def chat(marker):
    return "".join(answer(marker))


@task
def charge(ledger):
    with open(ledger, "a") as file:
        file.write("x")


@workflow(strict=True)
def fragile(ledger):
    now = coflux.now()
    charge(ledger)
    yield now.isoformat()
    yield "done"


def before_crash(client):
    run = client.submit("chats/chat", os.path.abspath("marker"))
    lost = client.submit("chats/fragile", os.path.abspath("ledger"))
    next(iter(lost.result()))
    events = iter(run.follow("answer"))
    first, _ = next(events), next(events)
    print(run.id, first.offset, lost.id)


def summary(events):
    return [event.value if event.kind == "item" else event.kind for event in events]


def after_crash(client, run_id, offset, lost_id):
    run = client.run(run_id)
    events = list(run.follow("chats/answer", offset))
    check.assertEqual(summary(events), ["b", "abort", "A", "B", "end"])
    check.assertIsInstance(events[1].error, coflux.ExecutionAbandoned)
    for n, event in enumerate(events):
        check.assertEqual(summary(run.follow("answer", event.offset)), summary(events[n + 1 :]))
    check.assertEqual(run.result(), "AB")
    check.assertRaises(LookupError, list, run.follow("anwser"))
    check.assertRaises(ValueError, run.follow, "answer", "7")
    check.assertRaises(ValueError, list, run.follow("answer", "1-0-1"))
    with check.assertRaisesRegex(coflux.ExecutionError, "remaining work of fragile"):
        list(client.run(lost_id).follow("fragile"))


def after_rerun(client, lost_id):
    now, *rest = summary(client.run(lost_id).follow("fragile"))
    check.assertEqual(rest, ["abort", now, "done", "end"])
    check.assertEqual(Path("ledger").read_text(), "x")


@workflow(durable=True, streams=Streams(buffer=None))
def raises():
    yield 1
    raise KeyError("no")


@workflow(durable=True)
def handles():
    try:
        return list(raises())
    except KeyError:
        return "handled"


def raising(client, run_id=""):
    run = client.run(run_id) if run_id else client.submit("chats/raises")
    while run.status != "failed":
        time.sleep(0.05)
    items = iter(client.run(run.id).result())
    check.assertEqual(next(items), 1)
    check.assertRaises(KeyError, next, items)
    events = iter(run.follow("raises"))
    check.assertEqual(summary([next(events), next(events)]), [1, "abort"])
    check.assertRaises(KeyError, next, events)
    if not run_id:
        check.assertEqual(client.submit("chats/handles").result(), "handled")
    print(run.id)


@task
def words(text):
    yield from text.split()


@workflow(durable=True)
def echo(text):
    return [*words(text), *words("x" * 200_000)][:-1]


def follow_from_each_offset(client, run_id=""):
    run = client.run(run_id) if run_id else client.submit("chats/echo", "a b")
    events = list(run.follow("words"))
    check.assertEqual(summary(events), ["a", "b", "end", "x" * 200_000, "end"])
    for n, event in enumerate(events):
        check.assertEqual(summary(run.follow("words", event.offset)), summary(events[n + 1 :]))
    with check.assertRaisesRegex(ValueError, "offset is not from"):
        list(run.follow("words", events[0].offset + "999"))
    print(run.id)


arrived = []


@workflow(share_process=200)
async def together(n, count):
    arrived.append(n)
    yield n
    while len(arrived) < count:
        await asyncio.sleep(0.2)
    print("call", n)
    yield -n


@task(share_process=200)
async def tokens(action, marker=""):
    try:
        resumed = Checkpoint("resumed", default=False)
        yield resumed.get()
        if action == "raise":
            raise KeyError("no")
        if action == "crash":
            os._exit(1)
        if action == "hang":
            await asyncio.Event().wait()
        if action == "suspend" and not resumed.get():
            resumed.set(True)
            coflux.suspend(0.01)
    finally:
        if marker:
            Path(marker).touch()


@workflow
def read(action, marker=""):
    return list(tokens(action, marker))


@workflow
def read_one(marker):
    return next(iter(tokens("hang", marker)))


@workflow
def read_idle():
    return list(tokens.with_streams(Streams(timeout=0.5))("hang"))


@task(cache=True, share_process=200)
async def cached():
    yield 1


@workflow
def read_twice():
    return list(cached()) + list(cached())


def sharing(client):
    async def follow(run):
        return summary([event async for event in run.follow("together")])

    async def follow_all():
        return await asyncio.gather(*map(follow, runs))

    runs = [client.submit("chats/together", n, 200) for n in range(200)]
    check.assertEqual(asyncio.run(follow_all()), [[n, -n, "end"] for n in range(200)])
    check.assertEqual(client.submit("chats/read", "suspend").result(), [False, True])
    check.assertRaises(KeyError, client.submit("chats/read", "raise").result)
    check.assertRaises(coflux.ExecutionCrashed, client.submit("chats/read", "crash").result)
    check.assertRaises(coflux.ExecutionTimeout, client.submit("chats/read_idle").result)
    check.assertEqual(summary(client.submit("chats/read_twice").follow("cached")), [1, "end"] * 2)

    client.submit("chats/read_one", os.path.abspath("unread"))
    run = client.submit("chats/read", "hang", os.path.abspath("cancelled"))
    events = iter(run.follow("tokens"))
    next(events)
    run.cancel()
    check.assertEqual(next(events).kind, "abort")
    check.assertRaises(coflux.ExecutionCancelled, next, events)
    while not (os.path.exists("unread") and os.path.exists("cancelled") and runs[7].logs()):
        time.sleep(0.05)
    check.assertEqual(runs[7].logs(), ["call 7"])


if __name__ == "__main__":
    globals()[sys.argv[1]](coflux.Client(), *sys.argv[2:])
