"""A submission pays for no feature that it does not use."""

import json
import os
import subprocess
import sys
import unittest

from test_client import FakeMesh

from coflux._client import _values

SCRIPT = """
import sys, coflux
from coflux._client import _keep_alive, _runs, _submit_many

_runs.POLL_DELAY = _keep_alive.MAX_IDLE_TIME = _submit_many.MAX_BATCH_AGE = 3600
client, counts = coflux.Client(sys.argv[1]), []

def trace(frame, event, argument):
    frame.f_trace_opcodes = True
    counts[-1] += event == "opcode"
    return trace

calls = [(client.submit, 7), (client.submit, {"id": 7}), (client.submit_many, range(100))]
for function, argument in 2 * calls:
    counts.append(0)
    sys._getframe().f_trace_opcodes = True  # Python 3.12 needs this first
    sys.settrace(trace)
    function("m/echo", argument)
    sys.settrace(None)
print([*counts[3:5], counts[5] // 100])
"""

# The bytecode instructions for a number, a dict, and an item of submit_many(). They include the
# standard library's, so they are a tenth above the highest count of Python 3.10 to 3.13.
BUDGETS = (4400, 5350, 1700)


class CostTest(unittest.TestCase):
    def test_budgets(self):
        mesh = FakeMesh()
        self.addCleanup(mesh.close)
        mesh.submit_workflows = lambda body: (
            200,
            {"results": [mesh.submit_workflow(item)[1] for item in body["submissions"]]},
        )
        env = {name: value for name, value in os.environ.items() if name != "COFLUX_NODE"}
        command = [sys.executable, "-c", SCRIPT, mesh.nodes[0].address]
        counts = json.loads(subprocess.check_output(command, env=env))
        for count, budget in zip(counts, BUDGETS, strict=True):
            self.assertTrue(budget / 2 < count <= budget, f"{counts} instructions, of {BUDGETS}")

    def test_short_values_are_encoded_as_usual(self):
        values = [None, True, 0, -(2**63) + 1, "", "\0" * 170, "\ud800é", __file__[:170]]
        usual = _values.send_all(None, "W1", [*values, 1.5], "")[:-1]
        self.assertEqual(_values.send_all(None, "W1", values, ""), usual)
