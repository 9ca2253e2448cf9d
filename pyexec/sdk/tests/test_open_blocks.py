"""Tests which waits of a released workflow are inside a block that an interruption would run."""

import contextlib
import sys
import unittest

from coflux._durable._open_blocks import _is_in_block


def wait():
    return _is_in_block(sys._getframe(1))


class OpenBlocksTest(unittest.TestCase):
    def test_with(self):
        self.assertFalse(wait())
        with contextlib.nullcontext():
            self.assertTrue(wait())

            def defined_inside():
                try:
                    return wait()
                except ValueError:
                    raise

        self.assertFalse(defined_inside())
        self.assertFalse(wait())

    def test_finally(self):
        try:
            self.assertTrue(wait())
            raise ValueError
        except ValueError:
            self.assertTrue(wait())
        finally:
            self.assertFalse(wait())

    def test_except(self):
        try:
            self.assertFalse(wait())
        except Exception:
            raise
        try:
            self.assertTrue(wait())
        except (ValueError, KeyboardInterrupt):
            raise
        else:
            self.assertFalse(wait())
