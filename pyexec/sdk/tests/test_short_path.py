"""An ordinary call pays for no feature that it does not use."""

import json
import subprocess
import sys
import unittest

from coflux._values import _codec
from fake_engine import new_context

# Runs a no-op task and a workflow that calls it, as an executor does after its fork server.
SCRIPT = """
import os, sys
from coflux._runtime import _serve
from coflux._runtime._executing import _execute, _preload, _stages
from coflux._runtime import _fork_server, _warmup

_preload.load()
_stages.compose_all()
_warmup.run()
counts = []

def trace(frame, event, argument):
    frame.f_trace_opcodes = True
    counts[-1] += event == "opcode"
    return trace

for messages in 2 * [_warmup._TASK_INPUT, _warmup._WORKFLOW_INPUT]:
    counts.append(0)
    _execute.assemble()
    sys._getframe().f_trace_opcodes = True  # Python 3.12 needs this first
    sys.settrace(trace)
    _warmup._run(messages)
    sys.settrace(None)
modules = [m for name, m in sys.modules.items() if name.startswith("coflux.") and not hasattr(m, "__path__")]
os.write(1, str([*counts[2:], len(modules)]).encode())
"""

# The bytecode instructions of the two calls, by Python version. Raise one only with a reason: compare
# the builds with 'coflux bench --cost-against'.
BUDGETS = {
    (3, 10): (1775, 3680),
    (3, 11): (1815, 3760),
    (3, 12): (1625, 3420),
    (3, 13): (1735, 3580),
}
MAX_MODULES = 109  # in the fork server, without the packages, which have no code


class ShortPathTest(unittest.TestCase):
    def test_budgets(self):
        task, workflow, modules = json.loads(
            subprocess.check_output([sys.executable, "-c", SCRIPT])
        )
        self.assertLessEqual(modules, MAX_MODULES)
        # Other versions have other instructions, so they get the highest budget and a tenth.
        other = [1.1 * max(column) for column in zip(*BUDGETS.values())]
        for count, budget in zip((task, workflow), BUDGETS.get(sys.version_info[:2], other)):
            self.assertTrue(budget / 2 < count <= budget, f"{count} instructions, of {budget}")

    def test_short_values_are_encoded_as_usual(self):
        context = new_context()
        for value in (
            None,
            True,
            0,
            -(2**63) + 1,
            2**200,
            1.5,
            "",
            "\0" * 170,
            "\0" * 171,
            "\ud800é",
        ):
            with self.subTest(value):
                (usual,) = _codec.serialize_all([value], "", keyed=True, is_call=True)
                self.assertEqual(context.values.serialize_call([value], "", False), [usual])
                self.assertEqual(context.values.serialize(value), usual)
                self.assertEqual(repr(context.values.deserialize(usual)), repr(value))
