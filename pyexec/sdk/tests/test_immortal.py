"""Immortal objects in a fork server."""

import subprocess
import sys
import unittest

from coflux._runtime._forking import _immortal

SCRIPT = """
import gc, sys, types, weakref
from coflux._runtime._executing import _execute
from coflux._runtime._forking import _immortal

class Resource:
    pass

def is_counted(obj):
    before = sys.getrefcount(obj)
    references = [obj] * 3
    return sys.getrefcount(obj) != before

module = types.ModuleType("example")
module.execute, module.resource = _execute, Resource()
resource = weakref.ref(module.resource)
_immortal.apply(module)
gc.freeze()
gc.unfreeze()
gc.collect()

shared = _execute, vars(_execute), _execute.run, _execute.run.__code__, _execute.Context.assign
print(*{is_counted(obj) for obj in shared})
del module.resource
print(resource())
"""


class ImmortalTest(unittest.TestCase):
    def test_only_code_becomes_immortal(self) -> None:
        result = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True)
        counted = not _immortal.is_supported()
        self.assertEqual((result.stdout, result.stderr), (f"{counted}\nNone\n", ""))


if __name__ == "__main__":
    unittest.main()
