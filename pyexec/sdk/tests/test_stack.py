"""Reading the frames of other threads never deadlocks the interpreter."""

import gc
import subprocess
import sys
import threading
import unittest
from pathlib import Path

from coflux._durable._stack import current_frames

ROOT = Path(__file__).parent.parent

# Some of the thresholds start a collection inside the call.
PROGRAM = """
import gc, threading
from coflux._durable._stack import current_frames

class Garbage:
    def __init__(self):
        self.cycle, self.local = self, threading.local()

for threshold in range(1, 20):
    gc.set_threshold(threshold)
    for _ in range(100):
        Garbage()
        current_frames()
"""

# Each collection lets the other thread return from the frames that are being read.
WALK = """
import gc, threading, time
from coflux._durable._stack import current_frames

def descend(depth):
    descend(depth - 1) if depth else time.sleep(0.0005)

def work():
    for _ in range(100):
        thread = threading.Thread(target=descend, args=(50,))
        thread.start()
        thread.join()

main, worker = threading.get_ident(), threading.Thread(target=work)
gc.callbacks.append(lambda *_: threading.get_ident() == main and time.sleep(0.001))
gc.set_threshold(5)
worker.start()
while worker.is_alive():
    for frame in current_frames().values():
        while frame is not None:
            frame = frame.f_back
"""


class CurrentFramesTest(unittest.TestCase):
    def test_walking_the_stack_of_a_running_thread_does_not_crash(self):
        subprocess.run([sys.executable, "-c", WALK], cwd=ROOT, check=True, timeout=60)

    def test_garbage_with_finalizers_does_not_deadlock(self):
        subprocess.run([sys.executable, "-c", PROGRAM], cwd=ROOT, check=True, timeout=60)

    def test_collector_setting_is_preserved(self):
        self.addCleanup(gc.enable if gc.isenabled() else gc.disable)
        for enabled in (False, True):
            (gc.enable if enabled else gc.disable)()
            self.assertIn(threading.get_ident(), current_frames())
            self.assertEqual(gc.isenabled(), enabled)

    def test_no_other_module_calls_the_interpreter_directly(self):
        callers = [
            path.name
            for path in (ROOT / "coflux").rglob("*.py")
            if b"sys._current_frames" in path.read_bytes()
        ]
        self.assertEqual(callers, ["_stack.py"])
