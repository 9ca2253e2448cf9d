"""Paths cross between a Windows client and a Linux node."""

import dataclasses
import io
import itertools
import pickle
import sys
import tempfile
import types
import unittest
from pathlib import Path, PurePosixPath, PureWindowsPath, WindowsPath
from unittest import mock

from coflux._client import _as_data
from coflux._runtime._sent_code import _sent
from coflux._serialization import _embedded, _foreign_paths, _unpickler

try:
    import pydantic
except ImportError:
    pydantic = None

MODULES = "pathlib", "pathlib._local"


class Sent:
    """Pickles like a WindowsPath."""

    def __init__(self, *parts):
        self.parts = parts

    def __reduce__(self):
        return WindowsPath, self.parts


def dumps(value, module="pathlib"):
    """Protocol 3 has no frames, and names modules in lines of text."""
    own = f"c{WindowsPath.__module__}\n".encode()
    return pickle.dumps(value, 3).replace(own, f"c{module}\n".encode())


def load_value(data):
    return _unpickler.load(io.BytesIO(data))


def load_embedded(data):
    with mock.patch.dict(sys.modules, cloudpickle=types.ModuleType("cloudpickle")):
        return _embedded._load(sys.implementation.cache_tag, b"", data)


class ForeignPathsTest(unittest.TestCase):
    def test_windows_path_becomes_own_path(self):
        # A pickle has the components, or since Python 3.13 the constructor's arguments.
        cases = {
            ("data", "a.csv"): "data/a.csv",
            ("data\\in", "a.csv"): "data/in/a.csv",
            ("\\", "srv", "a.csv"): "/srv/a.csv",
            ("..\\a",): "../a",
            (): ".",
        }
        for load, module, parts in itertools.product((load_value, load_embedded), MODULES, cases):
            with self.subTest(load=load.__name__, module=module, parts=parts):
                value = load(dumps(types.SimpleNamespace(paths={Sent(*parts): 1}), module))
                self.assertEqual(value.paths, {Path(cases[parts]): 1})
                self.assertIs(type(*value.paths), type(Path()))

    def test_drive_is_refused(self):
        for parts in ("C:\\", "a.csv"), ("C:a.csv",), ("\\\\server\\share\\a.csv",):
            with self.subTest(parts), self.assertRaisesRegex(ValueError, r"drive.*coflux\.File"):
                load_value(dumps([Sent(*parts)]))

    def test_sent_code_is_converted(self):
        with tempfile.NamedTemporaryFile() as file:
            file.write(pickle.dumps({}) + dumps([Sent("data")]))
            file.flush()
            _sent._load(file.name)
        with tempfile.NamedTemporaryFile() as file:
            file.write(pickle.dumps({}) + dumps([Sent("C:\\data")]))
            file.flush()
            with self.assertRaisesRegex(ValueError, r"coflux\.File"):
                _sent._load(file.name)

    def test_pure_paths_and_the_class_keep_their_meaning(self):
        pure = [PureWindowsPath("C:/a"), PurePosixPath("a\\b"), Path("a\\b")]
        self.assertEqual(load_value(dumps(pure)), pure)
        self.assertNotIsInstance(Path(), load_value(dumps(WindowsPath)))

    def test_posix_path_on_windows(self):
        for text in "/srv/a.csv", "data/a.csv", ".":
            converted = _foreign_paths.convert(PurePosixPath(text), PureWindowsPath)
            self.assertEqual(converted, PureWindowsPath(text))
        for text in "a\\b", "c:a", "//server/share/a":
            with self.subTest(text), self.assertRaisesRegex(ValueError, r"different.*coflux\.File"):
                _foreign_paths.convert(PurePosixPath(text), PureWindowsPath)


@dataclasses.dataclass
class Settings:
    paths: list[PureWindowsPath]
    label: str


class PathsAsDataTest(unittest.TestCase):
    def convert(self, value):
        """PureWindowsPath stands in for the Path of Windows."""
        with mock.patch("sys.platform", "win32"):
            with mock.patch("pathlib.WindowsPath", PureWindowsPath):
                return _as_data.convert(value, type(value))

    def test_dataclass(self):
        value = Settings([PureWindowsPath("a/b")], "a\\b")
        self.assertEqual(self.convert(value), {"paths": ["a/b"], "label": "a\\b"})
        self.assertEqual(_as_data.convert(value, Settings)["paths"], ["a\\b"])
        with self.assertRaisesRegex(ValueError, r"drive.*coflux\.File"):
            self.convert(Settings([PureWindowsPath("C:/a")], ""))

    @unittest.skipUnless(pydantic, "needs pydantic")
    def test_model_that_needs_its_serializers(self):
        class Model(pydantic.BaseModel):
            path: PureWindowsPath
            count: pydantic.Json[int]

        value = Model(path="a\\b", count="1")
        self.assertEqual(self.convert(value), {"path": "a/b", "count": "1"})
