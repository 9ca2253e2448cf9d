"""Exceptions that came out of a task are used like any others: kept, copied, passed on and compared
by their class.
"""

import copy
import dataclasses
import json
import pickle
import tempfile
import threading
import unittest

import coflux as cf
from coflux import _failures
from coflux._runtime import _traceback
from coflux._serialization import _codec


class StockError(Exception):
    """pickle alone cannot make it again: its __init__ wants other arguments than Exception's."""

    def __init__(self, sku, missing):
        super().__init__(f"{sku}: {missing} missing")
        self.sku, self.missing = sku, missing
        self.lock = threading.Lock()


class PoolError(Exception):
    """Leaves out what pickle alone cannot write, as those of urllib3."""

    def __init__(self, pool, message):
        super().__init__(f"{pool}: {message}")
        self.pool = pool

    def __reduce__(self):
        return PoolError, (None, "")


class Typed(Exception):
    """Has attributes of the names that ExecutionError uses."""

    def __init__(self, error_type):
        self.error_type, self.error_message = error_type, 5


class Own(cf.ExecutionError):
    pass


@dataclasses.dataclass(frozen=True)
class Frozen(Exception):
    code: int


@dataclasses.dataclass
class Report:
    errors: list


def caught(exc):
    """The exception as whoever waits for the task that raised it gets it."""
    error = json.loads(json.dumps(_traceback.describe(exc, None)))
    return _failures.rebuild(
        error["type"], error["message"], error["exact"], error["traceback"], "clean, step 2"
    )


def passed(value):
    with tempfile.TemporaryDirectory() as directory:
        return _codec.deserialize(json.loads(json.dumps(_codec.serialize(value, directory))))


class ErrorsAreValuesTest(unittest.TestCase):
    def test_caught_ones_can_be_copied_pickled_and_passed_on(self):
        for exc in (ValueError("A"), KeyError("k"), FileNotFoundError(2, "no", "f.csv"), StockError("A", 3), Typed("t"), Own("a", "b"),
                    Frozen(5), MemoryError(), cf.ExecutionTimeout("late"), cf.ExecutionCancelled()):  # fmt: skip
            for again in (
                copy.copy,
                copy.deepcopy,
                lambda e: pickle.loads(pickle.dumps(e)),
                passed,
                lambda e: passed(Report([e])).errors[0],
            ):
                with self.subTest(type(exc).__name__):
                    got = again(caught(exc))
                    self.assertIs(type(got), type(exc))
                    self.assertEqual((str(got), got.args), (str(exc), exc.args))
                    self.assertEqual(
                        vars(got),
                        {name: value for name, value in vars(exc).items() if name != "lock"},
                    )
                    self.assertIn("in clean, step 2", str(got.__cause__))

    def test_own_ones_are_passed_with_their_causes_and_friends(self):
        exc = StockError("A", 3)
        exc.pool = PoolError("host", "away")
        exc.__cause__, exc.parent = KeyError("A"), StockError("B", 1)
        exc.parent.parts = [exc]
        for got in (passed([exc])[0], passed({"e": exc})["e"], caught(exc)):
            self.assertEqual((got.sku, got.missing, str(got)), ("A", 3, "A: 3 missing"))
            self.assertEqual((got.parent.parts[0].missing, str(got.pool)), (3, "host: away"))
        got = passed(exc)
        self.assertEqual(got.__cause__.args, ("A",))
        self.assertIs(got.parent.parts[0], got)

        class Local(Exception):
            pass

        with self.assertRaisesRegex(TypeError, "a Local, which cannot leave its process"):
            passed(Local("x"))

    def test_their_class_stands_for_the_original(self):
        for exc in (ValueError("A"), StockError("A", 3)):
            kind = type(caught(exc))
            self.assertEqual({type(exc): "handled"}.get(kind), "handled")
            self.assertTrue(
                kind == type(exc)
                and type(exc) == kind
                and kind != KeyError
                and kind in (KeyError, type(exc))
            )
        self.assertIs(type(type(caught(ValueError("A")))("row 3: A")), ValueError)

    def test_they_match_their_class_and_ours(self):
        for exc, kinds in [
            (MemoryError(), (MemoryError, cf.ExecutionError)),
            (Own("a", "b"), (Own,)),
            (cf.ExecutionTimeout(), (TimeoutError, cf.ExecutionTerminated)),
        ]:
            for kind in kinds:
                with self.assertRaises(kind):
                    raise caught(exc)
        exc = caught(Typed("t"))
        self.assertEqual((exc.error_type, exc.error_message, str(exc)), ("t", 5, "t"))

    def test_models_that_do_not_fit(self):
        """Only pydantic itself can make its ValidationError."""
        try:
            import pydantic
        except ImportError:
            self.skipTest("pydantic is not installed")

        class Item(pydantic.BaseModel):
            n: int

        for given in ("x", "x" * 100_000, list(range(100_000)), {"a": threading.Lock()}):
            with self.assertRaises(pydantic.ValidationError) as raised:
                Item(n=given)
            for _ in range(2):
                exc = caught(raised.exception)
                self.assertIs(type(exc), pydantic.ValidationError)
                self.assertEqual((exc.error_count(), exc.errors()[0]["loc"]), (1, ("n",)))
                raised.exception = exc
            self.assertEqual(passed(exc).error_count(), 1)


if __name__ == "__main__":
    unittest.main()
