import unittest
from datetime import datetime, timedelta, timezone

import coflux
from coflux import _context, workflow
from fake_engine import new_context


class SchedulesTest(unittest.TestCase):
    def test_manifest_has_the_schedule(self):
        @workflow(
            schedule="0 2 * * *",
            timezone="Europe/Berlin",
            overlap="queue",
            catch_up="6h",
            jitter=timedelta(minutes=5),
        )
        def nightly():
            pass

        @workflow(every="15m", catch_up="all")
        def frequent():
            pass

        @workflow
        def unscheduled():
            pass

        self.assertEqual(
            nightly.definition["schedule"],
            {
                "cron": "0 2 * * *",
                "timezone": "Europe/Berlin",
                "overlap": "queue",
                "catchUp": 21_600_000,
                "jitter": 300_000,
            },
        )
        self.assertEqual(frequent.definition["schedule"], {"every": 900_000, "catchUp": "all"})
        self.assertNotIn("schedule", unscheduled.definition)

    def test_manifest_has_the_calendar(self):
        @workflow(schedule="0 9 25 * *", calendar="bank", free_day="before")
        def salaries():
            pass

        self.assertEqual(
            salaries.definition["schedule"],
            {"cron": "0 9 25 * *", "calendar": "bank", "freeDay": "before"},
        )

    def test_manifest_has_the_alerting_options(self):
        @workflow(late_after="10m", deadline=timedelta(hours=2), on_failure="page")
        def nightly():
            pass

        self.assertEqual(
            nightly.definition["watch"],
            {"lateAfter": 600_000, "deadline": 7_200_000, "onFailure": f"{__name__}/page"},
        )

    def test_invalid_options_are_reported(self):
        for options, pattern in (
            ({"schedule": "@daily", "every": "1h"}, "mutually exclusive"),
            ({"overlap": "skip"}, "overlap requires a schedule"),
            ({"calendar": "bank"}, "calendar requires a schedule"),
            ({"schedule": "@daily", "free_day": "after"}, "pass calendar="),
            ({"every": "often"}, "such as '30s'"),
            ({"schedule": "@daily", "overlap": "never"}, "'skip', 'queue', 'cancel' or 'allow'"),
            ({"schedule": "@daily", "catch_up": "some"}, "catch_up must be a duration"),
        ):
            with self.subTest(options), self.assertRaisesRegex(ValueError, pattern):
                workflow(**options)
        with self.assertRaisesRegex(TypeError, "schedule must be a string"):
            workflow(schedule=5)

    def test_scheduled_time(self):
        self.assertIsNone(coflux.scheduled_time())
        context = new_context(zone_offset=None)
        context.job.scheduled_at = 1_767_225_600_000
        _context.enter(context)
        self.addCleanup(_context.leave)
        self.assertEqual(coflux.scheduled_time(), datetime(2026, 1, 1, tzinfo=timezone.utc))
        context.job.zone = "America/New_York"
        self.assertEqual(str(coflux.scheduled_time()), "2025-12-31 19:00:00-05:00")
        context.job.zone_offset = -5 * 3600
        self.assertEqual(type(coflux.scheduled_time().tzinfo).__name__, "ZoneInfo")
        context.job.zone_offset = -4 * 3600  # the node has newer rules than Python
        self.assertEqual(str(coflux.scheduled_time()), "2025-12-31 20:00:00-04:00")
        context.job.zone, context.job.zone_offset = "Unknown/Zone", 3600
        self.assertEqual(str(coflux.scheduled_time()), "2026-01-01 01:00:00+01:00")
