"""Wire messages for metrics, progress and labels."""

import decimal
from unittest import mock

from fake_engine import EngineTest

import coflux as cf
from coflux import _metrics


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
    def test_progress(self):
        seen = []
        for item in cf.progress(x for x in "abc"):
            seen.append((item, len(self.sent("metric"))))
        self.assertEqual(seen, [("a", 0), ("b", 1), ("c", 1)])
        [defined] = self.sent("define_metric")
        self.assertEqual(
            defined,
            {"key": "progress", "definition": {"upper": 3, "progress": True, "throttle": 10}},
        )
        self.assertEqual([point["value"] for point in self.sent("metric")], [1, 3])
        for item in cf.progress([1, 2, 3, 4], "left"):
            if item == 3:
                break
        self.assertEqual([point["value"] for point in self.sent("metric")][2:], [1, 2])
        with self.assertRaisesRegex(
            TypeError, "takes the items of a loop, not 3: write `for page in progress"
        ):
            cf.progress(3, 10)
