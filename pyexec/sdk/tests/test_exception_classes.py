"""The exceptions that users catch: their names, their common base, and the client's codes."""

import builtins
import copy
import pickle
import re
import unittest
from pathlib import Path
from unittest import mock

from test_client import FakeMesh
from test_errors import as_remote_error, round_trip

import coflux as cf
from coflux import _errors, _failures

DOCS = Path(__file__).parents[3] / "node" / "docs"
STANDARD_LIBRARY = {*vars(builtins), "BrokenProcessPool", "CancelledError"}


class NamesTest(unittest.TestCase):
    def test_exceptions_in_the_guides_can_be_imported(self):
        text = "".join(page.read_text("utf-8") for page in DOCS.glob("*.md"))
        names = set(re.findall(r"(?:raises?|fails with|catch)\s+(?:an? )?`(\w+)`", text))
        names = {name for name in names if name[0].isupper()} - STANDARD_LIBRARY
        self.assertIn("PackagesChanged", names)
        self.assertEqual({n for n in names if not hasattr(cf, n)}, set())

    def test_exported_exceptions_have_a_common_base(self):
        others = [
            name
            for name in dir(cf)
            if isinstance(kind := getattr(cf, name), type)
            and issubclass(kind, BaseException)
            and not issubclass(kind, cf.CofluxError)
        ]
        self.assertEqual(others, ["Interrupted"])

    def test_own_exceptions_keep_their_classes_between_tasks(self):
        for error in (cf.CofluxError("no"), cf.StateError("no"), cf.PackagesChanged("no")):
            with self.subTest(type(error).__name__):
                received = as_remote_error(error)
                self.assertIsInstance(received, type(error))
                self.assertIsInstance(received, cf.ExecutionError)

    def test_lost_limit_has_a_class(self):
        error = _failures.rebuild("LimitLostError", "taken")
        for transfer in (as_remote_error, round_trip, copy.copy):
            with self.subTest(transfer.__name__):
                self.assertIs(type(transfer(error)), cf.LimitLostError)

    def test_decorators_return_a_target(self):
        self.assertIsInstance(cf.task(lambda: None), cf.Target)


class ClientErrorTest(unittest.TestCase):
    def setUp(self):
        self.mesh = FakeMesh(1)
        self.addCleanup(self.mesh.close)
        self.client = cf.Client(self.mesh.nodes[0].address, patience=0)
        self.client._find_workspace()

    def refused(self, status, code, **fields):
        self.mesh.nodes[0].error = status, {"error": code, **fields}
        with self.assertRaises(cf.ClientError) as caught:
            self.client.submit("m/echo", 1)
        return caught.exception

    def test_refusals(self):
        for status, code, fields, kind in [
            (401, "unauthorized", {}, RuntimeError),
            (507, "disk_full", {"outcome": "not_applied"}, RuntimeError),
            (503, "no_quorum", {}, ConnectionError),
            (404, "not_found", {}, LookupError),
            (400, "bad_request", {"details": {"arguments": "missing"}}, TypeError),
        ]:
            error = self.refused(status, code, **fields)
            error.__cause__ = None
            remote = as_remote_error(error)
            self.assertEqual(remote.error_type, f"builtins.{kind.__name__}")
            for received in (error, pickle.loads(pickle.dumps(error)), as_remote_error(remote)):
                with self.subTest(code):
                    self.assertIsInstance(received, kind)
                    self.assertIsInstance(received, cf.ClientError)
                    self.assertEqual((received.code, received.status), (code, status))

    def test_no_response(self):
        run = self.client.submit("m/slow", 1)
        self.mesh.close()
        for request in (lambda: self.client.submit("m/echo", 1), run.result):
            with self.assertRaises(ConnectionError) as caught:
                request()
            self.assertEqual((caught.exception.code, caught.exception.status), ("no_answer", None))

    def test_class_has_the_name_of_earlier_versions(self):
        self.assertEqual(type(self.refused(404, "not_found")).__name__, "LookupError")

    def test_missing_run(self):
        run = self.client.run("R404")
        for request in (lambda: run.status, run.result):
            with self.assertRaises(LookupError) as caught:
                request()
            self.assertEqual(caught.exception.code, "not_found")

    def test_caller_without_the_class_gets_the_built_in_one(self):
        error, resolve = self.refused(503, "no_quorum"), _errors.resolve
        with mock.patch.object(
            _errors, "resolve", lambda name: None if name.startswith("coflux.") else resolve(name)
        ):
            self.assertIsInstance(as_remote_error(error), ConnectionError)
