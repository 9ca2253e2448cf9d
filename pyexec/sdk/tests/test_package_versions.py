"""Reports about values that are loaded with a different version of their package."""

import os
import sys
import tempfile
import types
import unittest
from unittest import mock

import wire_values

from coflux._serialization import _package_versions
from coflux._values import _codec, _encoder

tables = types.ModuleType("tables")
tables.__version__ = "3.1"


class Table:
    def __init__(self, rows, broken=False):
        self.shape, self.broken = (rows, 2), broken

    def __setstate__(self, state):
        if state["broken"] and tables.__version__ == "2.3":
            raise NotImplementedError("categories")
        vars(self).update(state, shape=(584, 1)) if tables.__version__ == "1.0" else vars(
            self
        ).update(state)


Table.__module__ = "tables"
tables.Table = Table


class PackageVersionsTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name
        for patch in (
            mock.patch.dict(sys.modules, tables=tables),
            mock.patch.object(_package_versions, "_SHAPED_PACKAGES", ("tables",)),
        ):
            patch.start()
            self.addCleanup(patch.stop)

    def round_trip(self, value, version):
        with mock.patch.dict(os.environ, COFLUX_NODE="a"):
            wires = [
                wire_values.serialize(value, self.directory, keyed=keyed) for keyed in (False, True)
            ]
        with (
            mock.patch.object(tables, "__version__", version),
            mock.patch.dict(os.environ, COFLUX_NODE="b"),
        ):
            return [_codec.deserialize(wire) for wire in wires][0]

    def test_same_version_is_not_reported(self):
        self.assertEqual(self.round_trip([Table(7)], "3.1")[0].shape, (7, 2))
        self.assertEqual(_package_versions.pop_mismatches(True), [])

    def test_mismatch_is_reported_when_the_value_loads(self):
        prefix = "a Table was created by tables 3.1 on node a, and node b has tables "
        self.round_trip(Table(7), "3.0")
        self.assertEqual(_package_versions.pop_mismatches(False), [])
        self.round_trip(Table(7), "3.0")
        self.assertEqual(_package_versions.pop_mismatches(True), [prefix + "3.0"])
        self.round_trip(Table(7), "2.3")
        self.assertEqual(_package_versions.pop_mismatches(False), [prefix + "2.3"])

    def test_unloadable_value(self):
        with self.assertRaisesRegex(
            ValueError,
            "by tables 3.1 on node a, and node b has tables 2.3. A value .* NotImplementedError:"
            " categories. Install",
        ):
            self.round_trip(Table(7, broken=True), "2.3")

    def test_changed_shape_is_rejected(self):
        for value in (Table(7), {"x": Table(7)}, {1, Table(7)}):
            with self.assertRaisesRegex(
                ValueError,
                r"has tables 1.0, which cannot read it: its shape would be \[584, 1\], not \[7, 2\]",
            ):
                self.round_trip(value, "1.0")

    def test_mismatch_is_reported_once(self):
        self.assertEqual(len(self.round_trip([Table(n) for n in range(99)], "3.0")), 99)
        self.assertEqual(len(_package_versions.pop_mismatches(True)), 1)

    def test_large_value_that_contains_itself(self):
        value = [None] * 9
        value[0] = value
        with mock.patch.object(_encoder, "MAX_ITEMS", 5):
            loaded = self.round_trip(value, "3.0")
        self.assertIs(loaded[0], loaded)
