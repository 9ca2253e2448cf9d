"""What an attempt with once= knows about native code, and when it announces a possible effect."""

import os
import shutil
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

# Each library has its code on pages of its own, and uses only the functions that it names.
LIBRARIES = {
    "computes": "int run(const char *path) { return path[0] * 2; }",
    "writes": """
        #include <fcntl.h>
        #include <unistd.h>
        int run(const char *path) {
            if (!path[0]) return 0;
            int fd = open(path, O_WRONLY | O_CREAT, 0600);
            return write(fd, "paid", 4) + close(fd);
        }""",
    "sends": """
        #include <sys/socket.h>
        int run(const char *path) { return send(-1, path, 1, 0); }""",
}

PROGRAM = """
import ctypes, gc, mmap, os, socket, sqlite3, subprocess, sys
from coflux._effects import _doubt, _traffic, _written_bytes

os.chdir(sys.argv[1])
os.makedirs("own", exist_ok=True)
announced = []

def load(name):
    return ctypes.CDLL(os.path.abspath(name + ".so")).run

def bug():
    try:
        {}["id"]
    except KeyError as error:
        return error

def start(is_running=False):
    traffic = _traffic.Traffic(["own"], lambda: is_running, lambda: announced.append(1))
    _traffic._current = lambda: traffic
    return traffic

def explain(traffic):
    print(_doubt.Attempt(bug(), traffic, "main", True).explain())
"""


@unittest.skipUnless(
    os.path.exists("/proc/self/pagemap") and os.path.exists("/proc/self/io") and shutil.which("cc"),
    "needs the tables of Linux, and a C compiler",
)
class NativeCodeTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.directory = directory.name
        for name, source in LIBRARIES.items():
            command = ["cc", "-shared", "-fPIC", "-x", "c", "-o", f"{name}.so", "-"]
            subprocess.run(command, input=source.encode(), cwd=cls.directory, check=True)

    def run_program(self, code):
        done = subprocess.run(
            [sys.executable, "-B", "-c", PROGRAM + textwrap.dedent(code), self.directory],
            cwd=Path(__file__).parent.parent,
            env={**os.environ, "PYTHONPATH": str(Path(__file__).resolve().parent.parent)},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def test_only_what_has_run_counts(self):
        for name, path, is_unknown in [
            ("computes", "x", False),
            ("writes", "", False),
            ("writes", "own/draft", False),
            ("writes", "ledger", True),
            ("sends", "x", True),
        ]:
            with self.subTest(name=name, path=path):
                reason = self.run_program(f"""
                    functions = {{name: load(name) for name in {list(LIBRARIES)}}}
                    functions["sends"](b"before the attempt")
                    traffic = start()
                    functions[{name!r}]({path.encode()})
                    explain(traffic)
                """)
                self.assertEqual(f"native code of {name}," in reason, is_unknown, reason)
                self.assertEqual(bool(reason), is_unknown, reason)

    def test_writes_without_an_audit_event(self):
        wal = (
            "sqlite3.connect('wal').executescript('pragma journal_mode=wal; vacuum'); gc.collect()"
        )
        attach = "attach 'other' as other; drop table if exists other.t; create table other.t (x)"
        for before, during, reason in [
            ("", "", ""),
            ("pipe = os.pipe()", "os.write(pipe[1], b'x')", "written to something"),
            ("", f"sqlite3.connect(':memory:').executescript({attach!r})", "written to something"),
            (wal, "sqlite3.connect('wal').execute('select * from sqlite_master')", ""),
            ("f = open('ledger', 'ab', 0)", "f.write(b'x')", "may have changed"),
            ("f = open('ledger', 'wb', 0); f.write(b'x')", "f.truncate(0)", "may have changed"),
            # As if another process had written.
            ("f = open('ledger', 'ab', 0)", "_written_bytes.explained(f.write)(b'x')", ""),
            (
                "f = open('ledger', 'w+b', 0); f.write(b'x'); os.utime('ledger', (0, 0))",
                "mapped = mmap.mmap(f.fileno(), 1); mapped[0] = 1",
                "may have changed",
            ),
        ]:
            with self.subTest(before=before, during=during):
                output = self.run_program(f"{before}\nt = start()\n{during}\nexplain(t)")
                self.assertTrue(reason in output and bool(output) == bool(reason), output)

    def test_library_that_is_loaded_later(self):
        self.assertIn("sends", self.run_program('t = start(); load("sends")(b"x"); explain(t)'))

    def test_concurrent_attempt_erases_nothing(self):
        code = 'run = load("sends"); t = start(True); run(b"x"); start(); explain(t)'
        self.assertIn("sends", self.run_program(code))

    def test_shortage_of_memory_may_have_erased_the_evidence(self):
        code = """
            load("sends")
            traffic = start()
            traffic.native._canary.madvise(mmap.MADV_DONTNEED)
            explain(traffic)
        """
        self.assertIn("sends", self.run_program(code))

    def test_announcement_precedes_each_possible_effect(self):
        for before, during, is_announced in [
            ("", "import decimal, ssl; open('own/draft', 'w').close(); sum(range(9))", False),
            ("load('computes')", "", False),
            ("load('writes')", "", True),
            ("", "load('computes')", True),
            ("", "open('ledger', 'w').close()", True),
            ("file = open('ledger', 'w')", "", True),
            ("", "sqlite3.connect('database').close()", True),
            ("", "socket.socket().connect_ex(('127.0.0.1', 0))", True),
            ("sock = socket.create_server(('127.0.0.1', 0))", "", True),
            ("", "subprocess.run('true')", True),
            ("child = subprocess.Popen('cat', stdin=subprocess.PIPE)", "", True),
        ]:
            with self.subTest(before=before, during=during):
                output = self.run_program(f"{before}\nstart()\n{during}\nprint(len(announced))")
                self.assertEqual(output, str(int(is_announced)))
