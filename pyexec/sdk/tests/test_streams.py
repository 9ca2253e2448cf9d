"""Streams: their wire messages, and the items that a loop receives."""

import asyncio
import csv
import itertools
import json
import sqlite3
import threading
import unittest

import coflux as cf
from coflux import _streams
from coflux._local import _invoke
from coflux._values import _codec
from fake_engine import EngineTest


def inline(value):
    return {"type": "inline", "format": "json", "value": value, "references": []}


class StreamTest(EngineTest):
    def setUp(self):
        super().setUp()
        self.handlers["stream_register"] = lambda params: {
            "id": f"R:1_{params['position']}",
            "index": params["position"],
            "head": -1,
        }
        _streams._writers.clear()

    def push(self, method, **params):
        self.out.write(json.dumps({"method": method, "params": params}).encode() + b"\n")

    def writer_messages(self):
        """Waits for all writers, and returns their append and close messages."""
        for writer in _streams._writers:
            writer.thread.join()
        return [
            (name, params)
            for name, params in self.received_so_far()
            if name in ("stream_append", "stream_close")
        ]

    def received_so_far(self):
        self.sent("")
        return self.received

    def test_writer_produces_on_demand(self):
        produced = []

        def numbers():
            for n in range(3):
                produced.append(n)
                yield n

        stream = cf.stream(numbers())
        self.assertEqual(stream.id, "R:1_0")
        self.sent("")
        self.assertEqual(produced, [])
        self.push("stream_demand", index=0, n=2)
        self.push("stream_demand", index=0, n=2)
        self.assertEqual(
            self.writer_messages(),
            [
                *(
                    ("stream_append", {"index": 0, "sequence": n, "value": inline(n)})
                    for n in range(3)
                ),
                ("stream_close", {"index": 0}),
            ],
        )
        self.assertEqual((produced, self.context.streams.open_count), ([0, 1, 2], 0))

    def test_unpicklable_iterators_become_streams(self):
        stream = _invoke.run(lambda: csv.DictReader(["a,b", "1,2", "3,4"]), (), {})
        self.push("stream_demand", index=0, n=9)
        self.assertEqual(
            [
                params["value"]["value"]["items"]
                for name, params in self.writer_messages()
                if name == "stream_append"
            ],
            [["a", "1", "b", "2"], ["a", "3", "b", "4"]],
        )
        self.assertIsInstance(stream, cf.Stream)
        for other in (
            zip([1], [2]),
            itertools.chain([1]),
            sqlite3.connect(":memory:").execute("SELECT 1"),
            open(__file__),
        ):
            self.assertIs(_invoke.run(lambda other=other: other, (), {}), other)
        other.close()

    def test_options(self):
        for options in ({"buffer": 3, "timeout": 2}, {"buffer": None}):
            cf.stream((n for n in ()), **options)
        self.push("stream_demand", index=0, n=1)
        self.writer_messages()
        self.assertEqual(
            self.sent("stream_register"),
            [{"position": 0, "buffer": 3, "timeout_ms": 2000}, {"position": 1}],
        )
        for invalid in ({"buffer": -1}, {"buffer": True}, {"timeout": 0}):
            with self.assertRaises(ValueError):
                cf.stream((n for n in ()), **invalid)
        with self.assertRaisesRegex(TypeError, "takes a generator, not list"):
            cf.stream([1])

    def test_task_options_are_the_defaults(self):
        """The task's stream options apply unless stream() overrides them."""
        self.context.streams.settings = cf.Streams(buffer=7, timeout=5).wire()
        for options in ({}, {"buffer": 0}, {"buffer": None}, {"timeout": None}, {"timeout": 1}):
            cf.stream((n for n in ()), **options)
        for index in (0, 1, 3, 4):
            self.push("stream_demand", index=index, n=1)
        self.writer_messages()
        self.assertEqual(
            [(p.get("buffer"), p.get("timeout_ms")) for p in self.sent("stream_register")],
            [(7, 5000), (0, 5000), (None, 5000), (7, None), (7, 1000)],
        )

    def test_concurrently_opened_streams(self):
        """Each stream needs its own position, or the second request would look like a retry."""
        request = self.context.link.request
        barrier = threading.Barrier(2)

        def synchronized_request(method, params):
            if method == "stream_register":
                barrier.wait(10)
            return request(method, params)

        self.context.link.request = synchronized_request
        threads = [
            threading.Thread(target=lambda: cf.stream((n for n in range(2)), buffer=None))
            for _ in range(2)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(
            sorted(params["index"] for _, params in self.writer_messages()), [0, 0, 0, 1, 1, 1]
        )

    def test_failing_writer(self):
        def fails():
            yield 1
            raise ValueError("boom")

        cf.stream(fails(), buffer=None)
        [(_, item), (_, end)] = self.writer_messages()
        self.assertEqual(
            (item["value"], end["error"]["type"], end["error"]["message"]),
            (inline(1), "builtins.ValueError", "boom"),
        )

    def test_force_closed_writer(self):
        ended = []

        def infinite_generator():
            try:
                while True:
                    yield 1
            finally:
                ended.append(True)

        cf.stream(infinite_generator())
        self.push("stream_demand", index=0, n=1)
        self.push("stream_force_close", index=0, reason="timeout")
        self.assertEqual([name for name, _ in self.writer_messages()], ["stream_append"])
        self.assertEqual(ended, [True])

    def test_close_reaches_an_unbounded_writer(self):
        started, ended = threading.Event(), []

        def infinite_generator():
            try:
                while True:
                    started.set()
                    yield 1
            finally:
                ended.append(True)

        cf.stream(infinite_generator(), buffer=None)
        started.wait(10)
        self.push("stream_force_close", index=0, reason="timeout")
        self.writer_messages()
        self.assertEqual(ended, [True])

    def test_async_generator(self):
        async def numbers():
            for n in range(2):
                await asyncio.sleep(0)
                yield n

        cf.stream(numbers(), buffer=None)
        self.assertEqual(
            [name for name, _ in self.writer_messages()],
            ["stream_append", "stream_append", "stream_close"],
        )

    def read(self, stream, items, reason="complete", error=None, number=0):
        reader = iter(stream)
        self.push("stream_items", subscription_id=number, items=[[n, inline(n)] for n in items])
        self.push("stream_closed", subscription_id=number, reason=reason, error=error)
        return reader

    def test_reader(self):
        stream = _codec.deserialize(inline({"type": "stream", "id": "R:2_0"}))
        self.assertEqual(list(self.read(stream, range(20))), list(range(20)))
        part = stream.partition(2, 1).slice(1, 5)
        with self.read(part, [3], number=1) as items:
            self.assertEqual(next(items), 3)
        subscribe = {"from_sequence": 0, "prefetch": 16, "stream_id": "R:2_0"}
        self.assertEqual(
            self.sent("stream_subscribe"),
            [
                {
                    **subscribe,
                    "subscription_id": 0,
                    "stride": {"start": 0, "stop": None, "step": 1},
                },
                {**subscribe, "subscription_id": 1, "stride": {"start": 3, "stop": 11, "step": 2}},
            ],
        )
        self.assertEqual(
            [(ack["count"], ack["sequence"]) for ack in self.sent("stream_ack")],
            [(8, 7), (16, 15), (20, 19)],
        )
        self.assertEqual(
            self.sent("stream_unsubscribe"), [{"subscription_id": 0}, {"subscription_id": 1}]
        )
        self.assertEqual(
            self.context.values.serialize(part)["value"],
            {"type": "stream", "id": "R:2_0", "stride": {"start": 3, "stop": 11, "step": 2}},
        )
        self.assertEqual(
            self.context.values.serialize(stream)["value"], {"type": "stream", "id": "R:2_0"}
        )

    def test_many_readers_in_an_event_loop(self):
        """Readers that are waiting for items do not starve the others of threads."""
        last = 40

        async def first(number):
            async for item in cf.Stream(f"R:2_{number}"):
                return item

        async def read():
            tasks = [asyncio.ensure_future(first(number)) for number in range(last + 1)]
            await asyncio.sleep(0)  # let all the tasks start
            self.push("stream_items", subscription_id=last, items=[[0, inline("x")]])
            done, _ = await asyncio.wait(tasks, timeout=10, return_when=asyncio.FIRST_COMPLETED)
            for number in range(last):
                self.push("stream_closed", subscription_id=number, reason="complete", error=None)
            await asyncio.gather(*tasks)
            return [task.result() for task in done]

        self.assertEqual(asyncio.run(read()), ["x"])

    def test_loop_inside_suspense(self):
        total, other = cf.Checkpoint("total", default=0), cf.Checkpoint("other")
        self.handlers["select"] = lambda params: {"winner": 0, "status": "ok"}
        cursor = "_cursor/R:2_0/0,None,1"

        def checkpoint_writes():
            return [
                {name: value["value"] for name, value in update.get("set", {}).items()}
                for update in self.sent("checkpoint_update")
            ]

        with cf.suspense(2):
            for value in self.read(cf.Stream("R:2_0"), [0, 1, 2]):
                total.update(lambda t, v=value: t + v + 1)
                if value == 1:
                    other.set("a")
                    other.reset()
        self.assertEqual(
            checkpoint_writes(),
            [{"total": 1, cursor: 1}, {"total": 3, cursor: 2}, {"total": 6, cursor: 3}],
        )
        self.assertEqual(self.sent("checkpoint_update")[1]["reset"], ["other"])
        self.assertEqual(self.sent("stream_subscribe")[0]["stride"]["start"], 0)

        # The next attempt resumes at the cursor, and its changes are rolled back if it exits the
        # loop while processing an item.
        self.received.clear()
        self.context.channel.on_notification = None
        with cf.suspense():
            for _ in self.read(cf.Stream("R:2_0"), [3, 4]):
                total.set(100)
                if total.get() == 100:
                    break
        self.assertEqual(total.get(), 6)
        self.assertEqual(self.sent("stream_subscribe")[0]["stride"]["start"], 3)
        self.assertEqual(checkpoint_writes(), [])
        total.set(7)
        self.assertEqual(checkpoint_writes(), [{"total": 7}])

        # flush() does not send the cursor. A second loop has its own cursor.
        self.received.clear()
        with cf.suspense():
            for _ in self.read(cf.Stream("R:2_0"), [0], number=1):
                total.set(8)
                cf.flush()
                total.set(9)
        self.assertEqual(checkpoint_writes(), [{"total": 8}, {"total": 9, cursor + "#1": 1}])

    def test_loop_releases_the_process(self):
        class FakeSuspension(BaseException):
            pass

        def fake_suspend(*args):
            raise FakeSuspension

        self.handlers["select"] = lambda params: None
        self.context.waits.suspend = fake_suspend
        suspend_calls = []
        with cf.suspense(2), self.assertRaises(FakeSuspension):
            next(iter(cf.Stream("R:2_0", 4, None, 2)))
        self.context.waits.suspend = lambda *args: suspend_calls.append(args) or fake_suspend()
        with cf.suspense(2), self.assertRaises(FakeSuspension):
            next(iter(cf.Stream("R:2_0", 4, None, 2)))
        self.assertEqual(suspend_calls, [(None, None, {"stream_id": "R:2_0", "sequence": 4})])
        self.assertEqual(
            self.sent("select")[0],
            {
                "handles": [{"type": "stream", "id": "R:2_0", "sequence": 4}],
                "timeout_ms": 2000,
                "suspend": False,
            },
        )
        self.assertEqual(len(self.sent("stream_unsubscribe")), 2)

    def test_close_reasons(self):
        failure = {"type": "builtins.ValueError", "message": "boom", "frames": []}
        for number, (reason, error, error_type) in enumerate([
            ("errored", failure, ValueError), ("cancelled", None, cf.ExecutionCancelled), ("abandoned", None, cf.ExecutionAbandoned),
            ("crashed", None, cf.ExecutionCrashed), ("timeout", None, cf.ExecutionTimeout), ("recurred", None, cf.StreamSuperseded),
            ("not_found", None, cf.ExecutionError),
        ]):  # fmt: skip
            with self.subTest(reason):
                reader = self.read(cf.Stream("R:2_0"), [0], reason, error, number)
                self.assertEqual(next(reader), 0)
                with self.assertRaises(error_type):
                    next(reader)
                self.assertEqual(list(reader), [])


class LocalTest(unittest.TestCase):
    def test_without_a_mesh(self):
        """Each reader gets all items, which are produced on demand."""
        produced = []

        @cf.task
        def numbers(n):
            for i in range(n):
                produced.append(i)
                yield i

        stream = numbers(5)
        self.assertEqual(produced, [])
        self.assertEqual(list(stream.slice(1, 3)), [1, 2])
        self.assertEqual(produced, [0, 1, 2])
        self.assertEqual(
            (list(stream), list(stream.partition(2, 1)), list(stream.slice(9))),
            ([0, 1, 2, 3, 4], [1, 3], []),
        )
        self.assertEqual(produced, [0, 1, 2, 3, 4])

    def test_nested_slices(self):
        def stride(stream):
            return stream._start, stream._stop, stream._step

        stream = cf.Stream("R:1_0")
        self.assertEqual(stride(stream.slice(0, 3).slice(5)), (5, 3, 1))
        self.assertEqual(stride(stream.stride(1, 20, 3).stride(2, 4, 2)), (7, 13, 6))
        for invalid in (
            lambda: stream.slice(-1),
            lambda: stream.partition(2, 2),
            lambda: stream.stride(step=0),
        ):
            with self.assertRaises(ValueError):
                invalid()

    def test_error(self):
        @cf.task
        def fails():
            yield 1
            raise ValueError("boom")

        reader = iter(fails())
        self.assertEqual(next(reader), 1)
        with self.assertRaisesRegex(ValueError, "boom"):
            next(reader)


if __name__ == "__main__":
    unittest.main()
