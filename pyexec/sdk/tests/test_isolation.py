"""Which changes get an isolation warning. pyexec/isolation_test.go covers real processes."""

import importlib.util
import os
import sys
import tempfile
import textwrap
import unittest
from contextlib import ExitStack
from pathlib import Path
from unittest import mock

from coflux._definitions import _registry
from coflux._runtime._isolation._check import Check

SOURCE = """
import argparse, collections, contextvars, dataclasses, enum, functools, os, random, threading
from os import environ
from coflux import task, workflow
import iso_config as config

DRY, COUNT, NAN, ARGS, _token, _client, _ready = False, 0, float("nan"), None, None, None, False
ROWS, SEEN, CACHE, GROUPS = [], set(), {}, collections.defaultdict(list)
OPTIONS = {"dry": False, "url": "", "db": {"host": "live"}}
Status = enum.Enum("Status", "NEW PAID")

class Settings:
    level = 1
    def __init__(self): self.dry, self.url, self.client, self.status = False, "", None, Status.NEW
    def is_dry(self): return self.dry
    def connect(self):
        self.client = self.client or threading.Lock()
        self._calls = 1
    @functools.cached_property
    def size(self): return 5

@dataclasses.dataclass(slots=True)
class Point:
    x: int

class Proxy:
    def __getattribute__(self, name): raise SystemExit(name)

settings, proxy, point = Settings(), Proxy(), Point(1)
STOP, TENANT = threading.Event(), contextvars.ContextVar("tenant")

def logged(fn):
    @functools.wraps(fn)
    def wrapper(): return fn()
    return wrapper

@logged
def is_dry(): return DRY
HANDLERS = {"a": is_dry}

def token():
    global _token
    if _token is None: _token = "abc"
    return _token

def client():
    global _client
    _client = _client or threading.Lock()
    return _client

def set_up():
    global _ready
    _ready = True
    os.environ["ISO"] = "1"

def lookup(key):
    if key not in CACHE: CACHE[key] = 1
    return CACHE[key]

@task
def inner(): return config.NESTED

@workflow
def caller():
%s

@task
def callee(x=None):
%s
"""

ENV = "the environment variable ISO"
SET_DRY = "global DRY; DRY = True"
# The standard library stands for any library.
LIBRARY_SETS = "from unittest import mock; mock.patch.dict('os.environ', ISO='1').__enter__()"


def needs(name):
    return unittest.skipUnless(importlib.util.find_spec(name), f"needs {name}")


