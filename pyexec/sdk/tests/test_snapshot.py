"""Tests of what a snapshot records."""

import os
import unittest

from coflux._base import _package
from coflux._code import _snapshot


class SnapshotTest(unittest.TestCase):
    def test_only_the_users_files_are_recorded(self):
        """A node checks each recorded file twice for each run."""
        root = os.path.dirname(os.path.dirname(os.path.realpath(_package.ROOT)))
        recorder = _snapshot.Recorder("unused", [root])
        self.assertTrue(recorder.covers(os.path.join(root, "flows.py")))
        self.assertFalse(recorder.covers(_snapshot.__file__))
        self.assertFalse(recorder.covers(os.path.join(root, ".venv", "site-packages", "six.py")))
