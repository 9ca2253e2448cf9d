"""Hints for the methods of other engines, and for common slips."""

import bdb
import io
import sys
import unittest
import unittest.mock

import coflux
from coflux._runtime._reporting import _error_hints


@coflux.task
def add(a, b):
    return a + b


@coflux.task
def call(function):
    return function()


def plain(a):
    return a


class ForeignNamesTest(unittest.TestCase):
    def test_methods(self):
        handle, run = add.submit(1, 2), object.__new__(coflux.Run)
        for owner, name, advice in [
            (add, "expand", r"add\.map\(items\)"),
            (add, "partial", "itertools.repeat"),
            (add, "with_options", "add.with_retries"),
            (handle, "get", r"use result\(\)"),
            (handle, "revoke", r"use cancel\(\)"),
            (run, "get", r"use result\(\)"),
            (run, "ready", r"use done\(\)"),
            (run, "other", "'Run' object has no attribute 'other'"),
        ]:
            with self.subTest(name), self.assertRaisesRegex(AttributeError, advice):
                getattr(owner, name)

    def test_constant_in_map(self):
        with self.assertRaisesRegex(TypeError, r"argument 2 of add\.map.*itertools.repeat"):
            add.map([1], 5)

    def test_errors_that_python_raises(self):
        for slip, advice in [
            (lambda: plain.map([1]), "plain is a plain function. Add @task"),
            (lambda: add.map([1], b=5), "itertools.repeat"),
            (lambda: add.map([1], [2]).result(), "returns a list of values"),
        ]:
            with self.subTest(advice):
                with self.assertRaises((AttributeError, TypeError)) as raised:
                    call(slip)
                self.assertIn(advice, _error_hints.for_any_code(raised.exception))
                if sys.version_info >= (3, 11):
                    self.assertIn(advice, raised.exception.__notes__[0])

    def test_no_terminal(self):
        with unittest.mock.patch("sys.stdin", io.StringIO()), self.assertRaises(EOFError) as raised:
            input()
        self.assertIn("coflux.Prompt", _error_hints.for_any_code(raised.exception))
        self.assertIn("coflux fix", _error_hints.for_any_code(bdb.BdbQuit()))
        self.assertEqual(_error_hints.for_any_code(EOFError("Ran out of input")), "")
