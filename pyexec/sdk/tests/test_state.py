"""State: JSON conversion, and behavior outside of a mesh."""

import contextlib
import dataclasses
import datetime
import io
import pickle
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Literal

import coflux as cf
from coflux._local import _local, _local_state

count = cf.State("count", default=0)
other = cf.State("other", default=0)


@dataclasses.dataclass
class Cursor:
    page: int
    day: datetime.date


@cf.workflow
def run(function):
    return function()


@cf.task
def in_task(function):
    return function()


def increment():
    count.set(count.get() + 1)
    return count.get()


class StateTest(unittest.TestCase):
    def setUp(self):
        self.addCleanup(setattr, _local.context, "states", _local.context.states)
        self.states = _local.context.states = _local_state.LocalStates()
        self.stderr = io.StringIO()
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        stack.enter_context(contextlib.redirect_stderr(self.stderr))

    def test_only_success_commits(self):
        self.assertEqual([run(increment), run(increment)], [1, 2])
        with self.assertRaises(ZeroDivisionError):
            run(lambda: increment() / 0)
        self.assertEqual(run(lambda: (increment(), count.peek(), in_task(count.peek))), (3, 2, 2))
        self.assertEqual(self.stderr.getvalue().count("kept only until this process exits"), 1)

    def test_suspension_discards_writes(self):
        attempts = []

        def suspend_once():
            attempts.append(increment())
            if len(attempts) == 1:
                cf.suspend()

        run(suspend_once)
        self.assertEqual((attempts, run(count.get)), ([1, 1], 1))

    def test_concurrent_runs_are_serialized(self):
        def slow_increment():
            count.set(in_task.submit(lambda: 1).result() + count.get())
            return count.get()

        with ThreadPoolExecutor() as pool:
            self.assertEqual(sorted(pool.map(run, [slow_increment] * 20)), list(range(1, 21)))

    def test_values_are_copies(self):
        seen = cf.State("seen", default=[])

        def mutate():
            seen.get().append("lost")
            values = [*seen.get(), "kept"]
            seen.set(values)
            values.append("lost")
            seen.get().append("lost")

        run(mutate)
        self.assertEqual((run(seen.get), seen.default), (["kept"], []))

    def test_misuse(self):
        for function, message in (
            (count.get, "only be used inside a workflow"),
            (count.peek, "only be used inside a workflow"),
            (lambda: run(lambda: in_task(count.get)), "only the workflow function"),
            (lambda: run(lambda: (count.get(), run(count.get))), "could deadlock"),
        ):
            with self.subTest(message), self.assertRaisesRegex(cf.StateError, message):
                function()
        for name in ("", "a b", "a/b", ".a", "a" * 201):
            with self.subTest(name), self.assertRaisesRegex(ValueError, "not a valid state name"):
                cf.State(name)
        with self.assertRaisesRegex(TypeError, "cannot be passed as a value"):
            pickle.dumps(count)

    def test_opposite_lock_order_is_refused_once(self):
        barrier = threading.Barrier(2)

        def lock_both(first, second):
            first.get()
            barrier.wait()
            try:
                return second.get()
            except cf.StateError:
                return "refused"

        bodies = lambda: lock_both(count, other), lambda: lock_both(other, count)
        with ThreadPoolExecutor(2) as pool:
            self.assertEqual(set(pool.map(run, bodies)), {0, "refused"})

    def read_json(self, state, value):
        self.states.recorded[state.name] = lambda: {"value": value, "from_client": True}
        return run(state.get)

    def test_json_is_converted(self):
        day = datetime.date(2026, 1, 31)
        for state, value, want in (
            (cf.State("a", default=datetime.date.min), "2026-01-31", day),
            (cf.State[datetime.date | None]("a"), "2026-01-31", day),
            (cf.State[datetime.date | None]("a"), None, None),
            (cf.State[Cursor]("a"), {"page": 2, "day": "2026-01-31"}, Cursor(2, day)),
            (cf.State[dict[int, datetime.date]]("a", default={}), {"1": "2026-01-31"}, {1: day}),
            (cf.State("a", default=set()), [1, 2], {1, 2}),
            (cf.State("a", default=0), 1.5, 1.5),
            (cf.State("a", default=0.5), 2, 2.0),
            (cf.State("a"), "2026-01-31", "2026-01-31"),
            (cf.State[Any]("a"), [1], [1]),
            (cf.State[Literal["on", "off"]]("a"), "on", "on"),
        ):
            with self.subTest(value):
                got = self.read_json(state, value)
                self.assertEqual((got, type(got)), (want, type(want)))

    def test_json_of_the_wrong_type_is_refused(self):
        for state, value in (
            (cf.State("a", default=0), "7"),
            (cf.State("a", default=0), None),
            (cf.State[int]("a"), 1.5),
            (cf.State("a", default=datetime.date.min), "yesterday"),
            (cf.State[datetime.date | None]("a"), 7),
            (cf.State[Cursor]("a"), {"page": 2}),
            (cf.State[Cursor]("a"), [2]),
        ):
            with self.subTest(value), self.assertRaisesRegex(TypeError, "coflux state set a"):
                self.read_json(state, value)
