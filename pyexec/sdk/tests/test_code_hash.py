"""Which code changes invalidate the results of Cache(code=True)."""

import hashlib
import importlib.util
import json
import os
import subprocess
import sys
import tempfile
import unittest
import unittest.mock
from types import CodeType

import coflux
import coflux as cf
from coflux._code import _hash, _layout

FLOWS = """
import contextlib, enum, functools, json, re
import helper
from coflux import Cache, task
from tables import PRICES, Shop

LIMIT = 3
WORD = re.compile("a+")
KINDS = frozenset({"x", "y", "z"})

class Kind(enum.Enum):
    BIG = 1

def unused():
    return 1

def traced(fn):
    @functools.wraps(fn)
    def wrapper(*args):
        return fn(*args)
    return wrapper

@contextlib.contextmanager
def open_resource():
    yield 7

@task(cache=Cache(code=True))
@traced
def build(x):
    '''Builds.'''
    # a comment
    import late
    if x in {"a", "b", "c"} or x in KINDS:
        return json.dumps([LIMIT, WORD.pattern, Kind.BIG.value])
    with open_resource() as handle:
        return [helper.double(x), PRICES[x], handle, Shop().total(), late.add(x), inner(x)]

@task()
def inner(x):
    return x
"""
FILES = {
    "flows.py": FLOWS,
    "helper.py": "import deeper\ndef double(x): return deeper.scale(x)\ndef other(): return 1\n",
    "deeper.py": "def scale(x): return x * 2\n",
    "tables.py": "PRICES = {'a': 1}\nclass Shop:\n    rate = 2\n    _fee = 5\n    def total(self): return self.rate\n",
    "late.py": "from later import STEP\ndef add(x): return x + STEP\n",
    "later.py": "STEP = 1\n",
}

BUILD = "from coflux import Cache, task\n@task(cache=Cache(code=True))\ndef build():\n    "

# Functions that have an exception table on some Python version, but no try statement, and others
# that resemble the cases for which the hash has been extended.
UNAMBIGUOUS = """
LIMITS = {"a": 1}
def generator(x):
    yield x
async def coroutine(x):
    async with x:
        async for item in x:
            await item
def comprehension(x):
    return [item for item in x]
def managed(x):
    with x:
        x.run()
def signature(a, /, *args, b=1):
    "Documented."
    return LIMITS
def keywords(a, **options):
    return a
def f():
    return generator, coroutine, comprehension, managed, signature, keywords
"""
# What masked_digest() returns for it in version 0.2.0, by Python version.
RELEASED = {
    (3, 10): "491f37f1ebf19d88",
    (3, 11): "c7625761535d3d8e",
    (3, 12): "9d8771c9d0ff5756",
    (3, 13): "9d8771c9d0ff5756",
    (3, 14): "9d8771c9d0ff5756",
    (3, 15): "9d8771c9d0ff5756",
}


def load(source):
    """Returns the function f of a module."""
    namespace = {"__name__": "flows"}
    exec(compile(source, "flows.py", "exec"), namespace)
    return namespace["f"]


def digest(source):
    return _hash.digest(load(source))


def hashed_lines(source):
    hasher = _hash.Hasher()
    hasher.visit(load(source))
    return hasher.lines


def sha256(lines):
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


def masked_digest(source):
    """Like digest(), with names in place of instructions, which vary by patch release."""
    codes = [compile(source, "flows.py", "exec")]
    for code in codes:
        codes += [inner for inner in code.co_consts if isinstance(inner, CodeType)]
    names = {code.co_code.hex(): code.co_name for code in codes}
    return sha256(names.get(line, line) for line in hashed_lines(source))


