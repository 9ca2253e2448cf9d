import json
import unittest
from types import SimpleNamespace

from coflux._base._job import Job
from coflux._runtime._executing._batch_progress import Progress


class Store:
    """The parts of a Context that Progress uses."""

    job = Job({"item_progress": "lost"})
    serialize, deserialize = staticmethod(repr), staticmethod(eval)

    def __init__(self):
        self.link = self.values = self
        self.checkpoints = SimpleNamespace(values={})
        self.written = 0

    def notify(self, method, params):
        self.checkpoints.values.update(params["set"])
        self.written += len(json.dumps(params))

    def request(self, method, params):
        pass


def record(store, count, on_item=lambda results, failures: None):
    results, failures = [], {}
    progress = Progress(store, results, failures)
    progress.begin()
    for number in range(count):
        results.append(number + 10_000)
        if number % 50 == 7:
            failures[number] = {"status": "error"}
        progress.record(float(number), number)
        on_item(results, failures)


class ProgressTest(unittest.TestCase):
    def test_restores_every_position(self):
        store = Store()

        def check(results, failures):
            if len(results) < 100 or 1020 < len(results) < 1060:
                restored = [], {}
                last = len(results) - 1
                self.assertEqual(Progress(store, *restored).restore(), (last, last))
                self.assertEqual(restored, (results, failures))

        record(store, 1060, check)

    def test_largest_batch_is_linear_and_fits_the_checkpoints(self):
        small, large = Store(), Store()
        record(small, 1000)
        record(large, 10_000)
        self.assertLess(len(large.checkpoints.values), 100)
        self.assertLess(large.written, 12 * small.written)
