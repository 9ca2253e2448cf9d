import os
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock

import coflux
from coflux import Schedule, _schedules, workflow
from coflux._execution import _context
from coflux._base._job import Job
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

    def test_deadline_at_a_time_of_day(self):
        def nightly():
            pass

        target = workflow(schedule="@daily", deadline="7:05")(nightly)
        self.assertEqual(target.definition["watch"], {"deadlineAt": "07:05"})
        workflow(on=coflux.finished("load"), deadline="07:00")(nightly)
        for text in ("24:00", "07:60", "7:5", "07:00:00", ":"):
            with self.assertRaisesRegex(ValueError, "time of day from"):
                workflow(schedule="@daily", deadline=text)(nightly)
        with self.assertRaisesRegex(ValueError, "needs a schedule"):
            workflow(on=coflux.finished("load", failed=True), deadline="07:00")(nightly)

    def test_only_users_reads_of_the_time_are_reported(self):
        context = mock.Mock()
        context.job = Job({"scheduled_at": 1000, "reports_time_read": True})
        context.channel.pid = os.getpid()
        with mock.patch.object(_context, "_current", context):
            _schedules.peek_scheduled_time()
            context.link.notify.assert_not_called()
            coflux.scheduled_time()
            coflux.scheduled_time()
        context.link.notify.assert_called_once_with("read_time", {})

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

    def test_listed_schedules_inherit_the_decorators_options(self):
        us = Schedule(
            every="1h", name="us", timezone="UTC", free_day="after", arguments={"n": (1,)}
        )

        @workflow(schedule=["@daily", us], timezone="Asia/Tokyo", calendar="bank")
        def report(n=()):
            pass

        self.assertNotIn("schedule", report.definition)
        self.assertEqual(
            report.definition["schedules"],
            [
                {"cron": "@daily", "timezone": "Asia/Tokyo", "calendar": "bank"},
                {
                    "every": 3_600_000,
                    "timezone": "UTC",
                    "calendar": "bank",
                    "freeDay": "after",
                    "name": "us",
                    "arguments": {"n": [1]},
                },
            ],
        )

    def test_invalid_lists_are_reported(self):
        def report(region):
            pass

        def daily(**options):
            return Schedule("@daily", **options)

        for build, pattern in (
            (lambda: Schedule(), "either a cron expression or every="),
            (lambda: daily(name="a b"), "not a valid name"),
            (lambda: daily(free_day="after"), "pass calendar="),
            (lambda: daily(arguments=["eu"]), "dict by parameter name"),
            (lambda: daily(arguments={"region": {1: 2}}), "region contains {1: 2}"),
            (lambda: daily(arguments={"region": [float("nan")]}), "contains nan"),
            (lambda: daily(name="a", arguments={"area": 1}), "'a' of report.. passes 'area'"),
            (lambda: ["@daily"], "schedule 1 of report.. is missing the argument 'region'"),
            (lambda: ["@daily", daily()], "listed twice"),
            (lambda: [daily(name="a"), Schedule("@hourly", name="a")], "'a' is listed twice"),
            (lambda: [None], "not None"),
        ):
            with self.subTest(pattern), self.assertRaisesRegex((TypeError, ValueError), pattern):
                workflow(schedule=build())(report)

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
