"""An exception keeps whatever its own pickling keeps."""

import contextlib
import io
import tempfile
import threading
import traceback
import unittest
import urllib.error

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


class Forwarding(Exception):
    def __init__(self):
        self.response = threading.Lock()

    def __getattr__(self, name):
        return getattr(self.__dict__["response"], name)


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

    def test_error_that_forwards_to_an_omitted_attribute(self):
        error = raised(Forwarding())
        self.assertFalse(hasattr(error, "locked"))
        self.assertIn("Forwarding", traceback.format_exception(error)[-1])

    def test_http_error_without_its_connection(self):
        def unwrapped(exc):
            return _failures.unwrap(raised(exc))

        for send in (raised, wrapped, returned, unwrapped):
            with self.subTest(send.__name__), tempfile.TemporaryFile() as connection:
                original = urllib.error.HTTPError("http://shop/", 503, "Busy", {}, connection)
                error = send(send(original))
                self.assertIn("503: Busy", "".join(traceback.format_exception(error)))
                self.assertEqual(error.code, 503)
                with self.assertRaisesRegex(RuntimeError, "body of this response was not sent"):
                    error.read()
                error.close()
                original.close()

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
