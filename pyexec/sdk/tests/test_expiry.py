"""Tests of expires=."""

import unittest

import coflux
from coflux._client import _values


class ExpiryTest(unittest.TestCase):
    def test_the_option_is_a_positive_duration(self):
        def flow():
            pass

        self.assertEqual(coflux.workflow(expires="3s")(flow).wire(), {"expires": 3000})
        for value in (0, True):
            with self.assertRaisesRegex(ValueError, "expires must be a duration"):
                coflux.workflow(expires=value)(flow)

    def test_the_client_says_that_a_run_has_expired(self):
        def failure(reason):
            return _values.failure(None, {"result": {"type": "cancelled", "reason": reason}})

        expired = failure("it expired, because it did not start within 3s")
        self.assertIsInstance(expired, coflux.ExecutionCancelled)
        self.assertIn("it expired", str(expired))
        self.assertEqual(str(failure("cancelled on request")), "execution was cancelled")
