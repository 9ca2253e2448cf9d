import asyncio
import inspect
import functools
import json
import subprocess
import sys
import tempfile
import threading
import traceback
import unittest

import coflux as cf
from coflux import _errors, _failures, _handles
from coflux._runtime._reporting import _traceback


@cf.task()
def add(a, b=10, c=100):
    """Adds."""
    return a + b + c


@cf.workflow()
async def echo(x):
    return x


def pack_arguments(target, *args, **kwargs):
    return target.parameters.pack(target.name, args, kwargs)


class TargetTest(unittest.TestCase):
    def test_plain_calls_run_the_function(self):
        self.assertEqual(add(1), 111)
        self.assertEqual(add(1, c=2), 13)
        self.assertEqual(echo(3), 3)
        self.assertEqual((add.__name__, add.__doc__, add.module), ("add", "Adds.", __name__))

    def test_handles_and_assets_require_a_run(self):
        for call in [
            lambda: cf.Execution("x", "m", "t").result(),
            lambda: cf.Input("x").poll(),
            lambda: cf.select([cf.Input("x")]),
            lambda: cf.Asset("a", cf.AssetMetadata(None, 0, 0)).entries,
            lambda: cf.AssetEntry("p", "b", 0, {}).restore(),
        ]:
            with self.assertRaisesRegex(
                RuntimeError, "belongs to a run, and this process is not part of one$"
            ):
                call()

    def test_binding(self):
        self.assertEqual(pack_arguments(add, 1), [1])
        self.assertEqual(pack_arguments(add, 1, c=5), [1, 10, 5])
        self.assertEqual(pack_arguments(add, a=1, b=2), [1, 2])
        for args, kwargs, text in [
            ((), {}, "missing the argument 'a'"),
            ((1, 2, 3, 4), {}, "takes 3 arguments but 4 were given"),
            ((1,), {"a": 2}, "multiple values"),
            ((1,), {"z": 2}, "unexpected keyword argument 'z'"),
        ]:
            with self.assertRaisesRegex(TypeError, text):
                pack_arguments(add, *args, **kwargs)

    def test_stubs(self):
        @cf.stub("other.mod", name="remote", type="workflow", retries=1)
        def stub(a, b=2):
            return a + b

        self.assertEqual(
            (stub.module, stub.name, stub.kind, stub(1)), ("other.mod", "remote", "workflow", 3)
        )
        self.assertEqual((pack_arguments(stub, a=1), stub.options.retries), ([1], cf.Retries(1)))
        with self.assertRaisesRegex(ValueError, "'task' or 'workflow', not 'x'"):
            cf.stub("m", type="x")
        with self.assertRaisesRegex(TypeError, "name of the target's module"):
            cf.stub(stub)

    def test_definition(self):
        @cf.task(cache=cf.Cache(5, params="b"), memo=False, wait="a", requires={"x": True})
        def target(a: int, b="x", c=object()):
            """Example docstring."""

        definition = target.definition
        self.assertRegex(definition["cache"].pop("version"), r"^\+[0-9a-f]{16}$")
        self.assertEqual(
            definition,
            {
                "module": __name__,
                "name": "target",
                "type": "task",
                "signature": "(a,b=,c=)",
                "wait_for": [0],
                "requires": {"x": ["true"]},
                "cache": {"params": [1], "max_age_ms": 5000},
                "instruction": "Example docstring.",
                "parameters": [
                    {
                        "name": "a",
                        "annotation": "int",
                        "default": None,
                        "schema": {"type": "integer"},
                    },
                    {"name": "b", "annotation": None, "default": '"x"'},
                    {"name": "c", "annotation": None, "default": None, "optional": True},
                ],
            },
        )

    def test_default_that_json_would_change_is_left_to_python(self):
        @cf.task
        def target(a={1: 19}, b=[(1, 2)], c={"x": [1.5, None]}):
            pass

        optional = [p.get("optional") for p in target.definition["parameters"]]
        self.assertEqual(optional, [True, True, None])

    def test_form_shows_defaults_that_are_constant_and_not_secret(self):
        import dataclasses
        import datetime
        import decimal
        import pathlib

        hidden = dataclasses.make_dataclass("Login", [("key", str, dataclasses.field(repr=False))])
        for default, expected in [
            (datetime.date(2027, 1, 1), '"2027-01-01"'),
            ([decimal.Decimal("1.50")], '["1.50"]'),
            ({"b", "a"}, '["a","b"]'),
            (float("inf"), '"inf"'),
            (pathlib.Path("in/a.csv"), '"in/a.csv"'),
            (pathlib.Path.cwd(), None),
            (datetime.datetime(2027, 1, 1, microsecond=5), None),
            (hidden("secret"), None),
            (object(), None),
        ]:
            with self.subTest(default=default):
                target = cf.task(name="shown")(lambda x=default: x)
                self.assertEqual(target.definition["parameters"][0].get("formDefault"), expected)

    def test_call_in_a_running_loop_returns_a_coroutine(self):
        async def main():
            return await echo(4)

        self.assertEqual(asyncio.run(main()), 4)

    def test_decorated_functions(self):
        @functools.wraps(add.fn)
        def outer(*args, **kwargs):
            return add.fn(*args, **kwargs) + 1

        target = cf.task()(outer)
        self.assertEqual(
            (pack_arguments(target, 1, c=5), target(1), target.name), ([1, 10, 5], 112, "add")
        )
        with self.assertRaisesRegex(TypeError, "only functions can be tasks"):
            cf.task()("name")

    def test_all_kinds_of_parameters(self):
        """Packing and unpacking yields the same arguments as a plain call."""

        def all_kinds(a, b=2, /, c=3, *rest, d, e=5, **others):
            return a, b, c, rest, d, e, others

        functions = [
            all_kinds,
            lambda *a: a,
            lambda **k: k,
            lambda *, k=1: k,
            lambda p, /: p,
            lambda a, *, b: (a, b),
            functools.partial(all_kinds, 1, d=4),
            max,
            staticmethod(lambda a: a),
            "{} {}".format,
        ]
        calls = [
            ((1,), {"d": 4}),
            ((1, 2, 3, 4, 5), {"d": 0, "f": 6, "a": 7}),
            ((1,), {"c": 0, "d": 0, "rest": 1}),
            ((), {}),
            ((1, 2), {}),
            ((1,), {"k": 2}),
            ((), {"k": 2}),
            ((1,), {"b": 2}),
            (([1, 2],), {}),
            ((1,), {}),
        ]
        checked = 0
        for number, fn in enumerate(functions):
            target = cf.task(name="t")(fn)
            for args, kwargs in calls:
                try:
                    want = fn(*args, **kwargs)
                except (TypeError, IndexError):
                    continue
                args, kwargs = target.parameters.unpack(
                    "t", pack_arguments(target, *args, **kwargs)
                )
                self.assertEqual(fn(*args, **kwargs), want, (number, args, kwargs))
                checked += 1
        self.assertGreater(checked, 25)
        with self.assertRaisesRegex(
            TypeError, r"t\(\) takes the values of \*a as one list, not str"
        ):
            cf.task(name="t")(lambda *a: a).parameters.unpack("t", ["x"])

    def test_input_models(self):
        def fn(a: cf.Input[int], b: "cf.Input[str] | None", c: "Undefined", d, e: cf.Input):  # noqa: F821
            pass

        got = _handles.retype(fn, [cf.Input(str(i)) for i in range(5)])
        orig_classes = [getattr(x, "__orig_class__", None) for x in got]
        self.assertEqual(orig_classes, [cf.Input[int], cf.Input[str], None, None, None])
        self.assertEqual([x.id for x in got], list("01234"))
        self.assertEqual(_handles.retype(fn, [1, "x"]), [1, "x"])

    def test_exports(self):
        for name in cf.__all__:
            self.assertIsNotNone(getattr(cf, name))
        public = {n for n in dir(cf) if n[0] != "_" and not inspect.ismodule(getattr(cf, n))}
        self.assertEqual(public - set(cf.__all__), {"TYPE_CHECKING"})
        self.assertEqual(set(cf.__all__) - set(dir(cf)), set())
        self.assertRaises(AttributeError, lambda: cf.no_such_name)


