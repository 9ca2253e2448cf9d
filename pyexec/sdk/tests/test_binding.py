"""Passing stored arguments to a function whose parameters have changed."""

import functools
import inspect
import json
import pathlib
import pickle
import unittest

from coflux import task
from coflux._parameters import DEFAULT, OPAQUE_SIGNATURE
from coflux._signatures import _binding

CASES = pathlib.Path(__file__).parents[3] / "consensus/state/testdata/signatures.json"


def with_session(fn):
    return functools.wraps(fn)(lambda *args: fn("session", *args))


@task
def charge(ref, discount=0, *, cents=0):
    return ref, discount, cents


@task
def notify(ref, urgent=False, *lines, **options):
    return ref, urgent, lines, options


@task
@with_session
def load(session, ref):
    return session, ref


def _generated(first, second):
    return first, second


_generated.__signature__ = inspect.signature(lambda ref, cents: None)
generated = task(_generated)


def call(target, stored, *arguments):
    args, kwargs = target._unpack(_binding.bind(target, stored, arguments)[0])
    return target.fn(*args, **kwargs)


class BindingTest(unittest.TestCase):
    def test_positions_agree_with_the_scheduler(self):
        for case in json.loads(CASES.read_text()):
            with self.subTest(case["case"]):
                self.assertEqual(_binding.positions(case["from"], case["to"]), case["positions"])

    def test_pickle_has_no_signature(self):
        data = pickle.dumps(charge.parameters)
        self.assertNotIn(b"signature", data)
        self.assertEqual(vars(pickle.loads(data)), vars(charge.parameters))

    def test_signature(self):
        self.assertEqual(notify.parameters.signature, "(ref,urgent=,*lines,**options)")
        equivalent = charge.parameters.equivalent_signatures
        self.assertLessEqual({"stub(ref,discount=,cents=)", ""}, {*equivalent})
        self.assertNotIn("(discount=,cents=)", equivalent)

    def test_arguments_keep_their_names(self):
        self.assertEqual(call(charge, "(ref,cents=)", "a", 900), ("a", 0, 900))
        self.assertEqual(call(charge, "(cents,ref)", 900, "a"), ("a", 0, 900))
        with self.assertRaisesRegex(TypeError, "no longer has the parameter euros"):
            call(charge, "(ref,discount=,euros=)", "a", 1, 9)
        self.assertEqual(call(charge, "(ref,fee=,cents=,discount=)", "a", DEFAULT, 9), ("a", 0, 9))

    def test_arguments_without_names_keep_their_positions(self):
        self.assertEqual(call(charge, "", "a", 900), ("a", 900, 0))
        self.assertEqual(call(charge, "(ref)", "a", 900), ("a", 900, 0))

    def test_stars(self):
        got = call(notify, "(ref,*lines,**options)", "a", ["x"], {"urgent": True, "to": "b"})
        self.assertEqual(got, ("a", True, ("x",), {"to": "b"}))

    def test_exact_values_stay_exact(self):
        got = _binding.bind(charge, "(cents,ref)", [900, "a"], [True, False])
        self.assertEqual(got, (["a", 0, 900], [False, True, True]))

    def test_error_names_the_parameter(self):
        for stored, arguments, problem in [
            ("(ref,fee=)", ["a", 1], "no longer has the parameter fee"),
            ("(cents)", [900], "requires the argument ref"),
            ("(cents,ref)", [1, "a", 2], "has no parameter for argument 3"),
        ]:
            with self.subTest(stored), self.assertRaisesRegex(TypeError, problem):
                call(charge, stored, *arguments)

    def test_decorator_supplies_what_a_stub_omits(self):
        self.assertEqual(call(load, "stub(ref)", "a"), ("session", "a"))

    def test_generated_signature_is_opaque(self):
        self.assertEqual(_binding.declared_signature(generated), OPAQUE_SIGNATURE)
        self.assertEqual(call(generated, "(ref,cents)", "a", 900), ("a", 900))
