"""The trace context of a job in an outbox. tests/tracing has the tests with the SDK."""

import json
import unittest

from coflux._client._jobs import Job
from coflux._execution import _trace_context

PARENT = f"00-{'a' * 32}-{'b' * 16}-01"
RELEASED_FIELDS = ["module", "target", "arguments", "priority", "requires", "at", "labels"]


class StoredJobTest(unittest.TestCase):
    def test_older_relays_can_start_it(self):
        for trace, label_count, expected in [
            ("", 1, ""),
            (f"{PARENT} a=1", 31, f"{PARENT} a=1"),
            (f"{PARENT} a={'x' * 200}", 0, PARENT),
            (PARENT, 32, ""),
        ]:
            with self.subTest(trace=trace, labels=label_count):
                with _trace_context.using(trace):
                    job = Job("m", "f", [], labels={f"l{i}": "v" for i in range(label_count)})
                self.assertEqual(list(json.loads(job.dumps())), RELEASED_FIELDS)
                with _trace_context.using("the relay's own"):
                    loaded = Job.loads(job.dumps())
                self.assertEqual((loaded, loaded.trace), (job, expected))
