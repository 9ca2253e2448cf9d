import tempfile
import unittest

import wire_values

from coflux._values import _codec, _dataframe_preview

try:
    import pandas
except ImportError:
    pandas = None


@unittest.skipIf(pandas is None, "pandas is not installed")
class PreviewTest(unittest.TestCase):
    def test_dataframe_result_has_a_preview(self):
        frame = pandas.DataFrame(
            {
                "region": ["eu", None] * 600,
                "revenue": [0.5] * 1200,
                "day": pandas.Timestamp("2026-12-24"),
            }
        )
        with tempfile.TemporaryDirectory() as directory:
            wire = wire_values.serialize({"sales": frame}, directory)
            table = wire["value"]["items"][1]["table"]
            self.assertEqual(table["columns"], ["region", "revenue", "day"])
            self.assertEqual(
                table["rows"][:2],
                [["eu", 0.5, "2026-12-24 00:00:00"], [None, 0.5, "2026-12-24 00:00:00"]],
            )
            self.assertEqual(
                (len(table["rows"]), table["total"], table["width"]),
                (_dataframe_preview.MAX_ROWS, 1200, 3),
            )
            self.assertEqual(_codec.deserialize(wire)["sales"].shape, (1200, 3))
            # Arguments get no preview.
            self.assertNotIn("table", wire_values.serialize(frame, directory, keyed=True)["value"])

    def test_meaningful_index_is_shown(self):
        frame = pandas.DataFrame({"a": ["x", "y"], "b": [1, 2], "c": [3.5, float("inf")]})
        self.assertEqual(
            _dataframe_preview.preview(frame.set_index("a")),
            {
                "columns": ["a", "b", "c"],
                "rows": [["x", 1, 3.5], ["y", 2, "inf"]],
                "total": 2,
                "width": 3,
            },
        )
        self.assertEqual(
            _dataframe_preview.preview(frame.set_index(["a", "b"]))["rows"],
            [["x", 1, 3.5], ["y", 2, "inf"]],
        )
        self.assertEqual(_dataframe_preview.preview(frame["b"])["columns"], ["b"])

    def test_large_dataframes_are_truncated(self):
        table = _dataframe_preview.preview(
            pandas.DataFrame({f"column {i}": ["long " * 100] * 50 for i in range(3000)})
        )
        self.assertEqual(
            (len(table["columns"]), table["width"], table["total"]),
            (_dataframe_preview.MAX_COLUMNS, 3000, 50),
        )
        self.assertLessEqual(
            sum(len(str(row)) for row in table["rows"]), _dataframe_preview.MAX_BYTES
        )
        self.assertIsNone(_dataframe_preview.preview(pandas.Timestamp("2026-12-24")))

    def test_unusual_cell_values_do_not_raise(self):
        import numpy

        class Unprintable:
            def __str__(self):
                raise RuntimeError("cannot be converted to a string")

        frame = pandas.DataFrame(
            {
                "embedding": [numpy.array([1, 2]), numpy.array([3, 4])],
                "n": pandas.array([1, None], dtype="Int64"),
                "at": [pandas.NaT, None],
            }
        )
        self.assertEqual(
            _dataframe_preview.preview(frame)["rows"], [["[1 2]", 1, None], ["[3 4]", None, None]]
        )
        self.assertIsNone(_dataframe_preview.preview(pandas.DataFrame({"a": [Unprintable()]})))
