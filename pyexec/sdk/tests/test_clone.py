"""Forking a sibling process: one that has the same parent as the caller."""

import os
import subprocess
import sys
import unittest

FORK = """
import os, sys, threading
from coflux._runtime._forking import _clone
fork = _clone.make_sibling_fork(2)
if fork is None:
    print("unsupported")
    sys.exit()
pid = fork()
if pid == 0:
    with open("/proc/thread-self/stat") as file:
        tid = int(file.read().split()[0])
    ok = tid == os.getpid() == threading.get_native_id() and threading.current_thread() is threading.main_thread()
    os._exit(7 if ok else 1)
print(pid)
"""

LIBRARY = """
import _ctypes
from coflux._runtime._forking import _clone
before = _clone.libraries()
import ctypes
ctypes.CDLL("libresolv.so.2")
print(sorted(name.rpartition("/")[2] for name in _clone.libraries() - before))
"""


def python(code: str) -> str:
    return subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    ).stdout.strip()


class CloneTest(unittest.TestCase):
    def test_child_is_a_sibling(self) -> None:
        output = python(FORK)
        if output == "unsupported":
            self.skipTest("unsupported architecture or libc")
        _, status = os.waitpid(int(output), 0)  # fails if it is not our child
        self.assertEqual(os.waitstatus_to_exitcode(status), 7)

    @unittest.skipUnless(
        sys.platform == "linux" and os.confstr("CS_GNU_LIBC_VERSION"), "needs glibc"
    )
    def test_third_party_libraries_are_detected(self) -> None:
        self.assertIn("libresolv.so.2", python(LIBRARY))


if __name__ == "__main__":
    unittest.main()
