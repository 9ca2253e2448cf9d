import os
import pickle
import time
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock

from coflux import Retries, RetryAfter, _failures, task
from coflux._runtime._reporting import _traceback

NOW = datetime(2030, 11, 6, 8, 49, 0, tzinfo=timezone.utc)


@task(retries=Retries(3, when=KeyError), rate={"api:{user}": "1/s"})
def limited(user):
    pass


class RetryAfterTest(unittest.TestCase):
    def test_forms_of_the_delay(self):
        self.addCleanup(time.tzset)
        with (
            mock.patch("time.time", NOW.timestamp),
            mock.patch.dict(os.environ, TZ="UTC-9"),
        ):
            time.tzset()
            for delay, seconds in [
                (37, 37), (0.25, 0.25), (-1, 0), (None, None), ("37", 37), (" 1.5 ", 1.5), (b"37", 37),
                ("-1", 0), ("2m", 120), (timedelta(minutes=1), 60), (NOW + timedelta(seconds=37), 37),
                (datetime(2030, 11, 6, 17, 49, 37), 37), (NOW - timedelta(days=1), 0),
                ("Wed, 06 Nov 2030 08:49:37 GMT", 37), ("Wednesday, 06-Nov-30 08:49:37 GMT", 37),
                ("Wed Nov  6 08:49:37 2030", 37), ("2030-11-06T08:49:37Z", 37), ("", None),
                ("soon", None), (str(int(NOW.timestamp()) + 37), 37),
                ("9" * 400, None), ("999999999", None), ("60d", 60 * 86400),
                (f"Wed, 06 Nov {'9' * 20} 08:49:37 GMT", None), ("0001-01-01T00:00:00", None),
                (str(int(NOW.timestamp()) * 1000 + 500), 0.5), (float("inf"), 100 * 365 * 86400),
            ]:  # fmt: skip
                with self.subTest(delay):
                    self.assertEqual(RetryAfter(delay).seconds, seconds)

    def test_bad_arguments(self):
        for delay in True, float("nan"), [1]:
            with self.subTest(delay), self.assertRaisesRegex(TypeError, "RetryAfter"):
                RetryAfter(delay)
        with self.assertRaisesRegex(TypeError, "name of a rate limit"):
            RetryAfter(1, pause=True)

    def test_unreadable_header_is_named(self):
        self.assertIn("'5, 5' is not a plausible", str(RetryAfter("5, 5")))

    def test_it_overrides_the_filter(self):
        error = _traceback.describe(RetryAfter(1.2341, pause="api:{user}"), limited)
        self.assertEqual(
            error["retry_after"], {"delay_ms": 1235, "pause": "api:{user}", "free": True}
        )
        self.assertNotIn("retryable", error)

    def test_it_does_not_apply_to_the_caller(self):
        error = _traceback.describe(RetryAfter(5), limited)
        received = _failures.rebuild(error["type"], error["message"], error["exact"], "", "")
        self.assertIsInstance(received, RetryAfter)
        self.assertEqual(received.seconds, 5)
        self.assertNotIn("retry_after", _traceback.describe(received, limited))

    def test_pickling(self):
        copy = pickle.loads(pickle.dumps(RetryAfter("2m", pause="api")))
        self.assertEqual((copy.seconds, copy.pause, str(copy)), (120, "api", "retry after 120 s"))
