"""The deadlines that a durable step records, and how a later attempt applies them."""

import asyncio
import socket
import time
from unittest import mock

import coflux as cf
from coflux._base import _platform
from coflux._durable import _event_loop, _event_order, _history
from coflux._runtime._executing import _replay
from fake_engine import EngineTest, outcome

NOW = 1_800_000_000_000  # the log time at which each test begins
HOUR = 3_600_000


class Clock:
    """A clock that only a test advances."""

    seconds = 0.0

    def monotonic(self):
        return self.seconds


class DeadlineTest(EngineTest):
    def begin(self, *deadlines, log_time=True):
        for patch in (
            mock.patch.object(_history, "uses_checkpoints", False),
            mock.patch.object(asyncio.BaseEventLoop, "call_at", asyncio.BaseEventLoop.call_at),
            mock.patch.object(self.context.process, "is_only_thread", lambda: True),
        ):
            patch.start()
            self.addCleanup(patch.stop)
        _replay._hook_timers("asyncio", asyncio)
        observations = [
            {"id": number, "kind": "deadline", "key": key, "value": due}
            for number, (key, due) in enumerate(deadlines, 1)
        ]
        data = {"next_id": 9, "observations": observations}
        if log_time:
            data["log_time_at_boot"] = NOW - time.clock_gettime(_platform.BOOT_CLOCK) * 1000
        self.context.replay.history = _history.History(self.context, data, None)
        self.context.function.is_workflow = True
        self.handle = cf.Execution("R:2:1", "m", "t")

    def begin_polls(self, *deadlines, **options):
        """Makes each select last its full timeout, on a simulated clock."""
        clock = self.context.process.clock = Clock()
        self.begin(*deadlines, **options)

        def time_out(params):
            clock.seconds += params["timeout_ms"] / 1000

        self.handlers["select"] = time_out

    def commits(self):
        return [
            [(each["kind"], each.get("key")) for each in params["observations"]]
            for params in self.sent("checkpoint_update")
        ]

    def test_poll_that_ends_within_a_second_sends_nothing(self):
        self.begin_polls()
        self.handle.poll(1)
        self.handlers["select"] = lambda params: outcome(value=7)
        self.assertEqual(self.handle.poll("1h"), 7)
        self.assertEqual(self.commits(), [])
        self.context.replay.history.flush()
        self.assertEqual(self.commits(), [[("empty", "R:2:1")]])

    def test_long_poll_records_its_deadline_until_it_ends(self):
        self.begin_polls()
        self.assertIsNone(self.handle.poll("1h"))
        self.assertAlmostEqual(self.context.process.clock.seconds, 3600, delta=0.01)
        self.context.replay.history.flush()
        self.assertEqual(
            self.commits(), [[("deadline", f"R:2:1 {HOUR}")], [("empty", "R:2:1"), ("skip", None)]]
        )

    def test_endless_polling_stops_costing_commits(self):
        self.begin_polls()
        for _ in range(500):
            self.handle.poll(2)
        self.assertEqual(len(self.commits()), 100)

    def test_resumed_poll_waits_for_the_remaining_time(self):
        self.begin_polls((f"R:2:1 {HOUR}", NOW + 600_000))
        self.assertIsNone(self.handle.poll("1h"))
        self.assertAlmostEqual(self.context.process.clock.seconds, 600, delta=30)

    def test_late_outcome_is_left_for_the_next_poll(self):
        self.begin_polls((f"R:2:1 {HOUR}", NOW - 10))
        self.handlers["select"] = lambda params: outcome(value=7, at=NOW - 9)
        self.assertEqual([self.handle.poll("1h"), self.handle.poll("1h")], [None, 7])

    def test_older_mesh_has_no_deadlines(self):
        self.begin_polls((f"R:2:1 {HOUR}", NOW - 10), log_time=False)
        self.handle.poll("1h")
        self.assertEqual([params["timeout_ms"] for params in self.sent("select")], [HOUR])
        self.assertEqual(self.commits(), [])

    def test_timeout_that_is_not_needed_is_never_sent(self):
        self.begin()

        async def main():
            await asyncio.wait_for(asyncio.sleep(0), 3600)

        _event_loop.run(main())
        self.context.replay.history.flush()
        self.assertEqual(self.commits(), [])

    def flush_during_timer(self):
        async def main():
            asyncio.get_running_loop().call_later(60, int)
            self.context.replay.history.flush()

        _event_loop.run(main())

    def test_pending_timeout_is_sent_with_the_next_request(self):
        self.begin()
        self.flush_during_timer()
        self.assertEqual(self.commits(), [[("deadline", "timer main 60 0.0.1")]])

    def test_task_without_calls_records_nothing(self):
        self.begin()
        self.context.function.is_workflow = False
        self.flush_during_timer()
        self.assertEqual(self.commits(), [])

    def test_finished_sleeps_are_not_repeated(self):
        self.begin(("timer main 3600 0.0.1", NOW - HOUR), ("timer main 3600 0.0.2", NOW + 20))

        async def main():
            start = asyncio.get_running_loop().time()
            for _ in range(2):
                await asyncio.sleep(3600)
            return asyncio.get_running_loop().time() - start

        self.assertGreaterEqual(_event_loop.run(main()), 7199.9)

    def test_restored_sleep_does_not_shorten_other_timers(self):
        self.begin(("timer main 3600 0.0.1", NOW - HOUR))
        fired = []

        async def main():
            with _event_order.waiting() as wait:
                wait.set_name("other")
                asyncio.get_running_loop().call_later(1800, fired.append, True)
                await asyncio.sleep(3600)
                await asyncio.sleep(0.01)

        _event_loop.run(main())
        self.assertEqual(fired, [])

    def test_timers_do_not_overtake_the_functions_own_io(self):
        self.begin(("timer main 3600 0.0.1", NOW - HOUR), ("timer - 1800 0.0.1", NOW - HOUR))
        ours, theirs = socket.socketpair()
        ours.setblocking(False)

        async def main():
            loop = asyncio.get_running_loop()
            loop.call_later(0.02, theirs.send, b"x")
            tasks = [
                loop.create_task(each) for each in (loop.sock_recv(ours, 1), asyncio.sleep(1800))
            ]
            done, _ = await asyncio.wait(tasks, timeout=3600, return_when=asyncio.FIRST_COMPLETED)
            return [task.result() for task in done]

        with ours, theirs:
            self.assertEqual(_event_loop.run(main()), [b"x"])
        self.assertFalse(
            any(self.context.replay.history._recorded.values()), "the keys do not match"
        )
