"""Calls that share a process do not share context variables."""

import contextvars
import decimal
import unittest

from coflux._execution import _context


class CallVariablesTest(unittest.TestCase):
    def test_each_call_starts_with_the_decimal_context_of_the_import(self):
        def call():
            precision, decimal.getcontext().prec = decimal.getcontext().prec, 3
            return precision

        def process():
            decimal.setcontext(decimal.Context(prec=12))
            return [_context.variables_for_call().run(call) for _ in range(2)]

        self.assertEqual(contextvars.Context().run(process), [12, 12])
