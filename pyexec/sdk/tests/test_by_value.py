"""A script's definitions are either usable in another process, or refused with accurate advice."""

import importlib.util
import subprocess
import sys
import tempfile
import unittest

SEND = """
import sys, threading
from unittest import mock
import coflux
from coflux._client._packer import Packer

LOCK = threading.Lock()  # f does not use it, so it must not be pickled
try:
    client = mock.Mock(_refresh=None, **{"_mesh._headers": {}})
    sys.stdout.buffer.write(Packer(client).code(coflux.task(f), []).data)
except TypeError as exc:
    sys.exit(str(exc))
"""
CALL = "import pickle, sys; print(pickle.load(sys.stdin.buffer)[0].fn())"


@unittest.skipIf(importlib.util.find_spec("cloudpickle") is None, "cloudpickle is not installed")
class ByValueTest(unittest.TestCase):
    def call(self, script):
        """Returns the result of the script's f in another process, or the sender's error."""
        with tempfile.NamedTemporaryFile("w", suffix=".py") as file:
            file.write(script + SEND)
            file.flush()
            sent = subprocess.run([sys.executable, file.name], capture_output=True)
        if sent.returncode:
            return sent.stderr.decode().strip()
        return (
            subprocess.check_output([sys.executable, "-c", CALL], input=sent.stdout)
            .decode()
            .strip()
        )

    def check(self, *cases):
        for script, expected in cases:
            with self.subTest(script):
                self.assertRegex(self.call(script), expected)

    @unittest.skipIf(sys.version_info < (3, 12), "the type statement is new in Python 3.12")
    def test_type_aliases(self):
        self.check(
            ("type X = list[int]\ndef f(x: X = 1): return X, X.__value__", r"^\(X, list\[int\]\)$"),
            ("type X = list[X]\ndef f(): return X.__value__.__args__[0] is X", "^True$"),
            (
                "type X[T] = list[T]\ndef f(): return X.__value__.__args__ == X.__type_params__",
                "^True$",
            ),
            ("type X[**P, *Ts] = int\ndef f(): return X.__type_params__", r"^\(~P, ~?Ts\)$"),
            ("type X = list[Y[int]]\ntype Y[T] = X | T\ndef f(): return Y", "^Y$"),
            ("type X = Undefined\ndef f(): return X", "^X$"),
            (
                "type X[T] = list[Y[T]]\ntype Y[T] = X[T]\ndef f(): return X",
                "^f cannot be sent .* X is both generic and recursive: define it in a module",
            ),
        )

    @unittest.skipIf(sys.version_info < (3, 14), "annotations are lazy from Python 3.14")
    def test_undefined_names_in_annotations(self):
        self.check(
            (
                "def g(a: pd.Series, *, b: int = 2): return b\n"
                "def f(x: list[Undefined] = 1): return g(x), g.__annotations__",
                r"^\(2, {'a': ForwardRef\('pd.Series'\), 'b': <class 'int'>}\)$",
            ),
            ("class A:\n  def m(self) -> Undefined: return 1\ndef f(): return A().m()", "^1$"),
            (
                "import dataclasses\n@dataclasses.dataclass\nclass A:\n  next: A | None\n"
                "def f(): return A(None)",
                r"^A\(next=None\)$",
            ),
        )

    @unittest.skipIf(sys.version_info < (3, 15), "both are new in Python 3.15")
    def test_lazy_imports_and_sentinels(self):
        self.check(
            ("lazy from fractions import Fraction\ndef f(): return Fraction(1, 2)", "^1/2$"),
            ("lazy import xml.dom\ndef f(): return xml.dom.Node.TEXT_NODE", "^3$"),
            (
                "lazy import absent\ndef f(): return absent",
                "^f cannot be sent .* uses absent, whose lazy import fails .* inside the function$",
            ),
            (
                "S = sentinel('S')\ndef f(): return S",
                "^f cannot be sent .* sentinel S .* define it in a module",
            ),
        )

    def test_annotated_classes(self):
        for script in (
            "class A:\n  x: int = 1\ndef f(): return A.x",
            "import abc\nclass A(abc.ABC):\n  x: int = 1\ndef f(): return A.x",
            "import typing\nclass A(typing.TypedDict):\n  x: int\ndef f(): return A(x=1)['x']",
        ):
            with self.subTest(script):
                self.assertEqual(self.call(script), "1")

    @unittest.skipIf(sys.version_info < (3, 14), "every cloudpickle 3 supports this Python")
    def test_outdated_cloudpickle_is_refused(self):
        script = "import cloudpickle\ncloudpickle.__version__ = {!r}\ndef f(): return 1"
        for version in ("2.2.1", "3.0.0", "3.1.1"):
            advice = rf"needs cloudpickle 3\.1\.2 or newer, but {version} .* --upgrade cloudpickle"
            self.assertRegex(self.call(script.format(version)), advice)
        for version in ("3.1.2", "3.1.10", "3.2.0.dev0", "10.0.0"):
            self.assertEqual(self.call(script.format(version)), "1")
