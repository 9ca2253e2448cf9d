"""NondeterminismError is the ExecutionError of earlier versions, with a class of its own."""

import copy
import pickle
import tempfile
import unittest

from test_errors import as_remote_error, round_trip

import wire_values

import coflux as cf
from coflux import _failures


def stopped():
    return _failures.rebuild("NondeterminismError", "pay is not deterministic")


class NondeterminismErrorTest(unittest.TestCase):
    def assert_stopped(self, error):
        self.assertIs(type(error), cf.NondeterminismError)
        self.assertIsInstance(error, cf.ExecutionError)
        self.assertEqual(error.error_type, "NondeterminismError")
        self.assertEqual({str(error), error.error_message}, {"pay is not deterministic"})

    def test_caller_gets_the_class(self):
        self.assert_stopped(stopped())

    def test_class_survives_propagation_and_copies(self):
        for transfer in (as_remote_error, round_trip, copy.copy, copy.deepcopy):
            with self.subTest(transfer.__name__):
                self.assert_stopped(transfer(stopped()))

    def test_class_survives_as_a_cause(self):
        error = ValueError()
        error.__cause__ = stopped()
        self.assert_stopped(as_remote_error(error).__cause__)

    def test_pickle_and_keys_are_those_of_earlier_versions(self):
        earlier = cf.ExecutionError("NondeterminismError", "pay is not deterministic")
        self.assertEqual(pickle.dumps(stopped()), pickle.dumps(earlier))
        with tempfile.TemporaryDirectory() as directory:
            new, old = (
                wire_values.serialize(error, directory, keyed=True, canonical=True)
                for error in (stopped(), earlier)
            )
        for value in (new, old):
            value["references"][0][2] = "a temporary path"
        self.assertEqual(new, old)

    def test_other_errors_are_unchanged(self):
        error = _failures.rebuild("missing.NondeterminismError", "message")
        self.assertIs(type(round_trip(error)), cf.ExecutionError)
