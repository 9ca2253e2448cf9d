"""Which code changes invalidate the results of Cache(code=True)."""

import json
import os
import subprocess
import sys
import tempfile
import unittest

import coflux
import coflux as cf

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


class CodeHashTest(unittest.TestCase):
    def version(self, file="", old="", new="", seed="1"):
        """Returns the cache version after a change to a file.

        The files are in a new directory each time, as in a deployment.
        """
        with tempfile.TemporaryDirectory() as directory:
            for name, text in FILES.items():
                self.assertTrue(name != file or old in text, old)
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
            return next(
                target["cache"]["version"]
                for target in manifest["targets"]
                if target["name"] == "build"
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
