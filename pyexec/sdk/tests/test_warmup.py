"""The no-op executions of a fork server."""

import json
import subprocess
import sys
import unittest

SCRIPT = """
import os
from coflux._runtime import _warmup
os.write(1, _warmup._run(_warmup._WORKFLOW_INPUT) + _warmup._run(_warmup._TASK_INPUT))
"""


class WarmupTest(unittest.TestCase):
    def test_the_executions_succeed(self) -> None:
        output = subprocess.check_output([sys.executable, "-c", SCRIPT], text=True)
        self.assertEqual(
            " ".join(json.loads(line)["method"] for line in output.splitlines()),
            "ready submit_execution select execution_result ready execution_result",
        )


if __name__ == "__main__":
    unittest.main()
