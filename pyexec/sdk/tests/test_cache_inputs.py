"""Records what a function reads, changes something, and checks whether its result would be reused."""

from __future__ import annotations

import importlib.util
import os
import pathlib
import sys
import tempfile
import time
import types
import unittest
from typing import Any
from unittest import mock

from coflux._execution import _context
from coflux._runtime._cache._recording import Recording
from coflux._code import _hash, _import_reads
from coflux._runtime import _import_calls
from coflux._base._job import Job

HEADER = "import os, pathlib, subprocess, sys\nHERE = pathlib.Path(__file__).parent\n"


class CacheInputsTest(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name).resolve()
        for patch in (
            mock.patch.dict(sys.modules),
            mock.patch.dict(os.environ),
            mock.patch.dict(_import_reads.variables, clear=True),
            mock.patch.object(_import_reads, "assigned", set()),
            mock.patch.object(sys, "dont_write_bytecode", True),
        ):
            patch.start()
            self.addCleanup(patch.stop)
        self.write("project/README.md", "project/unrelated.py")

    def write(self, *names: str) -> None:
        """Gives files a new content, and a time before that of any call."""
        for name in names:
            path = self.root / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"a\n{time.time_ns()}\n")
            os.utime(path, (0, time.time() - 10))

    def load(self, source: str) -> None:
        path = self.root / "project/flows.py"
        path.write_text(HEADER + source)
        module = sys.modules["flows"] = types.ModuleType("flows")
        module.__file__ = str(path)
        _import_calls.watch(lambda: exec(compile(path.read_text(), path, "exec"), vars(module)))
        self.fn = module.f

    def recording(self, **settings: object) -> tuple[Any, Recording]:
        context: Any = types.SimpleNamespace(
            job=Job({"cache": {"key": "ab", **settings}, "working_dir": str(self.root / "work")}),
            process=types.SimpleNamespace(
                project_copy=None, owns_process=True, import_seconds=lambda: 0
            ),
            streams=types.SimpleNamespace(open_count=0),
            logs=types.SimpleNamespace(log=lambda level, template, values: self.fail(values)),
        )
        target: Any = types.SimpleNamespace(fn=self.fn, module="flows", wrapped_task=None)
        context.inputs = Recording(context, target)
        return context, context.inputs

    def call(self, *arguments: object, **settings: object) -> None:
        context, recording = self.recording(**settings)
        with mock.patch.object(_context, "_current", context):
            recording.start([*arguments])
            self.report: Any = recording.finish(self.fn(*arguments))

    def is_reused(self) -> bool:
        return self.recording(entries=[{"execution": "R:1:1", **self.report}])[1].reuse()

    def check(self, used: str, *unused: str) -> None:
        self.write("project/README.md", "project/unrelated.py", *unused)
        self.assertTrue(self.is_reused(), self.report)
        self.write(used)
        self.assertFalse(self.is_reused(), self.report)

    def test_listing(self) -> None:
        self.write("project/sql/a.sql")
        self.load("def f(): return [path.read_text() for path in (HERE / 'sql').glob('*.sql')]")
        self.call()
        self.check("project/sql/b.sql")

    def test_many_files_are_checked_through_their_directory(self) -> None:
        self.write(*(f"project/sql/{number}.sql" for number in range(300)))
        self.load("def f(): return [(HERE / f'sql/{n}.sql').read_text() for n in range(300)]")
        self.call()
        self.assertLess(len(self.report["checks"]), 5)
        self.check("project/sql/299.sql")

    def test_file_that_changes_during_the_call(self) -> None:
        self.write("input.txt")
        self.load(
            "def f(path):\n path.read_text()\n os.truncate(path, 1)\n"  # as another process would
        )
        self.call(self.root / "input.txt")
        self.assertFalse(self.is_reused())

    def test_directory_in_a_variable_of_a_subprocess(self) -> None:
        self.write("project/warehouse/dbt_project.yml", "project/warehouse/models/a.sql")
        self.load(
            "def f(name):\n"
            " env = os.environ | {'PROJECT': str(HERE / name.lower())}\n"
            " script = 'cd $PROJECT; mkdir target; date > target/a.sql; date > run.log'\n"
            " subprocess.run(script, shell=True, env=env, check=True, cwd='/')"
        )
        self.call("WAREHOUSE")
        self.assertEqual(self.report["variables"], ["*"])
        self.check("project/warehouse/models/a.sql", "project/warehouse/target/a.sql")

    def test_script_of_a_subprocess(self) -> None:
        self.write("project/tools/helper.py")
        (self.root / "project/tools/main.py").write_text("")
        self.load("def f(): subprocess.run([sys.executable, HERE / 'tools/main.py'], cwd='/')")
        self.call()
        self.check("project/tools/helper.py")

    def test_module_with_a_computed_name(self) -> None:
        (self.root / "project/plugin.py").write_text("")
        self.load("def f(name): __import__(name)")
        with mock.patch.object(sys, "path", [str(self.root / "project"), *sys.path]):
            self.call("plugin")
        self.check("project/plugin.py")

    @unittest.skipUnless(importlib.util.find_spec("polars"), "needs Polars")
    def test_native_reader(self) -> None:
        importlib.import_module("polars")
        for number, source in enumerate(("HERE / f'{day}.csv'", "f'{HERE}/{day}.csv'")):
            with self.subTest(source):
                self.write(f"project/{number}.csv")
                self.load(f"import polars\ndef f(day): polars.scan_csv({source}).collect()")
                self.call(number)
                self.check(f"project/{number}.csv", "project/notes.txt")

    def test_paths_inside_of_arguments(self) -> None:
        self.write("data/a.txt", "data/b.txt")
        self.load("def f(job): (job['files'][0].source / 'a.txt').read_text()")
        self.call({"files": [types.SimpleNamespace(source=self.root / "data")]})
        self.check("data/a.txt", "data/b.txt", "data/c.txt")

    def test_argument_that_a_subprocess_reads(self) -> None:
        self.write("input.txt")
        self.load("def f(*paths): subprocess.run(['cp', *paths], cwd='/', check=True)")
        self.call(self.root / "input.txt", self.root / "output.txt")
        self.check("input.txt", "output.txt")

    def test_argument_that_is_updated_in_place(self) -> None:
        self.write("data.txt")
        self.load("def f(path): path.write_text(path.read_text().upper())")
        self.call(self.root / "data.txt")
        self.check("data.txt")

    def test_ignored_argument(self) -> None:
        self.write("a.txt", "b.txt")
        self.load("def f(a, b): a.read_text(), b.read_text()")
        self.call(self.root / "a.txt", self.root / "b.txt", ignored=[1])
        self.check("a.txt", "b.txt")

    def test_variables(self) -> None:
        importlib.import_module("urllib.request")
        self.load(
            "import urllib.request\nUNUSED = os.getenv('UNUSED')\n"
            "def f(): urllib.request.getproxies(), os.getenv('VAT')"
        )
        self.call()
        self.assertIn("VAT", self.report["variables"])
        self.assertFalse({"*", "UNUSED"} & {*self.report["variables"]})
        os.environ["UNUSED"] = "1"
        self.assertTrue(self.is_reused())
        os.environ["VAT"] = "21"
        self.assertFalse(self.is_reused())

    def test_library_that_the_import_configures(self) -> None:
        sys.modules["library"] = types.ModuleType("library")
        self.load(
            "import library\nlibrary.url = os.getenv('URL')\nUNUSED = os.getenv('UNUSED')\n"
            "def f(): return library.url"
        )
        self.call()
        self.assertEqual({"URL", "UNUSED"} & {*self.report["variables"]}, {"URL"})

    def test_hash_reveals_no_secret(self) -> None:
        for source in (
            "KEY = os.environ['KEY'][::-1]\ndef f(): return KEY",
            "def f(key=int(os.environ['KEY'])): return key",
            "KEYS = [os.environ['KEY'].encode().hex()] * 2000\ndef f(): return KEYS",
        ):
            with self.subTest(source):
                versions = set()
                digests = set()
                for os.environ["KEY"] in ("1234", "5678"):
                    self.load(source)
                    versions.add(_hash.cache_version(self.fn, ["KEY"]))
                    digests.add(_hash.digest(self.fn))
                self.assertEqual((len(versions), len(digests)), (1, 2))
                self.assertIn(_hash.HIDDEN, versions.pop())
