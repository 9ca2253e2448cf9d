import datetime
import inspect
import re
import unittest
from collections.abc import Iterator

import coflux as cf
from coflux._definitions._arguments import encode
from coflux._definitions._rows import CallOption
from coflux._definitions._table import OPTIONS

BACKOFF = {"backoff_min_ms": 5000, "backoff_max_ms": 600_000, "exponential": True}


def wire(**options):
    @cf.task(**options)
    def target(a, b, c):
        pass

    return encode(target.options)


class TableTest(unittest.TestCase):
    def test_signatures_and_docstrings_match_the_table(self):
        declared = set()
        for decorator in (cf.task, cf.workflow, cf.stub):
            parameters = dict(inspect.signature(decorator).parameters)
            documented = re.findall(r"^(\w+): ", inspect.getdoc(decorator), re.MULTILINE)
            self.assertCountEqual(documented, parameters, f"the docstring of {decorator.__name__}")
            for name in parameters.keys() - {"module", "type"}:
                declared.add(name)
                with self.subTest(decorator=decorator.__name__, option=name):
                    self.assertIn(name, list(OPTIONS), "add a row to _definitions/_table.py")
                    self.assertIs(parameters[name].default, OPTIONS[name].default)
        self.assertEqual(declared, set(OPTIONS))

    def test_rows_refer_to_options(self):
        for option in OPTIONS.values():
            self.assertLessEqual({*option.requires, *option.conflicts}, set(OPTIONS), option.name)

    def test_with_methods_take_the_types_of_task(self):
        types = inspect.signature(cf.task).parameters
        for method in [name for name in vars(cf.Target) if name.startswith("with_")]:
            name = method.removeprefix("with_")
            parameter = inspect.signature(getattr(cf.Target, method)).parameters[name]
            self.assertIsInstance(OPTIONS[name], CallOption)
            self.assertEqual(
                parameter.annotation.removesuffix(" | None"),
                types[name].annotation.removesuffix(" | None"),
            )


