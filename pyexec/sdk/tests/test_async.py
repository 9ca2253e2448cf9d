"""Calls and handles in an event loop behave like native coroutines."""

import asyncio
import concurrent.futures
import sys
import threading
import unittest

from fake_engine import EngineTest, Refusal, outcome

import coflux as cf


@cf.task()
async def fetch(x):
    return x


@cf.task()
def plain(x):
    return x


class AsyncTest(EngineTest):
    def setUp(self):
        super().setUp()
        self.handlers["select"] = lambda params: outcome(value=params["handles"][0]["id"])

    def test_calls_and_handles_can_be_awaited(self):
        async def main():
            return [
                await fetch(1),
                await fetch.submit(1),
                await plain.submit(1),
                await asyncio.create_task(fetch(1)),
                plain(1),
            ]

        self.assertEqual(asyncio.run(main()), [f"R:{n}:1" for n in range(2, 7)])

    def test_calls_can_be_passed_to_asyncio_run(self):
        self.assertEqual((asyncio.run(fetch(1)), fetch(1)), ("R:2:1", "R:3:1"))

    def test_gather_and_as_completed(self):
        async def main():
            calls = await asyncio.gather(*[fetch(i) for i in range(30)])
            handles = await asyncio.gather(*[plain.submit(i) for i in range(30)])
            completed = [await fut for fut in asyncio.as_completed([fetch(1), plain.submit(2)])]
            return len(set(calls)), len(set(handles)), len(completed)

        self.assertEqual(asyncio.run(main()), (30, 30, 2))

    def test_calls_are_submitted_before_the_first_reply(self):
        async def call(i):
            return await (fetch(i) if i % 2 else plain.submit(i))

        async def main():
            await asyncio.gather(*[call(i) for i in range(10)])

        asyncio.run(main())
        self.assertEqual(
            [method for method, _ in self.received], 10 * ["submit_execution"] + 10 * ["select"]
        )

    def test_several_coroutines_can_await_one_handle(self):
        async def wait(handle):
            return await handle

        async def main():
            handle = plain.submit(1)
            return await asyncio.gather(*[wait(handle) for _ in range(5)])

        self.assertEqual(asyncio.run(main()), 5 * ["R:2:1"])

    def test_unsupported_waits_raise_with_a_hint(self):
        async def main(wait):
            return await wait([plain.submit(1)])

        for wait in (
            concurrent.futures.wait,
            lambda handles: next(concurrent.futures.as_completed(handles)),
        ):
            with self.assertRaisesRegex(TypeError, r"use coflux.select\(handles\)"):
                wait([plain.submit(1)])
        if sys.version_info >= (3, 11):  # earlier versions create the tasks themselves
            with self.assertRaisesRegex(TypeError, r"pass asyncio.ensure_future\(handle\)"):
                asyncio.run(main(asyncio.wait))
        done, _ = asyncio.run(
            main(
                lambda handles: asyncio.wait([asyncio.ensure_future(handle) for handle in handles])
            )
        )
        self.assertEqual(len(done), 1)

    def test_event_loop_is_not_blocked(self):
        gate = threading.Event()
        self.handlers["select"] = lambda params: gate.wait(60) and outcome(value=1)

        async def release():
            gate.set()

        async def main():
            return await asyncio.gather(fetch(1), release())

        self.assertEqual(asyncio.run(main()), [1, None])

    def test_calls_start_when_awaited_and_invalid_ones_raise_immediately(self):
        async def main():
            with self.assertRaisesRegex(TypeError, "missing the argument 'x'"):
                fetch()
            fetch(1).close()

        asyncio.run(main())
        self.assertEqual(self.sent("submit_execution"), [])

    def test_errors_and_rejections_raise_when_awaited(self):
        async def main(call):
            with self.assertRaisesRegex(call[0], call[1]):
                await fetch(1)

        self.handlers["select"] = lambda params: {"winner": 0, "status": "timeout"}
        asyncio.run(main((cf.ExecutionTimeout, "")))
        self.handlers["select"] = lambda params: (_ for _ in ()).throw(
            Refusal("select_error", "no")
        )
        asyncio.run(main((RuntimeError, "select_error: no")))

    def test_cancelling_the_awaiting_task_cancels_the_call(self):
        selected, gate = threading.Event(), threading.Event()
        self.handlers["select"] = lambda params: (
            selected.set() or gate.wait(60) and outcome(value=1)
        )

        async def main():
            fetch_task = asyncio.create_task(fetch(1))
            await asyncio.to_thread(selected.wait, 60)
            fetch_task.cancel()
            gate.set()
            with self.assertRaises(asyncio.CancelledError):
                await fetch_task

        asyncio.run(main())
        self.assertEqual(self.sent("cancel"), [{"handles": [{"type": "execution", "id": "R:2:1"}]}])


if __name__ == "__main__":
    unittest.main()
