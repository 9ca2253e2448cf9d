"""The grace period for threads and exit handlers after the result."""

import time
import unittest

import coflux as cf
from coflux._base._job import Job
from coflux._runtime._stopping import _shutdown


def noop():
    pass


class ShutdownTest(unittest.TestCase):
    def test_linger_duration(self):
        node_params = {"linger_ms": 300_000}
        for options, params, value, want in (
            ({}, node_params, 1, 300),
            ({}, {}, 1, 5),
            ({}, {**node_params, "timeout_ms": 60_000}, 1, 50),  # ten seconds have passed
            ({}, {**node_params, "timeout_ms": 11_000}, 1, 5),
            ({"linger": 3600}, node_params, 1, 3600),
            ({"linger": 0}, node_params, 1, 5),
            ({"recurrent": True}, node_params, None, 5),
            ({"recurrent": True}, node_params, 1, 300),
        ):
            with self.subTest(options=options, params=params, value=value):
                target = cf.task(**options)(noop)
                self.assertAlmostEqual(
                    _shutdown.linger(Job(params), time.monotonic() - 10, target, value),
                    want,
                    delta=2,
                )


if __name__ == "__main__":
    unittest.main()