class IsolationTest(unittest.TestCase):
    def check(self, cases, act):
        """Each case has the bodies of the caller and the callee, and the name that is reported."""
        for caller, callee, name in cases:
            with self.subTest(caller=caller, callee=callee), ExitStack() as stack:
                directory = stack.enter_context(tempfile.TemporaryDirectory())
                bodies = tuple(textwrap.indent(body, "    ") for body in (caller, callee))
                Path(directory, "iso.py").write_text(SOURCE % bodies)
                Path(directory, "iso_config.py").write_text("STAGE = NESTED = 'live'")
                stack.enter_context(mock.patch.object(sys, "path", [directory, *sys.path]))
                stack.enter_context(mock.patch.dict(os.environ))
                stack.enter_context(mock.patch.dict(_registry._importable, clear=True))
                # A failure of the check must not pass for the absence of a warning.
                report = Check._report
                stack.enter_context(
                    mock.patch.object(Check, "_report", lambda c, found: report(c, [*found]))
                )
                for module in ("iso", "iso_config"):
                    stack.callback(sys.modules.pop, module, None)
                warnings = []
                act(importlib.import_module("iso"), warnings.append)
                self.assertEqual(len(warnings), bool(name), warnings)
                if name:
                    self.assertRegex(warnings[0], f"has changed {name}[, ]")

    def call(self, module, warn):
        check = Check(module.caller, False, warn)
        argument = module.caller.fn()
        for _ in range(2):
            check.before_call(module.callee, [argument])

    def finish(self, module, warn):
        argument = module.caller.fn()
        check = Check(module.callee, True, warn)
        check.watch_arguments([argument])
        self.assertTrue(check._arguments)
        check.finish(module.callee.fn(argument))

    def test_changes_that_a_task_will_not_see(self):
        cases = [
            (SET_DRY, "return DRY", "iso.DRY"),
            (SET_DRY, "return [f'{DRY}' for _ in x]", "iso.DRY"),
            (SET_DRY, "is_dry()", "iso.DRY"),
            (SET_DRY, "HANDLERS[x]()", "iso.DRY"),
            (SET_DRY + "; return is_dry", "x()", "iso.DRY"),
            ("globals().update(DRY=True)", "return DRY", "iso.DRY"),
            ("global NEW; NEW = 1", "return NEW", "iso.NEW"),
            ("global ARGS; ARGS = argparse.Namespace(a=1)", "return ARGS.a", "iso.ARGS"),
            ("config.STAGE = 'test'", "config.STAGE.upper()", "iso_config.STAGE"),
            ("config.STAGE = 'test'", "from iso_config import STAGE", "iso_config.STAGE"),
            ("setattr(config, 'stage'.upper(), 1)", "getattr(config, x)", "iso_config.STAGE"),
            ("config.NESTED = 1", "inner.submit()", "iso_config.NESTED, but inner"),
            ("OPTIONS['dry'] = True", "return OPTIONS.get('dry')", "iso.OPTIONS"),
            ("OPTIONS['db']['host'] = 'test'", "print(**OPTIONS['db'])", "iso.OPTIONS"),
            ("ROWS.extend(range(999))", "return ROWS[0]", "iso.ROWS"),
            ("settings.dry = True", "settings.is_dry()", "iso.settings.dry"),
            ("point.x = 2", "return point.x", "iso.point.x"),
            ("STOP.set()", "STOP.is_set()", "iso.STOP"),
            ("TENANT.set('a')", "TENANT.get()", "iso.TENANT"),
            ("Settings.level = 2", "return settings.level", "iso.Settings.level"),
            ("os.environ['ISO'] = '1'", "pass", ENV),
            ("environ.update(ISO='1')", "pass", ENV),
            ("os.environ.setdefault('ISO', '1')", "pass", ENV),
            ("os.environ['iso'.upper()] = '1'", "os.getenv('ISO')", ENV),
            ("del os.environ['PATH']", "pass", "the environment variable PATH"),
        ]
        self.check(cases, self.call)

    def test_harmless_changes_before_a_call(self):
        cases = [
            ("pass", "return DRY, NAN, proxy"),
            (SET_DRY, "return COUNT"),
            ("TENANT.set('a')", "TENANT.set(x); TENANT.get()"),
            (SET_DRY, "DRY = x; return DRY"),
            (SET_DRY, "global DRY; DRY = x; is_dry()"),
            (SET_DRY + "; DRY = False", "return DRY"),
            ("token(), client(), lookup(1)", "token(), client(), lookup(2)"),
            ("set_up()", "set_up(); return _ready, os.environ['ISO']"),
            ("settings.connect(), settings.size", "settings.connect(), settings.size"),
            ("settings.dry = OPTIONS['dry'] = True", "return settings.url, OPTIONS['url']"),
            ("GROUPS['a']", "return GROUPS"),
            (LIBRARY_SETS + "; os.environ['ISO']", "return os.environ['ISO']"),
        ]
        self.check([(*case, "") for case in cases], self.call)

    def test_variables_that_a_task_changes(self):
        cases = [
            ("len(ROWS)", "ROWS.append(1)", "iso.ROWS, but caller"),
            ("ROWS.clear(); len(ROWS), callee", "ROWS.append(1)", "iso.ROWS"),
            ("CACHE.items()", "CACHE[x] = 1", "iso.CACHE"),
            ("len(GROUPS)", "GROUPS[x].append(1)", "iso.GROUPS"),
            ("len(GROUPS)", "GROUPS['a'].append(1)", "iso.GROUPS"),
            ("return COUNT", "global COUNT; COUNT += 1", "iso.COUNT"),
            ("os.getenv('ISO')", "os.environ['ISO'] = '1'", ENV),
            ("pass", "ROWS.append(1); os.environ['ISO'] = '1'", ""),
            ("len(CACHE), _token", "lookup(1), token()", ""),
            ("len(CACHE)", "return CACHE.setdefault(x, 1)", ""),
            ("len(SEEN)", "if x not in SEEN: SEEN.add(x)", ""),
            ("lookup(1), callee", "CACHE.clear()", ""),
            ("token(), callee", "global _token; _token = None", ""),
        ]
        self.check(cases, self.finish)

    def check_arguments(self, cases):
        self.check([(a, b, "its argument 'x'" * warns) for a, b, warns in cases], self.finish)

    def test_arguments(self):
        self.check_arguments(
            [
                ("return [1, -1]", "x[:] = [1]", True),
                ("return [2, 1]", "x.sort()", True),
                ("return [{'a': 1} for _ in range(9999)]", "for row in x: row['a'] = 2", True),
                ("return [dict.fromkeys(range(40)) for _ in range(999)]", "x[0][3] = 2", True),
                ("return {1}", "x.add(2)", True),
                ("return Settings()", "x.dry = True", True),
                ("return Settings()", "x.status = Status.PAID", True),
                ("return Point(1)", "x.x = 2", True),
                ("import decimal; return [decimal.Decimal(1)]", "x[0] += 1", True),
                ("return [2, 1]", "x.sort(); return x", False),
                ("return [NAN, proxy]", "x = []", False),
                ("a = []; a.append(a); return a", "pass", False),
                ("return Settings()", "x.connect(), x.size", False),
                ("return collections.defaultdict(int)", "x['a']", False),
                ("return random.Random(1), iter([1])", "x[0].random(), next(x[1])", False),
            ]
        )

    @needs("pandas")
    def test_tables(self):
        frame = "import pandas; return pandas.DataFrame({'a': [1, NAN], 'b': ['x', None]})"
        array = "import numpy; return numpy.ones((300, 300)).T"
        self.check_arguments(
            [
                (frame, "x.loc[2] = [3, 'y']", True),
                (frame, "x['a'] *= 2", True),
                (frame, "x.columns = ['c', 'd']", True),
                (frame, "x.describe(), x.groupby('b').sum(), x.to_csv()", False),
                (array, "x *= 2", True),
                (array, "x.sum()", False),
            ]
        )

    @needs("dotenv")
    def test_load_dotenv(self):
        load = "import dotenv, io; dotenv.load_dotenv(stream=io.StringIO('ISO=1\\nOTHER=2'))\n"
        read = "return os.environ['ISO']"
        self.check([(load, read, ENV), (load, load + read, ""), (load, "pass", "")], self.call)
