"""Tests of coflux.tenant()."""

import json
import unittest
import uuid
from unittest import mock

import coflux
from coflux._client import _jobs


class TenantTest(unittest.TestCase):
    def test_a_job_keeps_the_tenant_of_its_block(self):
        with coflux.tenant(7):
            stored = _jobs.Job("m", "flow", []).dumps()
            with coflux.tenant(None):
                plain = _jobs.Job("m", "flow", []).dumps()
        self.assertNotIn("tenant", json.loads(stored))  # an older relay would reject the field
        with coflux.tenant("another"):
            job, other = _jobs.Job.loads(stored), _jobs.Job.loads(plain)
            self.assertEqual((job.tenant, job.labels), ("7", {}))
            self.assertEqual(_jobs.request_body(mock.Mock(), job)["tenant"], "7")
            self.assertNotIn("tenant", _jobs.request_body(mock.Mock(), other))

    def test_invalid_names_are_refused(self):
        coflux.tenant(uuid.uuid4())
        for name in ("", " a", "a\nb", "a" * 201):
            with self.assertRaisesRegex(ValueError, "a tenant must be one line"):
                coflux.tenant(name)
        for name in (True, 1.5, object()):
            with self.assertRaisesRegex(TypeError, "pass the customer's ID"):
                coflux.tenant(name)
