"""The event loop in which the coroutine of a durable step runs."""

import asyncio
import contextlib
import random
import sys
import unittest
import warnings
from unittest import mock

import coflux as cf
from coflux._durable._history import History
from coflux._local import _invoke
from fake_engine import EngineTest, outcome


class ForeignLoop(asyncio.AbstractEventLoop):
    """Stands in for uvloop: it works, but is not a BaseEventLoop."""

    def __init__(self):
        self.inner = asyncio.SelectorEventLoop()
        for name in dir(asyncio.AbstractEventLoop):
            if not name.startswith("__") and hasattr(self.inner, name):
                setattr(self, name, getattr(self.inner, name))


@contextlib.contextmanager
def foreign_policy():
    """Installs a policy that has no child watcher, like that of uvloop."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        default = asyncio.DefaultEventLoopPolicy()

        class Policy(asyncio.AbstractEventLoopPolicy):
            get_event_loop = default.get_event_loop
            set_event_loop = default.set_event_loop
            new_event_loop = ForeignLoop

        asyncio.set_event_loop_policy(Policy())
        try:
            yield
        finally:
            asyncio.set_event_loop_policy(None)


class DurableTest(EngineTest):
    def setUp(self):
        super().setUp()
        self.handlers["select"] = lambda params: outcome()

    def run_step(self, function, *args, strict=False):
        self.context.replay.history = History(self.context, {"next_id": 1, "strict": strict}, None)
        return _invoke.run(function, args, {})

    def warnings(self):
        return [
            text for sent in self.sent("checkpoint_update") for text in sent.get("warnings", ())
        ]


async def await_two_calls():
    await asyncio.gather(cf.Execution("R:2:1", "m", "t"), cf.Execution("R:3:1", "m", "t"))


async def wait_order(create):
    """Returns the order of asyncio.wait's sets, amid activity that differs in every attempt."""
    loop = asyncio.get_running_loop()
    noise, numbers = [], {}
    for number in range(40):
        noise += [loop.create_future() for _ in range(random.randrange(5))]
        numbers[create(number % 3 == 0)] = number
    done, pending = await asyncio.wait(numbers, timeout=0)
    return [numbers[each] for each in done], [numbers[each] for each in pending]


def new_task(finishes):
    return asyncio.create_task(asyncio.sleep(0 if finishes else 3600))


def new_future(finishes):
    future = asyncio.get_running_loop().create_future()
    if finishes:
        future.set_result(None)
    return future


class WaitOrderTest(DurableTest):
    def test_sets_have_the_same_order_in_every_attempt(self):
        for create in (new_task, new_future):
            with self.subTest(create.__name__):
                first = self.run_step(wait_order, create)
                for _ in range(5):
                    self.assertEqual(self.run_step(wait_order, create), first)

    def test_other_tasks_do_not_affect_the_order(self):
        async def spawn():
            for _ in range(random.randrange(50)):
                new_task(True)

        async def main():
            return (await asyncio.gather(spawn(), wait_order(new_task)))[1]

        first = self.run_step(main)
        for _ in range(5):
            self.assertEqual(self.run_step(main), first)

    def test_remaining_tasks_are_cancelled_and_the_loop_is_closed(self):
        async def main():
            return new_task(False)

        task = self.run_step(main)
        self.assertTrue(task.cancelled())
        self.assertTrue(task.get_loop().is_closed())

    def test_replacement_of_asyncio_run_is_used(self):
        async def main():
            return asyncio.get_running_loop()

        with contextlib.closing(asyncio.new_event_loop()) as loop:
            with mock.patch.object(asyncio, "run", loop.run_until_complete):
                self.assertIs(self.run_step(main), loop)

    def test_other_steps_have_standard_tasks(self):
        async def main():
            return type(asyncio.current_task())

        self.assertIs(_invoke.run(main, (), {}), asyncio.Task)


@unittest.skipIf(sys.version_info >= (3, 16), "event loop policies were removed")
class PolicyTest(DurableTest):
    def test_durable_step_ignores_the_policy(self):
        async def main():
            await await_two_calls()
            return asyncio.get_event_loop_policy().get_event_loop()

        with foreign_policy():
            self.assertIsInstance(self.run_step(main), asyncio.BaseEventLoop)
        self.context.replay.history.flush()
        (update,) = self.sent("checkpoint_update")
        self.assertEqual([each["kind"] for each in update["observations"]], ["result"])

    def test_other_steps_follow_the_policy(self):
        async def main():
            return asyncio.get_event_loop_policy().get_event_loop()

        with foreign_policy():
            self.assertIsInstance(_invoke.run(main, (), {}), ForeignLoop)

    def test_durable_step_can_start_subprocesses(self):
        async def main():
            return await (await asyncio.create_subprocess_shell("exit 3")).wait()

        with foreign_policy():
            self.assertEqual(self.run_step(main), 3)

    def test_step_that_starts_a_foreign_loop_gets_a_warning(self):
        async def main():
            loop = asyncio.get_running_loop()
            with mock.patch.object(asyncio, "get_running_loop", lambda: foreign):
                with mock.patch.object(
                    asyncio, "all_tasks", lambda _: asyncio.tasks.all_tasks(loop)
                ):
                    await await_two_calls()

        with contextlib.closing(ForeignLoop()) as foreign:
            for name in ("R:2:1", "R:3:1"):
                self.context.waits.select([("execution", name)], None, False)  # caches the outcome
            self.run_step(lambda: asyncio.run(main()), strict=True)
        (warning,) = self.warnings()
        self.assertIn("the order of results is not recorded", warning)
