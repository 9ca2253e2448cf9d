"""Wire messages for metrics, progress and labels."""

import concurrent.futures
import decimal
import itertools
import threading
import time
from unittest import mock

from fake_engine import EngineTest

import coflux as cf
from coflux import _metrics
from coflux._calls import _progress


class MetricTest(EngineTest):
    def test_points(self):
        group = cf.MetricGroup("g", units="s", lower=0, upper=9)
        scale = cf.MetricScale("s", units="%", lower=1, upper=2)
        metric = cf.Metric("k", group=group, scale=scale, throttle=None)
        metric.record(1)
        metric.record(2.5, at=7)
        cf.Metric("k", group=group, scale=scale, throttle=3).record(3)  # throttle is not compared
        cf.Metric("bare").record(0)
        self.assertEqual(metric.key, "k")
        self.assertEqual(
            self.sent("define_metric"),
            [
                {
                    "key": "k",
                    "definition": {
                        "group": "g",
                        "group_units": "s",
                        "group_lower": 0,
                        "group_upper": 9,
                        "scale": "s",
                        "units": "%",
                        "lower": 1,
                        "upper": 2,
                    },
                },
                {"key": "bare", "definition": {"throttle": 10}},
            ],
        )
        self.assertEqual(
            self.sent("metric"),
            [
                {"key": "k", "value": 1},
                {"key": "k", "value": 2.5, "at": 7},
                {"key": "k", "value": 3},
                {"key": "bare", "value": 0},
            ],
        )

    def test_non_finite_points_are_ignored(self):
        for value, at in [(float("nan"), None), (float("inf"), None), (1, float("nan"))]:
            cf.Metric("k").record(value, at=at)
        self.assertEqual(self.sent("metric"), [])
        cf.Metric("k").record(decimal.Decimal("1.5"))
        self.assertEqual(self.sent("metric"), [{"key": "k", "value": 1.5}])

    def test_conflicting_definitions(self):
        cf.Metric("k", group="g", scale="s").record(1)
        for metric, text in [
            (cf.Metric("k"), "Metric 'k' already defined"),
            (cf.Metric("l", group=cf.MetricGroup("g", units="x")), "Group 'g' already defined"),
            (
                cf.Metric("m", group="new", scale=cf.MetricScale("s", units="x")),
                "Scale 's' already defined",
            ),
        ]:
            with self.assertRaisesRegex(
                ValueError, f"^{text} in this execution with different configuration$"
            ):
                metric.record(1)
        # The rejected definition left nothing behind.
        cf.Metric("n", group=cf.MetricGroup("new", units="y")).record(1)

    def test_labels(self):
        self.handlers["label"] = lambda params: {}
        cf.label(customer=4711, region=" eu\n", old=None)
        self.assertEqual(
            self.received[-1],
            ("label", {"labels": {"customer": "4711", "region": "eu", "old": ""}}),
        )
        for invalid in ("", "two\nlines", "x" * 201):
            with self.assertRaisesRegex(ValueError, "the label customer cannot be"):
                cf.label(customer=invalid)

    @mock.patch.object(_metrics, "PROGRESS_INTERVAL", 1000)
    def test_progress_is_current_during_a_slow_item(self):
        threads = threading.active_count()
        for item in cf.progress(range(20_000)):
            deadline = time.monotonic() + 60
            while item in (40, 10_000) and self.sent("metric")[-1]["value"] != item:
                self.assertLess(time.monotonic(), deadline)
                time.sleep(0.01)
        values = [point["value"] for point in self.sent("metric")]
        self.assertEqual(values, sorted(set(values)))
        self.assertEqual(values[-1], 20_000)
        self.assertEqual(threading.active_count(), threads)

    @mock.patch.object(_metrics, "PROGRESS_DELAY", 1000)
    @mock.patch.object(_metrics, "PROGRESS_INTERVAL", 1000)
    def test_progress(self):
        seen = []
        for item in cf.progress(x for x in "abc"):
            seen.append((item, len(self.sent("metric"))))
        self.assertEqual(seen, [("a", 1), ("b", 2), ("c", 2)])
        [defined] = self.sent("define_metric")
        self.assertEqual(
            defined,
            {"key": "progress", "definition": {"upper": 3, "progress": True, "throttle": 10}},
        )
        self.assertEqual([point["value"] for point in self.sent("metric")], [0, 1, 3])
        for item in cf.progress([1, 2, 3, 4], "left"):
            if item == 3:
                break
        self.assertEqual([point["value"] for point in self.sent("metric")][3:], [0, 1, 2])
        with self.assertRaisesRegex(
            TypeError, "takes the items of a loop, not 3: write `for page in progress"
        ):
            cf.progress(3, 10)
        for total in (-1, 1.5, "3"):
            with self.assertRaisesRegex(ValueError, "total must be the number of items"):
                cf.progress([], total=total)

    def totals(self):
        return [(m["key"], m["definition"].get("upper")) for m in self.sent("define_metric")]

    def test_progress_with_a_total_is_lazy(self):
        rows = (row for row in range(5))
        for _ in cf.progress(rows, total=5):
            break
        self.assertEqual((list(rows), self.totals()), ([1, 2, 3, 4], [("progress", 5)]))

    def test_progress_reads_submissions_ahead(self):
        handle = cf.Execution("R:2:1", "m", "task")
        for item in (handle, (1, handle), {"calls": [handle]}, concurrent.futures.Future()):
            for total in (None, 3):
                calls = (item for _ in range(3))
                next(cf.progress(calls, total=total))
                self.assertEqual(list(calls), [])

    def test_progress_yields_the_items_before_an_exception(self):
        def items(item):
            yield from (item, item)
            raise KeyError("third")

        for item in (1, concurrent.futures.Future()):
            for total in (None, 3):
                seen = []
                with self.assertRaisesRegex(KeyError, "third"):
                    seen.extend(cf.progress(items(item), total=total))
                self.assertEqual(seen, [item, item])

    @mock.patch.object(_progress, "MAX_TOTALS", 2)
    def test_loops_with_different_totals(self):
        for total in (2, 3, 2, 4, 5):
            list(cf.progress(range(total)))
        self.assertEqual(
            self.totals(), [("progress", 2), ("progress #2", 3), ("progress #3", None)]
        )

    def test_total_of_a_map(self):
        for iterables, total in [
            (([1, 2, 3], "ab"), 2),
            (([1, 2, 3], itertools.repeat(0)), 3),
            (([1, 2, 3], itertools.repeat(0, 1)), 1),
            (([1, 2, 3], iter([])), None),
            ((itertools.repeat(0),), None),
        ]:
            self.assertEqual(_progress.map_total(iterables), total)
