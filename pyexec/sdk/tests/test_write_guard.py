"""Files that modules write while a node imports them for discovery."""

import inspect
import io
import mmap
import os
import pathlib
import pickle
import tempfile
import unittest
import warnings

from coflux._runtime._write_guard import WriteGuard


class WriteGuardTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.path = pathlib.Path(directory.name, "result.csv")
        self.path.write_text("yesterday")
        self.guard = WriteGuard()
        self.addCleanup(lambda: self.guard.end())

    def test_file_left_open_keeps_its_content(self):
        for mode in ("w", "w+", "wb", "bw+"):
            out = open(self.path, mode)
            out.write(b"x" if "b" in mode else "x")
            out.flush()
            self.assertEqual(
                (out.name, [*self.guard.written.values()]), (self.path, [str(self.path)])
            )
            self.guard.end()
            out.close()
            self.assertEqual(self.path.read_text(), "yesterday", mode)
            self.guard = WriteGuard()

    def test_memory_mapped_file_keeps_its_content(self):
        with open(self.path, "wb+") as out:
            out.write(b"new")
            out.flush()
            mapping = mmap.mmap(out.fileno(), 0)
        self.assertEqual(
            (self.path.read_text(), [*self.guard.written.values()]),
            ("yesterday", [str(self.path)]),
        )
        mapping.close()

    def test_closed_file_has_the_new_content(self):
        with open(self.path, "w", encoding="latin-1", newline="\r\n") as out:
            out.write("ä\n")
        self.assertEqual(self.path.read_bytes(), b"\xe4\r\n")
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ResourceWarning)
            open(self.path, "w").write("not closed")
        self.assertEqual(self.path.read_text(), "not closed")
        with open(self.path, "wb", 0) as out:
            out.write(b"b" * 3_000_000)
        self.assertEqual(self.path.stat().st_size, 3_000_000)
        with open(self.path, "w+") as out:
            out.write("again")
            out.seek(0)
            self.assertEqual(out.read(), "again")
        self.path.write_text("")
        self.assertEqual((self.path.read_text(), self.guard.written), ("", {}))

    def test_other_files_are_opened_normally(self):
        other = self.path.with_name("new")
        with (
            open(other, "w") as new,
            open(self.path, "a") as appended,
            open(os.devnull, "w") as null,
        ):
            self.assertTrue(other.exists())
            appended.write(", today")
            null.write("x")
        self.assertEqual(
            (self.path.read_text(), self.guard.written, new.closed), ("yesterday, today", {}, True)
        )
        for invalid in ({"mode": "wx"}, {"mode": "wb", "encoding": "utf-8"}):
            with self.assertRaises(ValueError):
                open(self.path, **invalid)
        saved_open = open
        self.assertEqual(
            (saved_open.__name__, str(inspect.signature(saved_open))[:6]), ("open", "(file,")
        )
        self.guard.end()
        with saved_open(self.path, "w"):
            self.assertEqual(self.path.read_text(), "")
        self.assertIs(pickle.loads(pickle.dumps(saved_open)), io.open)
