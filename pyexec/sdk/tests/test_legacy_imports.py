"""coflux._legacy is imported only when stored data needs it."""

import subprocess
import sys
import unittest
from pathlib import Path

PROGRAM = """
import base64, dataclasses, pickle, sys
from coflux import *
from coflux._runtime._executing import _execution
from coflux._serialization import _migration
from coflux._values import _codec
from test_errors import round_trip

@dataclasses.dataclass
class Order:
    number: int

@task()
def count(order: Order) -> int:
    return order.number

@workflow(durable=True)
def ship(number: int) -> int:
    return count(round_trip([Order(number), b"label"])[0])

assert ship(7) == 7
print("coflux._legacy" in sys.modules)
stored = {"type": "inline", "format": "pickle", "value": base64.b64encode(pickle.dumps(7))}
assert _codec.deserialize(stored) == 7
print("coflux._legacy" in sys.modules)
"""


class LegacyImportsTest(unittest.TestCase):
    def test_only_stored_data_imports_it(self) -> None:
        tests = Path(__file__).parent
        program = f"import sys; sys.path[:0] = {[str(tests), str(tests.parent)]}\n{PROGRAM}"
        result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
        self.assertEqual(result.stdout.split(), ["False", "True"], result.stderr)
