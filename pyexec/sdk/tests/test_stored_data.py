"""Stored pickles, keys and code hashes embed this package's names, so the names must not change.

stored_data.json was written by version 0.1.0 (commit 9a33083f) with the functions in this file.
Never regenerate it with a later version.
"""

import base64
import copy
import hashlib
import io
import json
import os
import pickletools
import sys
import tempfile
import unittest
from unittest import mock

import wire_values

import coflux
from coflux import _failures
from coflux._base import _package
from coflux._code import _hash
from coflux._runtime._monitoring import _output, _tqdm
from coflux._serialization import _class_fields, _copies, _fragments, _unpickler

VERSION = "%d.%d" % sys.version_info[:2]


OLD_DEFAULTS = mock.patch.dict(os.environ, {_package.OLD_DEFAULTS: "all"})  # as in a stored run
setUpModule = OLD_DEFAULTS.start
tearDownModule = OLD_DEFAULTS.stop

with OLD_DEFAULTS:

    @coflux.task(retries=2)
    def build(part: int) -> int:
        return part


def adder(amount):
    return lambda value: value + amount


def chained_error():
    error = ValueError("outer")
    error.__cause__ = coflux.ExecutionTimeout("inner")
    return error


def samples():
    """Returns a value of each kind whose pickle refers to this package."""
    entry = coflux.AssetEntry("a.txt", "0" * 64, 3, {"type": "text/plain"})
    return {
        "execution": coflux.Execution("R:2:1", "shop", "build"),
        "input": coflux.Input("R/i1"),
        "typed input": coflux.Input[int]("R/i2"),
        "asset": coflux.Asset("A1", coflux.AssetMetadata("report", 1, 3)),
        "asset entry": entry,
        "stream": coflux.Stream("R:2_0").slice(1, 5),
        "cache": coflux.Cache(60, params="day", version="2"),
        "defer": coflux.Defer(params="day"),
        "retries": coflux.Retries(3, when=ValueError),
        "streams": coflux.Streams(buffer=5),
        "target": build,
        "target with options": build.with_cache(60),
        "prompt": coflux.Prompt("Ship {order}?", bool).with_key("ship"),
        "metric": coflux.Metric("loss", group="training", scale=coflux.MetricScale("y")),
        "cost": coflux.Cost("shop/build", 1, 2, 0, 1.5, 10, 20, True, None, 3, 4, 5),
        "execution error": coflux.ExecutionError("shop.Declined", "no funds"),
        "remote error": _failures.rebuild("builtins.KeyError", "'a'", None, "traceback"),
        "cancelled": coflux.ExecutionCancelled(),
        "chained error": chained_error(),
        "function": coflux.log_info,
        "closure": adder(2),
    }


def keys(value):
    """Returns a digest of all the inputs to an argument's cache key."""
    with tempfile.TemporaryDirectory() as directory:
        wire = wire_values.serialize(value, directory, keyed=True)
        parts = [
            wire.get("key"),
            wire["value"],
            wire.get("exact") and without_header(wire["exact"]),
        ]
        for reference in wire["references"]:
            if reference[0] == "fragment":
                with open(reference[2], "rb") as file:
                    parts.append(file.read().hex())
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:16]


def without_header(exact):
    file = io.BytesIO(base64.b64decode(exact))
    _class_fields.read_header(file)
    return base64.b64encode(file.read()).decode()


def hashed_names(public):
    """Returns the names under which Cache(code=True) hashes this package's public objects."""
    values = [getattr(coflux, name) for name in public]
    values += [coflux.new_files("/a"), coflux.Checkpoint("a")]
    hasher = _hash.Hasher()
    hasher.visit(values)
    return [line for line in hasher.lines if line.startswith("coflux.")]


def load(data):
    return _unpickler.load(io.BytesIO(data))