class Declined(LookupError):
    def __init__(self, key, *, reason):
        super().__init__(f"no such key: {key}")
        self.key = key
        self.reason = reason


class ErrorTest(unittest.TestCase):
    def test_rebuilt_errors_have_both_classes(self):
        exc = _failures.rebuild("builtins.ZeroDivisionError", "no")
        self.assertIsInstance(exc, cf.ExecutionError)
        self.assertIsInstance(exc, ZeroDivisionError)
        self.assertEqual(
            (str(exc), exc.error_type, type(exc).__name__),
            ("no", "builtins.ZeroDivisionError", "ZeroDivisionError"),
        )
        self.assertEqual(_errors.type_name(exc), "builtins.ZeroDivisionError")
        self.assertIs(type(exc), type(_failures.rebuild("builtins.ZeroDivisionError", "again")))
        self.assertEqual(str(_failures.rebuild("builtins.KeyError", "k")), "k")

    def test_unknown_class_becomes_execution_error(self):
        for name in [
            "no.such.Module",
            "builtins.Exception",
            "builtins.int",
            "",
            "builtins.BaseException",
            "Bogus",
        ]:
            exc = _failures.rebuild(name, "text")
            self.assertIs(type(exc), cf.ExecutionError)
            self.assertEqual((str(exc), _errors.type_name(exc)), ("text", name))

    def test_exceptions_keep_their_class_and_contents(self):
        """This works for any __init__ signature, because __init__ is not called again."""
        decline = Declined("k7", reason="late")
        decline.lock = threading.Lock()
        for exc, contents in [
            (
                subprocess.CalledProcessError(7, ["sh"], "out", "x" * 5000),
                {"returncode": 7, "cmd": ["sh"], "stdout": "out"},
            ),
            (
                FileNotFoundError(2, "No such file", "f.csv"),
                {"errno": 2, "strerror": "No such file", "filename": "f.csv"},
            ),
            (KeyError("price"), {"args": ("price",)}),
            (json.JSONDecodeError("bad", "{", 1), {"msg": "bad", "pos": 1, "lineno": 1}),
            (
                UnicodeDecodeError("utf-8", b"\xff", 0, 1, "invalid"),
                {"object": b"\xff", "reason": "invalid"},
            ),
            (ModuleNotFoundError("no x", name="x"), {"name": "x"}),
            (SystemExit("fatal"), {"code": "fatal"}),
            (KeyboardInterrupt(), {"args": ()}),
            (asyncio.CancelledError(), {"args": ()}),
            (decline, {"key": "k7", "reason": "late", "args": ("no such key: k7",)}),
        ]:
            with self.subTest(type(exc).__name__):
                sent = json.loads(json.dumps(_traceback.describe(exc, None)))
                # The second round simulates propagation to the caller's caller.
                for _ in range(2):
                    got = _failures.rebuild(sent["type"], sent["message"], sent["exact"])
                    self.assertIsInstance(got, type(exc))
                    self.assertIsInstance(got, cf.ExecutionError)
                    self.assertEqual(str(got), str(exc))
                    self.assertEqual({name: getattr(got, name) for name in contents}, contents)
                    sent = _traceback.describe(got, None)
                self.assertLess(len(sent["exact"]), 16384)
                # Other adapters send only the type and the message.
                foreign = _failures.rebuild(sent["type"], sent["message"])
                self.assertIsInstance(foreign, type(exc))
                self.assertEqual(str(foreign), str(exc))

    @unittest.skipIf(sys.version_info < (3, 11), "needs ExceptionGroup")
    def test_exception_groups(self):
        group = ExceptionGroup("several", [Declined("k7", reason="late"), OSError(2, "no")])  # noqa: F821
        sent = _traceback.describe(group, None)
        got = _failures.rebuild(sent["type"], sent["message"], sent["exact"])
        self.assertEqual(
            [got.split(cls)[0].exceptions[0].args for cls in (Declined, OSError)],
            [("no such key: k7",), (2, "no")],
        )

    def test_tracebacks_end_at_the_line_that_failed(self):
        remote_traceback = 'Traceback (most recent call last):\n  File "/x/steps.py", line 3, in clean\n    row["price"]\n'
        exc = _failures.rebuild(
            "builtins.KeyError", "'price'", None, remote_traceback, "clean, step 2, on node b"
        )
        try:
            try:
                raise exc
            except KeyError as caught:
                self.assertIn(
                    "in clean, step 2, on node b", "".join(traceback.format_exception(caught))
                )
                raise ValueError("no prices") from caught
        except ValueError as caught:
            lines = [line.strip() for line in _traceback.text(caught).splitlines()]
        expected = [
            "raise exc",
            'File "", line 0, in clean, step 2, on node b',
            'File "/x/steps.py", line 3, in clean',
            'row["price"]',
            "KeyError: 'price'",
            "The above exception was the direct cause of the following exception:",
            "ValueError: no prices",
        ]
        self.assertEqual([line for line in lines if line in expected], expected)
        self.assertEqual(
            str(_failures.RemoteTraceback('  File "", line 0, in \n    KeyError: 1\n')),
            "\nKeyError: 1\n",
        )

    def test_classes_that_cannot_be_imported(self):
        """Such exceptions can be caught by their base classes, across any number of executions."""

        class Late(Declined):
            pass

        exc = Late("k7", reason="late")
        for _ in range(2):
            sent = _traceback.describe(exc, None)
            exc = _failures.rebuild(sent["type"], sent["message"], sent["exact"])
            self.assertTrue(isinstance(exc, Declined) and isinstance(exc, cf.ExecutionError))
            self.assertEqual(
                (exc.reason, type(exc).__name__, exc.error_type),
                ("late", "Late", _errors.type_name(Late("k", reason=""))),
            )
            self.assertFalse(any(name.startswith("_coflux_b") for name in vars(exc)))

    def test_causes(self):
        try:
            try:
                {}["url"]
            except KeyError as cause:
                raise RuntimeError("no configuration") from cause
        except RuntimeError as caught:
            exc = caught
        for step in ("first", "second"):
            sent = _traceback.describe(exc, None)
            # The engine forwards the frames without the message.
            frames = sent["traceback"].rpartition("RuntimeError: ")[0]
            exc = _failures.rebuild(sent["type"], sent["message"], sent["exact"], frames, step)
            self.assertTrue(isinstance(exc, RuntimeError) and isinstance(exc.__cause__, KeyError))
            self.assertEqual(exc.__cause__.args, ("url",))
            try:
                raise exc
            except RuntimeError as caught:
                exc = caught
        text = _traceback.text(exc)
        self.assertEqual(
            [
                text.count(part)
                for part in (
                    "in second",
                    "in first",
                    "KeyError: 'url'",
                    '{}["url"]',
                    "RuntimeError: no",
                )
            ],
            [1] * 5,
            text,
        )
        self.assertLess(text.index("in second"), text.index("in first"))
        self.assertIn("in first", "".join(traceback.format_exception(exc)))

    def test_execution_error_subclasses(self):
        class Local(cf.ExecutionError):
            pass

        self.assertTrue(_errors.type_name(Local("a", "b")).endswith("Local"))
        self.assertTrue(issubclass(cf.ExecutionTimeout, cf.ExecutionTerminated))


