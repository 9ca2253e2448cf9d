"""An exception keeps whatever its own pickling keeps."""

import contextlib
import io
import tempfile
import threading
import unittest

import wire_values

from coflux import _errors, _failures
from coflux._values import _codec


class Converted(Exception):
    """Like psycopg's errors, it replaces a native result with a dict, in place."""

    def __init__(self, *args):
        super().__init__(*args)
        self.info = threading.Lock()

    def __reduce__(self):
        self.info = {"constraint": "users_pkey"}
        return super().__reduce__()


class Rebuilt(Exception):
    def __init__(self, code):
        super().__init__(f"code {code}")
        self.code, self.describe = code, lambda: f"was {code}"

    def __reduce__(self):
        return Rebuilt, (self.code,)


class Slotted(Exception):
    __slots__ = ("code", "unset")

    def __init__(self, code):
        self.code = code


def raised(exc):
    return _failures.rebuild(_errors.type_name(exc), str(exc), _failures.pack(exc))


def wrapped(exc):
    outer = RuntimeError("outer")
    outer.orig = exc
    return raised(outer).orig


def returned(exc):
    with tempfile.TemporaryDirectory() as directory:
        return _codec.deserialize(wire_values.serialize(exc, directory))


class ExceptionStateTest(unittest.TestCase):
    def test_own_pickling(self):
        for send in (raised, wrapped, returned):
            with self.subTest(send.__name__):
                original = Converted("duplicate")
                self.assertEqual(send(send(original)).info, {"constraint": "users_pkey"})
                self.assertNotIsInstance(original.info, dict)
                self.assertEqual(send(send(Slotted(3))).code, 3)
                error = Rebuilt(7)
                error.added = "later"  # its own pickling would lose this
                error = send(send(error))
                self.assertEqual((error.describe(), error.added), ("was 7", "later"))

    def test_omitted_attribute_explains_itself(self):
        error = KeyError("a")
        error.rows = list(range(10_000))
        with self.assertRaisesRegex(AttributeError, "'rows' of this KeyError was not sent"):
            raised(error).rows
        with self.assertRaisesRegex(AttributeError, "has no attribute 'other'"):
            raised(error).other

    def test_large_state_gets_a_warning(self):
        error = KeyError(list(range(10_000)))
        error.rows = error.args[0]
        with contextlib.redirect_stderr(io.StringIO()) as output:
            raised(error)
        self.assertRegex(output.getvalue(), r"without its args\[0\].*\n.*without its rows")

    def test_long_diagnostics_are_shortened(self):
        error = KeyError("a")
        error.info = {"detail": b"x" * 10_000, "constraint": b"users_pkey"}
        self.assertEqual(raised(error).info["constraint"], b"users_pkey")

    def test_state_that_the_node_has_dropped(self):
        with self.assertRaisesRegex(AttributeError, "contains a secret"):
            _failures.rebuild("builtins.KeyError", "***").info

    def test_slot_named_args(self):
        self.assertEqual(raised(SlottedArgs("x")).args, ("x",))


class SlottedArgs(Exception):
    """Like the exceptions of pyparsing."""

    __slots__ = ("args",)

    def __init__(self, message):
        self.args = (message,)