def stored_names():
    with open(os.path.join(os.path.dirname(__file__), "stored_names.txt")) as file:
        return {line.strip() for line in file if not line.startswith("#")}


def qualified_name(value):
    return f"{value.__module__}.{value.__qualname__}"


def strings(data):
    return {value for _, value, _ in pickletools.genops(data) if isinstance(value, str)}


def state(value):
    """Returns a comparable form of a sample, because many samples have no __eq__."""
    if isinstance(value, BaseException):
        return str(value), value.__cause__ and state(value.__cause__)
    if isinstance(value, type(build)):
        return value.fn, value.wire()
    if type(value).__eq__ is object.__eq__ and not callable(value) or type(value) is coflux.Prompt:
        return type(value), vars(value)
    return type(value), value


class StoredDataTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        with open(os.path.join(os.path.dirname(__file__), "stored_data.json")) as file:
            cls.stored = json.load(file)

    def test_old_pickles_load(self):
        for name, value in samples().items():
            if name != "closure":
                with self.subTest(name):
                    loaded = _copies.Copier(None).copy(value)[0]
                    old = load(base64.b64decode(self.stored["pickles"][name]))
                    self.assertIs(type(old), type(loaded))
                    self.assertEqual(state(old), state(loaded))

    def test_old_closure_loads_in_its_python_version(self):
        data = base64.b64decode(self.stored["pickles"]["closure"])
        if VERSION == "3.10":
            self.assertEqual(load(data)(1), 3)
        else:
            with self.assertRaisesRegex(ValueError, "comes from Python 3.10"):
                load(data)

    def test_new_pickles_have_the_old_names(self):
        """Older nodes read new pickles during an upgrade."""
        for name, value in samples().items():
            with self.subTest(name):
                old = base64.b64decode(self.stored["pickles"][name])
                self.assertEqual(strings(_fragments._dumps(value)), strings(old))

    def test_old_exception_state_loads(self):
        error = _failures.rebuild("builtins.ValueError", "outer", self.stored["exception"])
        self.assertIs(type(error.__cause__), coflux.ExecutionTimeout)
        self.assertEqual(_failures.pack(chained_error()), self.stored["exception"])
        self.assertEqual(str(copy.copy(coflux.ExecutionError("a.B", "c"))), "c")

    def test_old_names_resolve(self):
        for name in self.stored["names"]:
            with self.subTest(name):
                module, _, attribute = name.rpartition(".")
                resolved = load(f"c{module}\n{attribute}\n.".encode())
                self.assertEqual(resolved.__name__, attribute)

    def test_stored_names_have_not_moved(self):
        for name in stored_names():
            with self.subTest(name):
                module, _, attribute = name.rpartition(".")
                self.assertEqual(qualified_name(load(f"c{module}\n{attribute}\n.".encode())), name)

    def test_public_names_and_errors_are_stored_names(self):
        exported = [getattr(coflux, name) for name in coflux.__all__ if name != "__version__"]
        errors = coflux.CofluxError.__subclasses__()
        names = {qualified_name(value) for value in exported + errors}
        own = {name for name in names if name.startswith("coflux._")}
        self.assertEqual(own - stored_names(), set(), "add these to stored_names.txt")

    def test_patches_are_hashed_as_in_earlier_versions(self):
        hasher = _hash.Hasher()
        hasher.visit([_output.Output, _tqdm._DeferredLock])
        self.assertEqual(
            hasher.lines[1:], ["coflux._output.Output", "coflux._runtime._tqdm._DeferredLock"]
        )

    def test_keys_are_unchanged(self):
        if VERSION not in self.stored["keys"]:
            self.skipTest("no keys were recorded with this version of Python")
        got = {name: keys(value) for name, value in samples().items() if name != "closure"}
        self.assertEqual(got, self.stored["keys"][VERSION])

    def test_code_hashes_are_unchanged(self):
        self.assertEqual(hashed_names(self.stored["public"]), self.stored["hashed names"])
