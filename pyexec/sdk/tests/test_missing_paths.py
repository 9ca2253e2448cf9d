"""The wrappers of Python's file functions that record missing paths."""

import builtins
import glob
import inspect
import io
import os
import pickle
import shutil
import tempfile
import unittest
from unittest import mock

from coflux._runtime._filesystem import _missing_paths
from coflux._serialization import _blobs

NAMES = ("stat", "lstat", "access", "listdir", "scandir")


class MissingPathsTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        for module, name in [(builtins, "open"), (io, "open"), *((os, name) for name in NAMES)]:
            self.addCleanup(setattr, module, name, getattr(module, name))
        os.chdir(directory.name)
        _missing_paths.install()
        _missing_paths.begin()
        self.addCleanup(_missing_paths.end)

    def test_directory_for_large_values_is_not_reported(self):
        _blobs.BlobFiles("/nonexistent/coflux-run-77/x7-values").close()
        self.assertEqual(_missing_paths.end(), {})

    def test_reports_paths_that_are_still_missing(self):
        os.path.exists("data/a.csv")
        os.path.exists(os.path.abspath("b.csv"))
        os.path.exists("created")
        os.mkdir("created")
        os.path.exists("/nowhere/else")
        with self.assertRaises(FileNotFoundError):
            open("c.csv")
        os.listdir("created")
        self.assertEqual(
            _missing_paths.end(), {"data/a.csv": False, "b.csv": False, "c.csv": False}
        )
        os.path.exists("later")
        self.assertEqual(_missing_paths.end(), {})

    def test_files_of_other_executions(self):
        os.path.exists("/tmp/coflux-run-77/x18/tmp1.csv")
        os.path.exists("/tmp/coflux-run-77/other")
        with mock.patch.dict(os.environ, TMPDIR="/tmp/coflux-run-77/x19"):
            os.path.exists("/tmp/coflux-run-77/x19/own")
        self.assertEqual(_missing_paths.end(), {"/tmp/coflux-run-77/x18/tmp1.csv": False})

    def test_listings_are_distinguished_from_existence_checks(self):
        """A directory missing from a deployment is treated differently from an optional file."""
        with mock.patch.dict(os.environ, COFLUX_DEPLOYED="/srv/code"):
            for path in ("data", "/srv/code/data"):
                for list_directory in (
                    lambda path=path: glob.glob(f"{path}/*"),
                    lambda path=path: list(os.walk(path)),
                ):
                    _missing_paths.begin()
                    list_directory()
                    self.assertEqual(_missing_paths.end(), {path: True})
                _missing_paths.begin()
                os.path.exists(path)
                self.assertEqual(_missing_paths.end(), {path: False} if path == "data" else {})

    def test_empty_working_directory(self):
        for list_directory in (
            os.listdir,
            lambda: os.scandir().close(),
            lambda: os.listdir("."),
            lambda: list(os.walk(os.getcwd())),
        ):
            _missing_paths.begin()
            list_directory()
            self.assertEqual([*_missing_paths.end()], ["."])
        open("x", "w").close()
        _missing_paths.begin()
        os.listdir()
        self.assertEqual(_missing_paths.end(), {})

    def test_wrapped_functions_behave_like_the_originals(self):
        class Files:
            stat = os.stat
            open = open

        open("x", "w").close()
        self.assertEqual(Files().stat("x").st_size, 0)
        Files().open("x").close()
        for function in (os.stat, os.listdir, open):
            self.assertIs(pickle.loads(pickle.dumps(function)), function)
        self.assertIn("follow_symlinks", inspect.signature(os.stat).parameters)
        self.assertTrue(os.stat in os.supports_follow_symlinks and os.scandir in os.supports_fd)
        shutil.copytree(".", "../copy-of-" + os.path.basename(os.getcwd()))
        shutil.rmtree("../copy-of-" + os.path.basename(os.getcwd()))
        with self.assertRaises(TypeError):
            os.stat()
