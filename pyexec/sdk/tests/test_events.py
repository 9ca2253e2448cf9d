"""Events outside of a run, and their types. cmd/internal/dev/e2e tests them on real nodes."""

import asyncio
import dataclasses
import datetime
import pickle
import subprocess
import sys
import typing
import unittest

import coflux as cf


@dataclasses.dataclass
class Payment:
    amount: int
    day: datetime.date | None = None


class Order(typing.TypedDict):
    id: int


@cf.task()
def pay(key):
    cf.send_event(key, {"amount": 5})


class LocalEventsTest(unittest.TestCase):
    def test_events_are_queued_per_key(self):
        for value in (1, 2, 3):
            cf.send_event(self.id(), value, idempotency_key="once" if value < 3 else None)
        self.assertEqual([cf.wait_for_event(self.id()) for _ in range(2)], [1, 3])
        self.assertEqual(cf.next_event(self.id()).poll(default="empty"), "empty")
        with self.assertRaisesRegex(TimeoutError, "arrived within 0.01s"):
            cf.wait_for_event(self.id(), timeout=0.01)

    def test_loser_of_select_consumes_nothing(self):
        first, second = cf.next_event(self.id() + "1"), cf.next_event(self.id() + "2")
        cf.send_event(first.key, 1)
        cf.send_event(second.key, 2)
        self.assertEqual(cf.select([first, second], cancel_remaining=True), (first, [second]))
        self.assertRaises(cf.ExecutionCancelled, second.result)
        self.assertEqual((first.result(), cf.wait_for_event(second.key)), (1, 2))

    def test_await_receives_from_a_task(self):
        async def main():
            pay.submit(self.id())
            return await cf.next_event(self.id(), Payment)

        self.assertEqual(asyncio.run(main()), Payment(5))

    def test_wait_without_a_sender_fails(self):
        script = f"import sys; sys.path[:] = {sys.path}; import coflux; coflux.wait_for_event('k')"
        run = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
        self.assertIn("RuntimeError: nothing can send the event 'k'", run.stderr)

    def test_invalid_usage(self):
        for key in ("", "k" * 201, "a\nb"):
            self.assertRaises(ValueError, cf.send_event, key)
        self.assertRaisesRegex(TypeError, "must be a string", cf.next_event, 7)
        self.assertRaisesRegex(TypeError, "write timeout='2d'", cf.wait_for_event, "k", "2d")
        self.assertRaisesRegex(TypeError, "pass its key", pickle.dumps, cf.next_event("k"))

    def test_values_are_converted(self):
        day = datetime.date(2026, 1, 2)
        for kind, value, want in (
            (Payment, {"amount": 5.0, "day": "2026-01-02"}, Payment(5, day)),
            (Payment, Payment(5), Payment(5)),
            (list[Payment], [{"amount": 1}], [Payment(1)]),
            (Order, {"id": 1, "other": 2}, {"id": 1, "other": 2}),
            (tuple[int, str], [1, "a"], (1, "a")),
            (int | None, None, None),
            (typing.Literal["a"], "a", "a"),
            (typing.Any, 1, 1),
            (float, 1, 1.0),
        ):
            with self.subTest(kind):
                cf.send_event(self.id(), value)
                self.assertEqual(cf.wait_for_event(self.id(), kind), want)

    def test_mismatches_are_reported(self):
        for kind, value, text in (
            (Payment, {"amount": "5"}, "the field 'amount' is '5', not int"),
            (Payment, {}, "'amount'"),
            (Payment, None, "not a valid Payment"),
            (Order, {}, "has no field 'id'"),
            (int, True, "is True, not int"),
            (list[int], [1, "2"], "an item of the value is '2'"),
            (dict[str, int], {"a": None}, "the field 'a' is None"),
            (typing.Literal["a"], "b", "not one of"),
        ):
            with self.subTest(kind):
                cf.send_event(self.id(), value)
                with self.assertRaises(cf.EventTypeError) as raised:
                    cf.wait_for_event(self.id(), kind)
                self.assertIn(text, str(raised.exception))
                self.assertEqual((raised.exception.key, raised.exception.value), (self.id(), value))


if __name__ == "__main__":
    unittest.main()