class ImportTest(unittest.TestCase):
    def test_package_avoids_slow_imports(self):
        """An executor's imports must not load slow modules or start threads."""
        code = (
            "import sys, coflux, coflux._runtime._executing._execute\n"
            "heavy = {'re', 'typing', 'inspect', 'dataclasses', 'threading', 'functools', 'enum', 'datetime', 'asyncio', 'json'}\n"
            "print(*sorted(heavy & set(sys.modules)))"
        )
        run = subprocess.run(
            [sys.executable, "-S", "-c", code], capture_output=True, text=True, check=True
        )
        self.assertEqual(run.stdout.split(), [])

    def test_sent_code_support_is_imported_lazily(self):
        """This includes the executors of served code, even if they use a Client."""
        code = (
            "import sys, coflux, coflux._runtime._executing._execute, coflux._runtime._executing._batch\n"
            "import coflux._runtime._reporting._traceback, coflux._parallel._map\n"
            "coflux.Client\n"
            "coflux._values._codec.serialize_all([1j], sys.argv[1], keyed=True)\n"
            "print(*(name.rpartition('.')[2] for name in sys.modules))"
        )
        with tempfile.TemporaryDirectory() as directory:
            loaded = subprocess.check_output([sys.executable, "-c", code, directory], text=True)
        unwanted = """cloudpickle _connect _packer _local_modules _by_value _classes _arrays
            _embedded _plain_calls _sent _sent_modules""".split()
        self.assertEqual(set(loaded.split()) & set(unwanted), set())
