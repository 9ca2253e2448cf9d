import datetime
import decimal
import enum
import pickle
import unittest
import uuid
from dataclasses import dataclass

import coflux as cf
from coflux import _once


class Region(enum.Enum):
    EU = "eu"


@dataclass
class Order:
    id: int


def function(x, other=1):
    pass


def generator():
    yield


def key(template, value):
    target = cf.task(once=template)(function)
    return _once._format_keys(target, {"x": value, "other": 1})[0]


class OnceTest(unittest.TestCase):
    def test_keys(self):
        for template, value, want in [
            ("a:{x}:{other}", "b", "a:b:1"),
            ("{{{x}}}", 0, "{0}"),
            ("{x}", Region.EU, "eu"),
            ("{x:%Y-%m}", datetime.date(2026, 3, 1), "2026-03"),
            ("{x}", uuid.UUID(int=1), "00000000-0000-0000-0000-000000000001"),
            ("{x.id}", Order(7), "7"),
            ("{x[id]}", {"id": "k"}, "k"),
        ]:
            self.assertEqual(key(template, value), want)

    def test_values_that_identify_nothing(self):
        for value in (None, "", True, 1.5, Order(7), ["a"]):
            with self.assertRaisesRegex(cf.OnceError, "does not identify an effect"):
                key("{x}", value)
        with self.assertRaisesRegex(cf.OnceError, "has no value"):
            key("{x.name}", Order(7))

    def test_invalid_options(self):
        for template, message in [
            (True, "must be a key"),
            ("", "must be a key"),
            ("{x", "unbalanced"),
            ("{y}", "parameters of .* are: x, other"),
            ("{}", "parameters of"),
        ]:
            with self.assertRaisesRegex((TypeError, ValueError), message):
                key(template, 1)
        with self.assertRaisesRegex(TypeError, "cannot have once="):
            cf.task(once="a")(generator)
        with self.assertRaisesRegex(TypeError, "cannot have once="):
            cf.task(once="a", recurrent=True)(function)

    def test_templates_without_a_valid_key(self):
        for template, message in [
            ("k" * 200, "^$"),
            ("k" * 198 + "{{{other}", "^$"),
            ("k" * 300, "at least 300 bytes"),
            ("é" * 100 + "{x}", "at least 201 bytes"),
            ("a\n{x}", "control character"),
        ]:
            problems = _once.template_problems(cf.task(once=template)(function))
            self.assertRegex("".join(problems), message)

    def test_strict_and_once_imply_durable(self):
        for options in ({"strict": True}, {"once": "a"}):
            self.assertTrue(cf.workflow(**options)(function).wire()["durable"])

    def test_keys_that_differ_in_trailing_zeros(self):
        def keys(template, text):
            values = {"x": decimal.Decimal(text), "other": 1}
            return _once._format_keys(cf.task(once=template)(function), values)

        self.assertEqual(keys("a:{x}", "19.90")[:3], ["a:19.90", "a:19.9", "a:19.900"])
        self.assertIn("1E+2", keys("{x}", "100"))
        self.assertEqual(keys("{x:.2f}", "19.9"), ["19.90"])
        for text in ("NaN", "1E+999999", "0.123456789"):
            self.assertEqual(keys("{x}", text), [text])

    def test_invalid_compared_parameters(self):
        for options, message in [
            ({"once_compare": ["x"]}, "requires once="),
            ({"once": "a", "once_compare": ["y"]}, "has 'y', but the parameters"),
            ({"once": "a", "once_compare": False}, "must list parameters"),
        ]:
            with self.assertRaisesRegex((TypeError, ValueError), message):
                cf.task(**options)(function)

    def test_window(self):
        for window in ("23h", 23 * 3600, datetime.timedelta(hours=23)):
            target = cf.task(once="a", once_window=window)(function)
            self.assertEqual(target.once_window, 23 * 3_600_000)
        self.assertIn(b"OnceWindow", pickle.dumps(target.once_window))  # older nodes lack the class
        self.assertEqual(cf.task(once="a", once_window=None)(function).once_window, 0)

    def test_invalid_window(self):
        for decorator, options, message in [
            (cf.task, {"once_window": "23h"}, "requires once="),
            (cf.task, {"once": "a", "once_window": 0}, "positive duration"),
            (cf.task, {"once": "a", "once_window": True}, "must be a duration"),
            (cf.task, {"once": "a", "once_window": "a day"}, "must be a duration"),
            (cf.workflow, {"once": "a", "once_window": "23h"}, "once_window.*task"),
        ]:
            with self.assertRaisesRegex((TypeError, ValueError), message):
                decorator(**options)(function)

    def test_forget_undone_outside_of_a_mesh(self):
        @cf.task
        def refund():
            cf.forget_undone("charge:1", cf.current().generation)
            return "refunded"

        self.assertEqual(refund(), "refunded")
        with self.assertRaisesRegex(RuntimeError, "only be used inside a task"):
            cf.forget_undone("charge:1")
        with self.assertRaisesRegex(TypeError, "a generation from 1"):
            cf.forget_undone("charge:1", 0)
