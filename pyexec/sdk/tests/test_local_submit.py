"""submit() outside of a run does not hide failures, and Celery's methods explain what to write."""

import asyncio
import os
import subprocess
import sys
import textwrap
import threading
import unittest
from pathlib import Path

import coflux as cf

PRELUDE = """
import concurrent.futures, gc, os, sys, coflux
gc.disable()

@coflux.task(retries=3)
def welcome():
    raise ConnectionError("the mail server is down")

@coflux.workflow
def ship():
    print("shipped", flush=True)

@coflux.task
def pack():
    print("packed", flush=True)
"""


def run_script(source):
    return subprocess.run(
        [sys.executable, "-W", "ignore", "-c", PRELUDE + textwrap.dedent(source)],
        env={**os.environ, "PYTHONPATH": str(Path(cf.__file__).parent.parent)},
        capture_output=True,
        text=True,
        check=True,
        timeout=120,
    )


@cf.task
def fails(gate=None):
    if gate:
        gate.wait()
    raise KeyError("k")


@cf.workflow
def flow():
    return 1


class UnretrievedExceptionTest(unittest.TestCase):
    def test_reported_once_with_its_traceback(self):
        for source in ("welcome.submit()", "handle = welcome.submit()"):
            with self.subTest(source):
                stderr = run_script(source).stderr
                self.assertEqual(stderr.count("welcome.submit() was never retrieved"), 1)
                self.assertIn("Client.submit", stderr)
                self.assertIn("ConnectionError: the mail server is down", stderr)

    def test_reported_without_garbage_collection_or_exit(self):
        result = run_script("""
            handle = welcome.submit()
            concurrent.futures.wait([handle.future])
            del handle
            os._exit(0)
        """)
        self.assertIn("never retrieved", result.stderr)

    def test_forked_process_does_not_report_its_parents_calls(self):
        result = run_script("""
            handle = welcome.submit()
            concurrent.futures.wait([handle.future])
            if os.fork():
                os.wait()
        """)
        self.assertEqual(result.stderr.count("never retrieved"), 1)

    def test_forked_process_runs_its_calls(self):
        result = run_script("""
            pack.submit().result()
            while not coflux._local._local._pool._idle_semaphore._value:
                pass
            if os.fork():
                os.wait()
            else:
                pack.submit()
        """)
        self.assertEqual(result.stdout, "packed\n" * 2)

    def test_wait_that_times_out_does_not_retrieve(self):
        gate = threading.Event()
        handle = fails.submit(gate)
        self.assertIsNone(handle.poll(0.001))
        gate.set()
        handle.future.exception()
        with self.assertLogs("coflux", "ERROR"):
            del handle

    def test_retrieved_or_cancelled_is_not_reported(self):
        async def wait(handle):
            await handle

        ways = {
            "result": lambda handle: handle.result(),
            "poll": lambda handle: handle.poll(60),
            "await": lambda handle: asyncio.run(wait(handle)),
            "cancel": lambda handle: (handle.cancel(), handle.future.result()),
        }
        for name, retrieve in ways.items():
            with self.subTest(name), self.assertNoLogs("coflux"):
                handle = fails.submit()
                with self.assertRaises((KeyError, cf.ExecutionCancelled)):
                    retrieve(handle)
                handle._call.finalize()

    def test_workflow_cannot_be_submitted_outside_of_a_call(self):
        for target in (flow, flow.with_delay("24h")):
            with self.assertRaisesRegex(RuntimeError, r"coflux\.Client\(\)\.submit\(flow, "):
                target.submit()

    def test_workflow_may_start_another_without_waiting(self):
        result = run_script("""
            @coflux.workflow
            def order():
                ship.submit()

            order()
        """)
        self.assertEqual((result.stdout, result.stderr), ("shipped\n", ""))


class IgnoredOptionsTest(unittest.TestCase):
    def test_each_kind_of_call_is_reported_once(self):
        for call, expected in [
            ('pack.with_delay("1h").submit().result()', "pack ignores delay="),
            ("ship.with_retries(3).with_timeout(5)()", "ship ignores retries=, timeout="),
            ("echo.with_cache(True).map([1, 2])", "echo ignores cache="),
            ("asyncio.run(wait.with_memo(True)())", "wait ignores memo="),
            ("later.submit().result()", "later ignores delay="),
        ]:
            with self.subTest(call):
                stderr = run_script(f"""
                    import asyncio
                    @coflux.task
                    def echo(x): return x
                    @coflux.task
                    async def wait(): pass
                    @coflux.task(delay=60)
                    def later(): pass
                    {call}
                    {call}
                """).stderr
                self.assertEqual(stderr.count(expected), 1, stderr)
                self.assertIn("Client.submit", stderr)

    def test_code_that_is_correct_on_a_mesh_is_not_reported(self):
        result = run_script("""
            @coflux.workflow(retries=3, timeout=5, delay=60)
            def order():
                ship.with_delay("1h").submit().result()

            order()
            ship.with_retries(0).with_memo(False).with_delay(0)()
        """)
        self.assertEqual(result.stderr, "")


class CeleryMethodsTest(unittest.TestCase):
    def test_errors_say_what_to_write(self):
        with self.assertRaisesRegex(AttributeError, r"write coflux.Client\(\).submit\(flow, "):
            flow.delay()
        with self.assertRaisesRegex(AttributeError, r"mark it with @workflow.*fails.with_delay"):
            fails.with_retries(1).apply_async()
        with self.assertRaisesRegex(AttributeError, "'Target' object has no attribute 'other'"):
            flow.other

    def test_a_project_can_define_them(self):
        target = flow.with_retries(0)
        target.delay = target.__call__
        self.assertEqual(target.delay(), 1)