class CodeHashTest(unittest.TestCase):
    def test_objects_of_re_other_than_patterns(self):
        for value in ("re.Scanner([('a', None)])", "re.match('a', 'a')", "re.error('a')"):
            self.assertTrue(digest(f"import re\nX = {value}\ndef f(): return X"))

    def version(self, file="", old="", new="", seed="1", files=FILES):
        """Returns the cache version after a change to a file."""
        targets = self.discover(file, old, new, seed, files)
        return targets["build"]["cache"]["version"]

    def discover(self, file="", old="", new="", seed="1", files=FILES):
        """Returns the targets by name, after a change to a file.

        The files are in a new directory each time, as in a deployment.
        """
        with tempfile.TemporaryDirectory() as directory:
            for name, text in files.items():
                self.assertTrue(name != file or old in text, old)
                os.makedirs(os.path.dirname(os.path.join(directory, name)), exist_ok=True)
                with open(os.path.join(directory, name), "w") as out:
                    out.write(text.replace(old, new) if name == file else text)
            snapshot = os.path.join(directory, "snapshot")
            os.mkdir(snapshot)
            package = os.path.dirname(os.path.dirname(coflux.__file__))
            env = dict(
                os.environ,
                PYTHONPATH=os.pathsep.join([directory, package]),
                PYTHONHASHSEED=seed,
                COFLUX_DEPLOYED=directory,
                COFLUX_SNAPSHOT=snapshot,
                COFLUX_CODE_ROOTS=directory,
            )
            run = subprocess.run(
                [sys.executable, "-m", "coflux", "discover", "flows"],
                env=env,
                capture_output=True,
                text=True,
                check=True,
            )
            manifest = json.loads(run.stdout)
            self.assertNotIn("errors", manifest)
            return {target["name"]: target for target in manifest["targets"]}

    def test_large_constants_count(self):
        self.check_values(
            "import collections, decimal",
            "[*range(2000), 1]",
            "{n: {'price': [n, n == 500 and 1]} for n in range(2000)}",
            "{*range(5, 2000), 1}",
            "[*map(decimal.Decimal, range(2000)), 1]",
            "collections.deque([1])",
            "bytearray([1])",
        )

    @unittest.skipUnless(importlib.util.find_spec("pandas"), "needs pandas")
    def test_large_arrays_and_data_frames_count(self):
        self.check_values(
            "import numpy as np, pandas as pd",
            "np.array([0] * 2000 + [1] + [0] * 2000)",
            "pd.DataFrame({'a': [0] * 2000 + [1] + [0] * 2000, 'b': 'x'})",
        )

    def test_changes(self):
        baseline = self.version()
        self.assertEqual(self.version(seed="2"), baseline)
        for file, old, new, same in (
            ("flows.py", "# a comment", "# another\n\n", True),
            ("flows.py", "Builds.", "Makes.", True),
            ("flows.py", "def unused():\n    return 1", "def unused():\n    return 2", True),
            ("helper.py", "def other(): return 1", "def other(): return 2", True),
            ("flows.py", "json.dumps([LIMIT", "json.dumps([1 + LIMIT", False),
            ("flows.py", "LIMIT = 3", "LIMIT = 4", False),
            ("flows.py", '"a+"', '"b+"', False),
            ("flows.py", "BIG = 1", "BIG = 2", False),
            ("flows.py", '"z"}', '"w"}', False),
            ("flows.py", "return fn(*args)", "return [fn(*args)]", False),
            ("flows.py", "yield 7", "yield 8", False),
            ("flows.py", "def inner(x):\n    return x", "def inner(x):\n    return -x", False),
            ("deeper.py", "x * 2", "x * 3", False),
            ("tables.py", "'a': 1", "'a': 2", False),
            ("tables.py", "rate = 2", "rate = 3", False),
            ("tables.py", "_fee = 5", "_fee = 6", False),
            ("tables.py", "return self.rate", "return -self.rate", False),
            ("late.py", "x + STEP", "x - STEP", False),
            ("later.py", "STEP = 1", "STEP = 2", False),
        ):
            with self.subTest(f"{old} -> {new}"):
                (self.assertEqual if same else self.assertNotEqual)(
                    self.version(file, old, new), baseline
                )

    def test_hashes_that_cannot_be_stale_are_kept(self):
        if sys.version_info[:2] not in RELEASED:
            self.skipTest("no hash is recorded for this Python version")
        self.assertEqual(masked_digest(UNAMBIGUOUS), RELEASED[sys.version_info[:2]])
        self.assertEqual(digest(UNAMBIGUOUS), sha256(hashed_lines(UNAMBIGUOUS)))
        self.assertEqual(
            hashed_lines("from math import floor\ndef f(): return floor")[-2:],
            ["floor", "builtins.builtin_function_or_method"],
        )

    def test_edits_that_keep_the_instructions(self):
        handled = "try:\n        a()\n        b()\n    except E:\n        pass"
        moved = "try:\n        a()\n    except E:\n        pass\n    else:\n        b()"
        for before, after in (
            (f"def f():\n    {handled}", f"def f():\n    {moved}"),
            (
                f"async def f():\n  with c:\n    {handled}",
                f"async def f():\n  with c:\n    {moved}",
            ),
            (f"def f():\n  def g():\n    {handled}", f"def f():\n  def g():\n    {moved}"),
            (
                "def f():\n    a()\n    try: b()\n    finally: c()",
                "def f():\n    try: a(); b()\n    finally: c()",
            ),
            ("def f(a=0, /, **k): return a", "def f(a=0, **k): return a"),
            ("def f(a=0, /, b=0, **k): return b", "def f(a=0, b=0, /, **k): return b"),
            ("def f():\n    'a'\n    return 'a'", "def f():\n    'b'\n    return 'b'"),
        ):
            with self.subTest(after):
                self.assertNotEqual(digest(before), digest(after))
                self.assertEqual(digest(before), digest("\n" + before.replace(":\n", ":\n\n# c\n")))

    def test_import_from_a_parent_package(self):
        for statement, file in (
            ("from ..rates import RATE", "shop/rates.py"),
            ("from .. import rates", "shop/rates.py"),
            ("from .. import RATE", "shop/__init__.py"),
        ):
            files = {
                "flows.py": "import shop.jobs.daily",
                "shop/__init__.py": "RATE = 1",
                "shop/rates.py": "RATE = 1",
                "shop/jobs/__init__.py": "",
                "shop/jobs/daily.py": BUILD + statement,
            }
            with self.subTest(statement):
                self.assertNotEqual(
                    self.version(file, "1", "2", files=files), self.version(files=files)
                )

    def test_packages(self):
        files = {"shop/rates.py": "RATE = 1"}
        for flows, file in (
            ("import shop.rates\n" + BUILD + "return shop.rates.RATE", "shop/rates.py"),
            (BUILD + "import shop.rates; return shop.RATE", "shop/__init__.py"),
        ):
            files |= {"flows.py": flows, file: "RATE = 1"}
            with self.subTest(file):
                self.assertEqual(self.version(files=files), self.version(files=files))
                self.assertNotEqual(
                    self.version(file, "1", "2", files=files), self.version(files=files)
                )

    def check_values(self, imports, *values):
        for value in values:
            source = f"{imports}\nVALUE = {value}\ndef f(): return VALUE"
            with self.subTest(value):
                self.assertEqual(digest(source), digest(source))
                self.assertNotEqual(digest(source), digest(source.replace("1", "2")))

    def test_values_of_the_standard_library(self):
        self.check_values(
            "from datetime import *\nimport decimal, fractions, uuid",
            "decimal.Decimal('0.19')",
            "{'vat': decimal.Decimal('0.19')}",
            "fractions.Fraction(1, 3)",
            "date(2026, 1, 3)",
            "time(1)",
            "datetime(2026, 3, 3, tzinfo=timezone(timedelta(hours=1)))",
            "timedelta(days=1)",
            "uuid.UUID(int=1)",
            "range(1)",
        )

    def test_values_that_hold_others(self):
        self.check_values(
            "import collections, operator, re, types",
            "types.SimpleNamespace(rate=1)",
            "types.MappingProxyType({'rate': 1})",
            "collections.defaultdict(lambda: 1)",
            "operator.itemgetter(1)",
            "re.compile('1').findall",
            "'{:.1f}'.format",
        )

    def test_built_in_functions_under_other_names(self):
        for source in (
            "from math import floor as rounded\ndef f(x): return rounded(x)",
            "import math\nMODES = {'a': math.floor}\ndef f(x): return MODES['a'](x)",
            "import math\ndef f(x, rounded=math.floor): return rounded(x)",
        ):
            with self.subTest(source):
                self.assertNotEqual(digest(source), digest(source.replace("floor", "ceil")))

    def check_helpers(self, use, *helpers):
        """Checks that changing 1 to 2 in each helper module changes the hash of a task."""
        for helper in helpers:
            files = {"flows.py": f"import helper\n{BUILD}return {use}", "helper.py": helper}
            with self.subTest(f"{use}: {helper}"):
                baseline = self.version(files=files)
                self.assertEqual(self.version(files=files, seed="2"), baseline)
                self.assertNotEqual(self.version("helper.py", "1", "2", files=files), baseline)

    def test_code_behind_decorators_and_slots(self):
        self.check_helpers(
            "helper.Used",
            "import functools\nclass Used:\n @functools.cached_property\n def a(self): return 1",
            "import functools\nclass Used:\n @functools.singledispatchmethod\n def a(s, x): pass\n"
            " @a.register\n def _(s, x: int): return 1\n @a.register\n def _(s, x: str): pass",
            "import functools\n@functools.singledispatch\ndef Used(x): pass\n"
            "@Used.register\ndef _(x: int): return 1",
            "import dataclasses\n@dataclasses.dataclass(slots=True)\nclass Used:\n a: int = 1",
            "import dataclasses\n@dataclasses.dataclass(slots=True)\nclass C:\n a: int\nUsed = C(1)",
            "class C:\n def a(self): return 1\nUsed = C().a",
        )

    @unittest.skipUnless(importlib.util.find_spec("pydantic"), "needs pydantic")
    def test_fields_of_models(self):
        model = (
            "from typing import *\nfrom pydantic import *\nclass Inner(BaseModel):\n b: int = 0\n"
        )
        self.check_helpers(
            "helper.Used",
            *(
                f"{model}class Used(BaseModel):\n {field}"
                for field in ("a: int = 1", "a: int = Field(gt=1)", "a: Literal[1]", "_a: int = 1")
            ),
            model.replace("0", "1") + "class Used(BaseModel):\n a: list[Inner] | None",
        )

    def test_module_used_as_a_value(self):
        for use in ("getattr(helper, 'RATE')", "[print(helper) for _ in helper.__name__]"):
            self.check_helpers(use, "RATE = 1")
        files = {"flows.py": f"import helper\nALL = [helper]\n{BUILD}ALL", "helper.py": "RATE = 1"}
        self.assertNotEqual(
            self.version("helper.py", "1", "2", files=files), self.version(files=files)
        )

    @unittest.skipUnless(importlib.util.find_spec("numpy"), "needs NumPy")
    def test_arrays(self):
        self.check_values(
            "import numpy as np", "np.array([[1.5, 3]])", "np.int64(1)", "np.zeros(10000)"
        )

    @unittest.skipIf(sys.version_info < (3, 15), "frozendict is new in Python 3.15")
    def test_frozendict(self):
        source = "RATES = frozendict(a=1)\ndef f(): return RATES"
        self.assertNotEqual(digest(source), digest(source.replace("1", "2")))

    @unittest.skipIf(sys.version_info < (3, 15), "lazy imports are new in Python 3.15")
    def test_lazy_imports_hash_like_eager_ones(self):
        for statement, expression in (
            ("import rates", "rates.RATE"),
            ("from rates import RATE", "RATE"),
            ("import shop.eu.rates", "shop.eu.rates.RATE"),
            ("from shop.eu import rates", "rates.RATE"),
            ("import shop", "shop.RATE"),
        ):
            files = {
                "flows.py": f"lazy {statement}\n{BUILD}return {expression}",
                "rates.py": "RATE = 1",
                "shop/__init__.py": "lazy from rates import RATE",
                "shop/eu/__init__.py": "",
                "shop/eu/rates.py": "from rates import RATE",
            }
            with self.subTest(statement):
                baseline = self.version(files=files)
                self.assertEqual(self.version("flows.py", "lazy ", "", files=files), baseline)
                self.assertNotEqual(self.version("rates.py", "1", "2", files=files), baseline)

    @unittest.skipIf(sys.version_info < (3, 15), "lazy imports are new in Python 3.15")
    def test_lazy_imports_of_other_packages(self):
        source = "lazy import wave, absent\nlazy from absent import g\ndef f(): wave, absent, g"
        before = digest(source)
        self.assertNotIn("wave", sys.modules)
        self.assertEqual(digest(source + "\nwave.open"), before)

    @unittest.skipIf(sys.version_info < (3, 15), "lazy imports are new in Python 3.15")
    def test_lazily_imported_tasks_are_discovered(self):
        for statement in ("lazy import steps", "__lazy_modules__ = ['steps']\nimport steps"):
            files = {"flows.py": statement, "steps.py": BUILD + "pass"}
            with self.subTest(statement):
                self.assertIn("build", self.discover(files=files))

    def test_explicit_version_is_combined_with_the_hash(self):
        def options(**cache):
            return cf.task(cache=cf.Cache(**cache))(_function).wire()["cache"]

        self.assertNotEqual(options(code=True, version="1"), options(code=True, version="2"))
        self.assertEqual(options(code=True), options(code=True))

    def test_stubs_have_no_code(self):
        with self.assertRaisesRegex(ValueError, "a stub does not have the code"):
            cf.stub("m", cache=cf.Cache(code=True))(_function).wire()


def _function():
    pass


class CompiledCodeTest(unittest.TestCase):
    def test_changed_machine_code_changes_the_hash(self) -> None:
        digests = []
        for code in ("a", "a", "b"):
            with unittest.mock.patch.dict(_layout.built, code=code):
                digests.append(_hash.Hasher().digest(len))
        self.assertEqual(digests[0], digests[1])
        self.assertNotEqual(digests[0], digests[2])
