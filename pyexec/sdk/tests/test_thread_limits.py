"""Thread limits for numeric libraries."""

import ctypes
import os
import shutil
import subprocess
import sys
import tempfile
import unittest

from coflux._runtime import _clone

CODE = """
import ctypes, os, shutil, sys
from coflux._runtime import _thread_limits

folder = os.path.dirname(sys.argv[1])
openmp = ctypes.CDLL(sys.argv[1])
openmp.omp_set_num_threads(5)
if sys.argv[2] == "moved":  # as pip does first
    folder = os.rename(folder, folder + "~") or folder + "~"
shutil.rmtree(folder)
_thread_limits.apply(1.5)
print(openmp.omp_get_max_threads())
"""


class ThreadLimitsTest(unittest.TestCase):
    def test_libraries_whose_files_were_removed(self):
        try:
            ctypes.CDLL("libgomp.so.1")
        except OSError:
            self.skipTest("this machine has no libgomp")
        [library] = [path for path in _clone.libraries() if "libgomp.so" in path][:1]
        environment = {
            name: value for name, value in os.environ.items() if name != "OMP_NUM_THREADS"
        }
        for how in ("removed", "moved"):
            with self.subTest(how), tempfile.TemporaryDirectory() as folder:
                os.mkdir(os.path.join(folder, "libs"))
                copy = shutil.copy(library, os.path.join(folder, "libs", "libgomp.so.1"))
                done = subprocess.run(
                    [sys.executable, "-c", CODE, copy, how],
                    env=environment,
                    capture_output=True,
                    text=True,
                    check=False,
                )
                self.assertEqual((done.stdout, done.stderr), ("2\n", ""))