class OptionsTest(unittest.TestCase):
    def test_hints_go_by_meaning(self):
        for decorator, name, hint in [
            (cf.workflow, "cron", ": did you mean schedule?"),
            (cf.task, "cron", ": schedule= is only for @workflow"),
            (cf.task, "durable", ": durable= is only for @workflow"),
            (cf.task, "time_limit", ": did you mean timeout?"),
            (cf.task, "timeuot", ": did you mean timeout?"),
            (cf.task, "rate_limit", ': use rate={"api": "10/m"}'),
            (cf.workflow, "owner", "'owner'"),
        ]:
            with self.subTest(name), self.assertRaises(TypeError) as caught:
                decorator(**{name: 1})
            self.assertTrue(str(caught.exception).endswith(hint), caught.exception)

    def test_hints_name_real_options(self):
        from coflux._base._foreign_names import _ADVICE, _OPTIONS, NAMES

        real = {*inspect.signature(cf.task).parameters, *inspect.signature(cf.workflow).parameters}
        self.assertLessEqual(set(_OPTIONS.values()), real)
        self.assertFalse(real & {*_OPTIONS, *_ADVICE})
        self.assertFalse([name for name in NAMES if hasattr(cf, name)])

    def test_hint_for_a_foreign_import(self):
        with self.assertRaisesRegex(ImportError, "'flow' from 'coflux': use workflow"):
            from coflux import flow  # noqa: F401

    def test_reuse_process(self):
        for value, calls in [(False, 0), (True, 10_000), (0, 0), (500, 500)]:
            with self.subTest(value):
                self.assertEqual(cf.task(reuse_process=value)(lambda: None).reuse, calls)
        for invalid in ("reuse", -1, 2.5, 10_000_000):
            with (
                self.subTest(invalid),
                self.assertRaisesRegex(
                    ValueError,
                    "^reuse_process cannot be .*Use True, or the maximum number of calls",
                ),
            ):
                cf.task(reuse_process=invalid)

    def test_keep_limits(self):
        for decorator in (cf.task, cf.workflow):
            for value in (None, True, False):
                target = decorator(concurrency={"a": 1}, keep_limits=value)(lambda: None)
                self.assertIs(target.keep_limits, value)
            with self.assertRaisesRegex(TypeError, "must be True or False, not 'yes'"):
                decorator(concurrency={"a": 1}, keep_limits="yes")
            with self.assertRaisesRegex(TypeError, "add concurrency="):
                decorator(rate={"a": "1/s"}, keep_limits=True)

    def test_wire(self):
        minute = datetime.timedelta(minutes=1)
        for options, want in [
            ({}, {}),
            ({"wait": True}, {"wait_for": [0, 1, 2]}),
            ({"wait": "c, a"}, {"wait_for": [0, 2]}),
            ({"wait": ["b"]}, {"wait_for": [1]}),
            ({"cache": True}, {"cache": {"params": True}}),
            ({"cache": 1.5}, {"cache": {"params": True, "max_age_ms": 1500}}),
            ({"cache": minute}, {"cache": {"params": True, "max_age_ms": 60000}}),
            ({"cache": 0}, {}),
            ({"cache": datetime.timedelta(0)}, {}),
            ({"cache": False}, {}),
            (
                {"cache": cf.Cache(0, params="c,a", namespace="n", version="v")},
                {"cache": {"params": [2, 0], "max_age_ms": 0, "namespace": "n", "version": "v"}},
            ),
            ({"cache": cf.Cache(namespace="", params=[])}, {"cache": {"params": []}}),
            ({"retries": 3}, {"retries": {"limit": 3, **BACKOFF}}),
            ({"retries": True}, {"retries": BACKOFF}),
            (
                {"retries": cf.Retries(2, backoff=(0, minute))},
                {"retries": {"limit": 2, "backoff_max_ms": 60000}},
            ),
            ({"retries": cf.Retries(0)}, {}),
            ({"retries": 0}, {}),
            ({"retries": False}, {}),
            ({"defer": True}, {"defer": {"params": True}}),
            ({"defer": False}, {}),
            ({"defer": cf.Defer(params="b")}, {"defer": {"params": [1]}}),
            ({"memo": True}, {"memo": True}),
            ({"memo": False}, {"memo": False}),
            ({"memo": "b"}, {"memo": [1]}),
            (
                {"requires": {"gpu": True, "os": "linux", "zone": ["a", "b"], "x": []}},
                {"requires": {"gpu": ["true"], "os": ["linux"], "zone": ["a", "b"], "x": []}},
            ),
            ({"requires": {}}, {}),
            ({"restart": False}, {"restart": False}),
            ({"restart": True}, {}),
            ({"streams": cf.Streams(buffer=None)}, {"streams": {"buffer": None}}),
            ({"streams": None}, {}),
            (
                {"streams": cf.Streams(buffer=5, timeout=minute)},
                {"streams": {"buffer": 5, "timeout_ms": 60000}},
            ),
            ({"delay": 0.0019, "timeout": minute}, {"delay": 1, "timeout": 60000}),
            ({"lease": minute}, {"lease": 60000}),
        ]:
            with self.subTest(options=options):
                self.assertEqual(wire(**options), want)

    def test_flags(self):
        """A boolean option is sent under its own name, and only if it is enabled."""

        def target():
            pass

        seen = set()
        for decorator in (cf.task, cf.workflow):
            for name, parameter in inspect.signature(decorator).parameters.items():
                if (
                    parameter.annotation == "bool"
                    and parameter.default is False
                    and name not in ("strict", "inline")
                ):
                    # The execution itself reports strict, and each direct call reports inline.
                    seen.add(name)
                    with self.subTest(decorator=decorator.__name__, option=name):
                        self.assertEqual(
                            encode(decorator(**{name: True})(target).options), {name: True}
                        )
                        self.assertEqual(encode(decorator(**{name: False})(target).options), {})
        self.assertLessEqual({"recurrent", "durable"}, seen)

    def test_inline_takes_only_retries(self) -> None:
        def step() -> None:
            pass

        def rows() -> Iterator[int]:
            yield 1

        inline = cf.task(inline=True, retries=2, name="renamed")(step)
        self.assertIsNone(inline.with_retries(1)())
        for name in inspect.signature(cf.task).parameters.keys() - {"inline", "retries", "name"}:
            with self.subTest(option=name):
                with self.assertRaisesRegex(TypeError, f"inline=True cannot have {name}="):
                    cf.task(inline=True, **{name: "set"})
        with self.assertRaisesRegex(TypeError, "inline=True cannot have timeout="):
            inline.with_timeout(1)
        with self.assertRaisesRegex(TypeError, "a task with yield cannot be inline"):
            cf.task(inline=True)(rows)
        with self.assertRaises(TypeError):
            cf.task(durable=True)

    def test_all_durations_accept_the_same_formats(self):
        def target():
            pass

        def describe(time):
            declared = cf.workflow(
                cache=time,
                delay=time,
                timeout=time,
                lease=time,
                linger=time,
                limits={"cpu": time},
                retries=cf.Retries(1, backoff=(time, time)),
                streams=cf.Streams(timeout=time),
                every=time,
                catch_up=time,
                jitter=time,
                expires=time,
                late_after=time,
                deadline=time,
            )(target)
            return (
                encode(declared.options),
                declared.linger,
                declared.limits,
                declared.schedule,
                declared.watch,
            )

        for time in (
            "90m",
            "1h30m",
            "1.5h",
            "5399s1000ms",
            "0.0625d",
            datetime.timedelta(minutes=90),
        ):
            with self.subTest(time=time):
                self.assertEqual(describe(time), describe(5400))

    def test_invalid_values_are_rejected(self):
        for options, error_type, pattern in [
            ({"wait": "z"}, ValueError, r"Unrecognised parameter in wait \(z\)"),
            ({"memo": ["z"]}, ValueError, r"Unrecognised parameter in memo \(z\)"),
            (
                {"cache": "long"},
                ValueError,
                "cache must be a duration such as '30s', .* not 'long'",
            ),
            (
                {"timeout": "60"},
                ValueError,
                "timeout must be a duration such as '30s', .* not '60'",
            ),
            ({"timeout": "1h "}, ValueError, "timeout must be a duration such as"),
            ({"timeout": "999999999999d"}, ValueError, "timeout is too long"),
            (
                {"delay": [1]},
                TypeError,
                "delay must be a number of seconds, a string such as '15m' or a timedelta",
            ),
            ({"timeout": -1}, ValueError, "timeout must be a non-negative duration, not -1"),
            ({"retries": "x"}, TypeError, "retries must be a number"),
            ({"defer": 5}, TypeError, "defer must be a bool or Defer"),
            ({"requires": {"a": [1]}}, TypeError, "requires must map names"),
            (
                {"requires": "gpu"},
                TypeError,
                "requires must be a dict such as {\"gpu\": True}, not 'gpu'",
            ),
            ({"streams": 5}, TypeError, "streams must be Streams, not 5"),
            ({"colour": 1}, TypeError, "unexpected keyword argument 'colour'$"),
            (
                {"retry": 2},
                TypeError,
                "unexpected keyword argument 'retry': did you mean retries\\?$",
            ),
            ({"rates": {}}, TypeError, "did you mean rate\\?$"),
        ]:
            with self.subTest(options=options), self.assertRaisesRegex(error_type, pattern):
                wire(**options)
        with self.assertRaisesRegex(ValueError, r"Unrecognised parameter in Cache.params \(z\)"):
            wire(cache=cf.Cache(params="z"))
        with self.assertRaisesRegex(TypeError, "a workflow's memo"):
            cf.workflow(memo="a")
        with self.assertRaisesRegex(TypeError, "numbers: a task with yield cannot be recurrent"):

            @cf.task(recurrent=True)
            def numbers():
                yield 1

        for make in (
            lambda: cf.Streams(buffer=-1),
            lambda: cf.Streams(buffer=True),
            lambda: cf.Streams(timeout=0),
            lambda: cf.Retries(-1),
            lambda: cf.Retries(backoff=(2, 1)),
            lambda: cf.Retries(True),
            lambda: cf.Retries(backoff=(0, 1), exponential=True),
            lambda: cf.Retries(backoff=(60, "1m"), exponential=True),
        ):
            self.assertRaises(ValueError, make)

    def test_exponential_backoff(self):
        import pickle

        linear = cf.Retries(2, exponential=False)
        exponential = cf.Retries(2, exponential=True)
        self.assertEqual(exponential.wire(), {**linear.wire(), "exponential": True})
        self.assertNotEqual(linear, exponential)
        self.assertRaisesRegex(TypeError, "True or False", cf.Retries, exponential=2)
        self.assertEqual(list(linear.__getstate__()), ["limit", "backoff", "when"])
        for retries in (linear, exponential):
            self.assertEqual(pickle.loads(pickle.dumps(retries)), retries)

    def test_item_of_a_batch_continues_its_exponential_backoff(self):
        from coflux._parallel._batching import with_one_fewer_retry

        @cf.task
        def fetch(): ...

        for maximum, minimum in ((300, 20), (30, 15), (15, 10)):
            target = fetch.with_retries(cf.Retries(3, backoff=(10, maximum), exponential=True))
            self.assertEqual(
                with_one_fewer_retry(target).options.retries,
                cf.Retries(2, backoff=(minimum, maximum), exponential=True),
            )

    def test_when(self):
        for when, want in [
            (None, [None, None]),
            (OSError, [True, False]),
            ((KeyError, OSError), [True, False]),
            (lambda exc: "x" in str(exc), [True, False]),
        ]:
            retries = cf.Retries(when=when)
            self.assertEqual(
                [retries.accepts(OSError("x")), retries.accepts(ValueError("y"))], want
            )
        for when in (5, "OSError", (OSError, 5), ()):
            if when != ():
                with self.assertRaisesRegex(TypeError, "^Invalid 'when' argument: "):
                    cf.Retries(when=when)

    def test_with_methods_return_copies(self):
        @cf.task(retries=1)
        def target(a):
            return a

        changed = target.with_cache(5).with_defer(True).with_memo("a").with_delay(1).with_timeout(2)
        changed = (
            changed.with_requires({"x": "y"})
            .with_retries(cf.Retries(7, backoff=(0, 0)))
            .with_streams(cf.Streams())
        )
        self.assertRaises(TypeError, target.with_streams, None)
        self.assertEqual(encode(target.options), {"retries": {"limit": 1, **BACKOFF}})
        self.assertEqual(
            encode(changed.options),
            {
                "cache": {"params": True, "max_age_ms": 5000},
                "retries": {"limit": 7},
                "defer": {"params": True},
                "memo": [0],
                "requires": {"x": ["y"]},
                "delay": 1000,
                "timeout": 2000,
                "streams": {"buffer": 0},
            },
        )
        self.assertEqual(
            (changed(3), changed.name, changed.module, changed.fn),
            (3, "target", __name__, target.fn),
        )

    def test_option_objects_are_immutable_values(self):
        cache = cf.Cache(5, params=["a"])
        self.assertEqual(cache, cf.Cache(5, params=("a",)))
        self.assertEqual(hash(cache), hash(cf.Cache(5, params=("a",))))
        self.assertNotEqual(cf.Cache(), cf.Defer())
        self.assertEqual(
            repr(cf.Retries(2)), "Retries(limit=2, backoff=(5, 600), exponential=True, when=None)"
        )
        for change in (
            lambda: setattr(cache, "max_age", 6),
            lambda: delattr(cache, "max_age"),
            lambda: setattr(cache, "x", 6),
        ):
            self.assertRaises(AttributeError, change)
        import copy

        self.assertEqual(copy.deepcopy(cache), cache)
