import importlib.util
import os
import subprocess
import sys
import unittest

SCRIPT = """
import numpy, threadpoolctl
from coflux._runtime._executing import _thread_limits

threadpoolctl.threadpool_limits(2)
_thread_limits.apply(1)
for pool in threadpoolctl.threadpool_info():
    if pool["internal_api"] == "openblas":
        print(pool["num_threads"])
"""


@unittest.skipUnless(
    importlib.util.find_spec("numpy") and importlib.util.find_spec("threadpoolctl"),
    "needs numpy and threadpoolctl",
)
class ThreadLimitsTest(unittest.TestCase):
    def test_library_specific_variable_takes_precedence(self):
        env = {name: value for name, value in os.environ.items() if "_THREADS" not in name}
        env["PYTHONPATH"] = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
        for variables, threads in (({}, "1"), ({"OPENBLAS_NUM_THREADS": "2"}, "2")):
            with self.subTest(variables):
                out = subprocess.check_output(
                    [sys.executable, "-c", SCRIPT], env={**env, **variables}, text=True
                )
                if not out:
                    self.skipTest("this numpy does not use OpenBLAS")
                self.assertEqual(out.strip(), threads)
