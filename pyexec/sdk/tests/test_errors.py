"""Exceptions from tasks can be stored, copied, passed and matched by class like local ones."""

import copy
import dataclasses
import json
import pickle
import tempfile
import threading
import unittest

import wire_values

import coflux as cf
from coflux import _failures
from coflux._runtime._reporting import _traceback
from coflux._values import _codec


class StockError(Exception):
    """Plain pickle cannot rebuild it: its __init__ takes different arguments than Exception's."""

    def __init__(self, sku, missing):
        super().__init__(f"{sku}: {missing} missing")
        self.sku, self.missing = sku, missing
        self.lock = threading.Lock()


class PoolError(Exception):
    """Omits unpicklable attributes in __reduce__, like the exceptions of urllib3."""

    def __init__(self, pool, message):
        super().__init__(f"{pool}: {message}")
        self.pool = pool

    def __reduce__(self):
        return PoolError, (None, "")


class NameClashError(Exception):
    """Has the same attribute names as ExecutionError."""

    def __init__(self, error_type):
        self.error_type, self.error_message = error_type, 5


class CustomError(cf.ExecutionError):
    pass


@dataclasses.dataclass(frozen=True)
class FrozenError(Exception):
    code: int


@dataclasses.dataclass
class Report:
    errors: list


def as_remote_error(exc):
    """Returns the exception as the caller of the failed task receives it."""
    error = json.loads(json.dumps(_traceback.describe(exc, None)))
    return _failures.rebuild(
        error["type"], error["message"], error["exact"], error["traceback"], "clean, step 2"
    )


def round_trip(value):
    with tempfile.TemporaryDirectory() as directory:
        return _codec.deserialize(json.loads(json.dumps(wire_values.serialize(value, directory))))


class ErrorsAreValuesTest(unittest.TestCase):
    def test_caught_exceptions_can_be_copied_pickled_and_passed(self):
        for exc in (ValueError("A"), KeyError("k"), FileNotFoundError(2, "no", "f.csv"), StockError("A", 3), NameClashError("t"), CustomError("a", "b"),
                    FrozenError(5), MemoryError(), cf.ExecutionTimeout("late"), cf.ExecutionCancelled()):  # fmt: skip
            for duplicate in (
                copy.copy,
                copy.deepcopy,
                lambda e: pickle.loads(pickle.dumps(e)),
                round_trip,
                lambda e: round_trip(Report([e])).errors[0],
            ):
                with self.subTest(type(exc).__name__):
                    got = duplicate(as_remote_error(exc))
                    self.assertIs(type(got), type(exc))
                    self.assertEqual((str(got), got.args), (str(exc), exc.args))
                    self.assertEqual(
                        vars(got),
                        {name: value for name, value in vars(exc).items() if name != "lock"},
                    )
                    self.assertIn("in clean, step 2", str(got.__cause__))

    def test_custom_exceptions_keep_their_causes_and_nested_exceptions(self):
        exc = StockError("A", 3)
        exc.pool = PoolError("host", "down")
        exc.__cause__, exc.parent = KeyError("A"), StockError("B", 1)
        exc.parent.parts = [exc]
        for got in (round_trip([exc])[0], round_trip({"e": exc})["e"], as_remote_error(exc)):
            self.assertEqual((got.sku, got.missing, str(got)), ("A", 3, "A: 3 missing"))
            self.assertEqual((got.parent.parts[0].missing, str(got.pool)), (3, "host: down"))
        got = round_trip(exc)
        self.assertEqual(got.__cause__.args, ("A",))
        self.assertIs(got.parent.parts[0], got)

        class Local(Exception):
            pass

        with self.assertRaisesRegex(TypeError, "a Local, which cannot be sent to another process"):
            round_trip(Local("x"))

    def test_proxy_class_equals_the_original(self):
        for exc in (ValueError("A"), StockError("A", 3)):
            error_class = type(as_remote_error(exc))
            self.assertEqual({type(exc): "handled"}.get(error_class), "handled")
            self.assertTrue(
                error_class == type(exc)
                and type(exc) == error_class
                and error_class != KeyError
                and error_class in (KeyError, type(exc))
            )
        self.assertIs(type(type(as_remote_error(ValueError("A")))("row 3: A")), ValueError)

    def test_exceptions_match_their_class_and_execution_error(self):
        for exc, error_classes in [
            (MemoryError(), (MemoryError, cf.ExecutionError)),
            (CustomError("a", "b"), (CustomError,)),
            (cf.ExecutionTimeout(), (TimeoutError, cf.ExecutionTerminated)),
        ]:
            for error_class in error_classes:
                with self.assertRaises(error_class):
                    raise as_remote_error(exc)
        exc = as_remote_error(NameClashError("t"))
        self.assertEqual((exc.error_type, exc.error_message, str(exc)), ("t", 5, "t"))

    def test_pydantic_validation_errors(self):
        """Only pydantic itself can create its ValidationError."""
        try:
            import pydantic
        except ImportError:
            self.skipTest("pydantic is not installed")

        class Item(pydantic.BaseModel):
            n: int

        for invalid_input in ("x", "x" * 100_000, list(range(100_000)), {"a": threading.Lock()}):
            with self.assertRaises(pydantic.ValidationError) as raised:
                Item(n=invalid_input)
            for _ in range(2):
                exc = as_remote_error(raised.exception)
                self.assertIs(type(exc), pydantic.ValidationError)
                self.assertEqual((exc.error_count(), exc.errors()[0]["loc"]), (1, ("n",)))
                raised.exception = exc
            self.assertEqual(round_trip(exc).error_count(), 1)


if __name__ == "__main__":
    unittest.main()
