"""The warnings about an import are about the project's lines only."""

import os
import tempfile
import unittest

from coflux._runtime._import_warnings import Observer
from coflux._runtime._write_guard import WriteGuard


class ObserverTest(unittest.TestCase):
    def test_an_sdk_inside_the_project_causes_no_warning(self):
        with tempfile.NamedTemporaryFile(buffering=0) as existing:
            existing.write(b"old")
            guard, observer = WriteGuard(), Observer(lambda file: True)
            try:
                with open(existing.name, "w") as out:  # the guard calls os.getpid()
                    out.write("new")
                os.getpid()
            finally:
                observer.stop()
                guard.end()
        (warning,) = observer.for_values()
        self.assertIn("test_import_observer.py", warning)
