"""Hints for file-not-found errors in executions."""

import os
import sqlite3
import subprocess
import tempfile
import unittest
import unittest.mock

from coflux import _errors
from coflux._runtime._reporting import _error_hints


class ErrorHintsTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = os.path.realpath(directory.name)
        for path in ("scratch/x7", "home", "project/shop/data"):
            os.makedirs(os.path.join(self.root, path))
        for path in ("project/shop/data/beside.csv", "project/above.csv", "home/notes.csv"):
            open(os.path.join(self.root, path), "w").close()
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(os.path.join(self.root, "scratch/x7"))  # named like a node's working directory

    def hint(self, fail):
        try:
            fail()
        except Exception as exc:
            text = _error_hints.hint(
                exc,
                os.path.join(self.root, "project/shop/flows.py"),
                os.path.join(self.root, "home"),
            )
            return text.replace(self.root, "ROOT")
        self.fail("no exception was raised")

    def test_joblib_backend(self):
        def fail():
            raise ValueError("Invalid backend: coflux, expected one of ['loky', 'threading']")

        self.assertIn("Call coflux.register_joblib()", self.hint(fail))

    def test_hints(self):
        def wrapped():
            try:
                open("data/beside.csv")
            except OSError as exc:
                raise ValueError("no data") from exc

        def path_only_in_message():
            raise FileNotFoundError("No such file or directory (os error 2): data/beside.csv")

        def no_files():
            raise OSError('IO Error: No files found that match the pattern "data/beside.csv"')

        def remote_error():
            raise type(
                "Both", (_errors.ExecutionError, FileNotFoundError), {"filename": "data/beside.csv"}
            )("t", "m")

        next_to_module_hint = (
            "is at ROOT/project/shop/data/beside.csv. For a file next to the module, use"
            ' Path(__file__).parent / "data/beside.csv".'
        )
        for fail, want in (
            (lambda: open("data/beside.csv"), next_to_module_hint),
            (lambda: open(os.path.abspath("data/beside.csv")), next_to_module_hint),
            (wrapped, next_to_module_hint),
            (path_only_in_message, next_to_module_hint),
            (lambda: os.stat("above.csv"), 'use Path(__file__).parent.parent / "above.csv".'),
            (
                lambda: open("notes.csv"),
                'is at ROOT/home/notes.csv. Use "ROOT/home/notes.csv".',
            ),
            (
                lambda: open("missing.csv"),
                "which starts empty. For a file next to the module, use Path(__file__).parent /"
                ' "missing.csv".',
            ),
            (lambda: subprocess.run(["./tool.sh"]), 'use Path(__file__).parent / "./tool.sh".'),
            (lambda: sqlite3.connect("data/jobs.db"), 'use Path(__file__).parent / "jobs.db".'),
            (lambda: subprocess.run(["no-such-program"]), ""),
            (
                lambda: subprocess.run(
                    "ls data/*.csv", shell=True, check=True, stderr=subprocess.DEVNULL
                ),
                'use Path(__file__).parent / "data".',
            ),
            (lambda: subprocess.run(["sh", "-c", "exit 3"], check=True), ""),
            (no_files, next_to_module_hint),
            (lambda: open("/nowhere/x.csv"), ""),
            (
                lambda: open("/tmp/coflux-run-77/x18/tmp1.csv"),
                "return coflux.asset(path) from one and call restore() on it in the other.",
            ),
            (
                lambda: open("/srv/data/scratch/x18/out.csv"),
                "return coflux.asset(path) from one and call restore() on it in the other.",
            ),
            (lambda: open("/srv/data/scratch/xl/out.csv"), ""),
            (
                lambda: open("/tmp/no-such-directory/x.csv"),
                "return coflux.asset(path) from one and call restore() on it in the other.",
            ),
            (lambda: open(b""), ""),
            (remote_error, ""),
            (lambda: int("x"), ""),
            (lambda: {}["DB_URL"], ""),
            (
                lambda: os.environ["DB_URL"],
                "DB_URL is not set in the environment. If it is a secret, list it in @task(secrets=('DB_URL',)). Otherwise, set it with 'coflux env set'.",
            ),
        ):
            with self.subTest(want):
                text = self.hint(fail)
                self.assertTrue(text.endswith(want) if want else text == "", text)

    def test_deployed_script_without_its_interpreter(self):
        project = os.path.join(self.root, "project")
        script = os.path.join(project, "run.sh")
        with unittest.mock.patch.dict(os.environ, COFLUX_DEPLOYED=project):
            for line, want in (
                (b"#!/bin/sh\r\n", r"^run.sh exists.*'#!/bin/sh\\r'.*CRLF"),
                (b"#! /nowhere/sh -e\n", r"'#! /nowhere/sh -e' does not\.$"),
            ):
                with open(script, "wb") as file:
                    file.write(line)
                os.chmod(script, 0o755)
                self.assertRegex(self.hint(lambda: subprocess.run([script])), want)
            self.assertEqual(self.hint(lambda: os.rename(script, "/nowhere/run.sh")), "")

    def test_files_that_were_not_deployed(self):
        with unittest.mock.patch.dict(
            os.environ, COFLUX_DEPLOYED=os.path.join(self.root, "project")
        ):
            text = self.hint(lambda: open(os.path.join(self.root, "project/shop/data/ignored.csv")))
            self.assertIn('include = ["shop/data/ignored.csv"]', text)
            self.assertEqual(self.hint(lambda: open("/nowhere/x.csv")), "")
            flows = os.path.join(self.root, "project/shop/flows.py")
            for missing, want in (
                ({"absent": True}, "The deployment does not contain absent."), ({"absent": False}, ""), ({".git": True}, ""),
                ({os.path.join(self.root, "project/absent"): True}, "The deployment does not contain absent."), ({"data": False}, "shop/data. For a folder"),
            ):  # fmt: skip
                text = _error_hints.for_missing_paths(missing, flows, self.root)
                self.assertTrue(want in text if want else not text, text)
