"""The portable backend, in a Python that tests/macos makes resemble the one on macOS."""

import os
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

TESTS = Path(__file__).parent

PRELUDE = """
import os, signal, sys, threading, time
reader, writer = os.pipe()
os.set_inheritable(reader, True)
os.environ["COFLUX_SIGNAL_FD"] = str(reader)
from coflux._base import _platform
assert _platform.IS_PORTABLE

def send(*reasons):
    os.write(writer, bytes(reasons))
    signal.raise_signal(signal.SIGURG)

seen = []
for reason in (55, 56):
    _platform.handle_signal(reason, lambda number, frame: seen.append(number))
"""


class PortableTest(unittest.TestCase):
    def check(self, script):
        paths = [TESTS.parent, TESTS / "macos"] if sys.platform == "linux" else [TESTS.parent]
        with tempfile.TemporaryDirectory() as directory:
            run = subprocess.run(
                [sys.executable, "-c", PRELUDE + textwrap.dedent(script)],
                cwd=directory,
                env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, paths))},
                capture_output=True,
                text=True,
                timeout=120,
            )
        self.assertEqual(run.returncode, 0, run.stderr)
        return run

    def test_one_signal_delivers_each_reason(self):
        self.check("""
            assert "COFLUX_SIGNAL_FD" not in os.environ and not os.get_inheritable(reader)
            send()
            send(56, 99, 55)
            _platform.signal_thread(threading.get_ident(), 56)
            assert seen == [56, 55, 56], seen
        """)

    def test_handler_that_raises_loses_no_reason(self):
        self.check("""
            _platform.handle_signal(57, lambda number, frame: 1 / 0)
            try:
                send(57, 55)
            except ZeroDivisionError:
                seen.append("raised")
            assert seen == [55, "raised"], seen
        """)

    def test_fork_leaves_the_reasons_to_its_parent(self):
        self.check("""
            if os.fork() == 0:
                send(55)
                os._exit(len(seen))
            assert os.wait()[1] == 0
            send()
            assert seen == [55], seen
        """)

    def test_exited_child_is_found_but_not_reaped(self):
        self.check("""
            assert not _platform.has_children()
            output, held = os.pipe()
            if os.fork() == 0:
                os._exit(3)
            os.close(held)
            os.read(output, 1)
            assert _platform.has_children()
            assert len(_platform.children()) == 1
            assert os.waitstatus_to_exitcode(os.wait()[1]) == 3
            assert not _platform.has_children()
        """)

    def test_descriptors_and_mappings(self):
        self.check("""
            import mmap
            before = _platform.stateful_descriptors()
            with open("file", "w+b", 0) as file:
                opened = dict(_platform.stateful_descriptors().items() - before.items())
                assert opened == {file.fileno(): os.path.realpath("file")}, opened
                file.write(b"x")
                assert not _platform.is_mapped(file.fileno(), "file")
                with mmap.mmap(file.fileno(), 0):
                    assert _platform.is_mapped(file.fileno(), "file")
        """)

    def test_exclusive_locks_are_found(self):
        self.check("""
            import fcntl
            with open("exclusive", "w") as exclusive, open("shared", "w") as shared:
                fcntl.flock(exclusive, fcntl.LOCK_EX)
                fcntl.flock(shared, fcntl.LOCK_SH)
                assert _platform.locked_files() == [os.path.realpath("exclusive")]
        """)

    def test_project_is_copied(self):
        self.check("""
            from pathlib import Path
            from coflux._runtime._filesystem._project_copy import ProjectCopy, library_defaults
            os.mkdir("project"), os.mkdir("copy")
            Path("project/data").write_bytes(content := os.urandom(3 << 19))
            assert ProjectCopy(os.path.abspath("project"), "copy").is_unchanged()
            assert Path("copy/data").read_bytes() == content
            assert "DLT_LOCAL_DIR" not in library_defaults(lambda name: None)
        """)

    def test_usage_is_in_bytes(self):
        self.check("assert 1 << 20 < _platform.usage_meter()()[1] < 1 << 30")

    def test_loaded_libraries(self):
        self.check("assert any('python' in path.lower() for path in _platform.loaded_libraries())")

    def test_thread_states(self):
        self.check("""
            thread = threading.Thread(target=threading.Event().wait, daemon=True)
            thread.start()
            while not _platform.is_thread_asleep(thread.native_id):
                time.sleep(0.01)
            assert not _platform.is_thread_asleep(threading.get_native_id())
        """)

    def test_command_reports_its_background_processes(self):
        script = """
            from coflux._execution import _background
            from coflux._execution import _context
            _context.active = lambda: True
            result = _background.run(["/bin/sh", "-c", %r])
            assert result == (3, "last"), result
        """
        command = "echo first >&2; echo last >&2; exit 3"
        self.assertEqual(self.check(script % command).stdout, "")
        # This loop ends when its directory is removed.
        background = 'while [ -d "$PWD" ]; do sleep 0.1; done >/dev/null 2>&1 & '
        self.assertIn("are killed", self.check(script % (background + command)).stdout)
