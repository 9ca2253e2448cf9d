"""The edition resolves to ordinary options, for the project's own functions only."""

import importlib
import os
import pickle
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from coflux import Cache, Retries, _edition, _project_file

EDITION = '[tool.coflux]\nedition = "2027"\n'
BACKOFF = {"backoff_min_ms": 5000, "backoff_max_ms": 600_000, "exponential": True}


class EditionTest(unittest.TestCase):
    count = 0

    def setUp(self):
        patch = mock.patch.dict(os.environ)
        patch.start()
        self.addCleanup(patch.stop)
        os.environ.pop("COFLUX_EDITION", None)

    def load(self, source, settings=EDITION, directory="src", variables=None):
        project = tempfile.TemporaryDirectory()
        self.addCleanup(project.cleanup)
        root = Path(project.name)
        EditionTest.count += 1
        name = f"edition_case_{self.count}"
        (root / directory).mkdir(parents=True)
        (root / "pyproject.toml").write_text(settings)
        (root / directory / f"{name}.py").write_text("from coflux import *\n" + source)
        os.environ.update({key: value.format(root) for key, value in (variables or {}).items()})
        self.addCleanup(sys.modules.pop, name, None)
        with mock.patch.object(sys, "path", [str(root / directory), *sys.path]):
            return importlib.import_module(name)

    def target(self, decorator, body="pass", **options):
        return self.load(f"@{decorator}\ndef f(order=1): {body}", **options).f

    def test_added_options(self):
        backoff = "Retries(backoff=(5, 600), exponential=True)"
        strict, cleanup = "strict=True", 'cleanup="5m"'
        for decorator, changes in {
            "task": (),
            "workflow": (),
            "task(retries=0, cache=False)": (),
            "task(retries=3)": (backoff,),
            "task(retries=True)": (backoff,),
            "task(retries=Retries(3, when=OSError))": (backoff,),
            "task(retries=Retries(3, backoff=(1, 60)))": (),
            "task(retries=Retries(3, exponential=False))": (),
            "task(cache='1h')": ("Cache(code=True)",),
            "task(cache=Cache(params='order'))": ("Cache(code=True)",),
            "task(cache=Cache(code=False))": (),
            "task(cache=Cache(namespace='shared'))": (),
            "task(once='k')": ('once_window="23h"', 'on_unknown="stop"'),
            "task(once='k', once_window=None, on_unknown='raise')": (),
            "task(concurrency={'lock': 1})": (),
            "workflow(durable=True)": (strict, cleanup),
            "workflow(once='k')": (strict, cleanup),
            "workflow(strict=True)": (cleanup,),
            "workflow(durable=True, strict=False, cleanup=0)": (),
            "workflow(durable=True, reuse_process=True)": (strict,),
            "workflow(durable=True, concurrency={'db': 2})": (strict, cleanup),
            "workflow(durable=True, concurrency={'a': 1})": (strict, cleanup, "keep_limits=True"),
            "workflow(durable=True, concurrency={'a': 1}, keep_limits=False)": (strict, cleanup),
            "stub('other', retries=2, cache=True)": (backoff,),
        }.items():
            with self.subTest(decorator):
                target = self.target(decorator)
                self.assertEqual((target.edition, target.edition_changes), ("2027", changes))
                target.wire()

    def test_generator_has_no_cleanup(self):
        target = self.target("workflow(durable=True)", "yield 1")
        self.assertEqual((target.strict, target.cleanup_ms), (True, 0))

    def test_values_are_kept(self):
        target = self.target("task(retries=Retries(3, when=OSError), cache=Cache(60, version='2'))")
        wire = target.wire()
        self.assertEqual(wire["retries"], {"limit": 3, **BACKOFF})
        self.assertIs(target.options.retries.when, OSError)
        self.assertEqual(wire["cache"]["max_age_ms"], 60_000)
        self.assertRegex(wire["cache"]["version"], r"^2\+[0-9a-f]{16}$")

    def test_copies(self):
        target = self.target("task").with_retries(2).with_cache(True)
        self.assertEqual(target.wire()["retries"], {"limit": 2, **BACKOFF})
        self.assertTrue(target.options.cache.code)

    def test_what_it_covers(self):
        node = {"COFLUX_EDITION": "2027", "COFLUX_PROJECT_DIR": "{}"}
        for name, (edition, options) in {
            "a number": ("2027", {"settings": "[tool.coflux]\nedition = 2027\n"}),
            "another table": ("", {"settings": "[tool.coflux]\n[tool.other]\nedition = 2024\n"}),
            "an installed package": ("", {"directory": ".venv/lib/site-packages"}),
            "a node": ("2027", {"settings": "", "variables": node}),
            "another project": ("", {"variables": {**node, "COFLUX_PROJECT_DIR": "{}/other"}}),
            "a node without it": ("", {"variables": {"COFLUX_EDITION": ""}}),
        }.items():
            with self.subTest(name):
                target = self.target("workflow(durable=True, retries=1)", **options)
                self.assertEqual((target.edition, target.strict), (edition, bool(edition)))
                self.assertEqual("exponential" in target.wire()["retries"], bool(edition))

    def test_functions_of_this_package_are_not_covered(self):
        os.environ.update(COFLUX_EDITION="2027", COFLUX_PROJECT_DIR="/")
        self.assertEqual(_edition.of_function(_edition.of_file), "")

    def test_unknown_edition(self):
        with self.assertRaisesRegex(ValueError, 'pyproject.toml has an unknown edition "2030"'):
            self.target("task", settings='[tool.coflux]\nedition = "2030"\n')

    def test_without_a_toml_parser(self):
        text = "[tool.other]\nedition = 1\n[tool.coflux]\nname = 'a'\n edition='2027' # new\n[x]\n"
        self.assertEqual(_project_file._search(text, "edition"), "2027")
        self.assertIsNone(_project_file._search("[tool.coflux]\n[x]\nedition = 1", "edition"))

    def test_prompts(self):
        source = "all = Prompt('a'), Prompt[bool]('b'), Prompt('c', reuse_answer=True)"
        self.assertEqual([p._reuse_answer for p in self.load(source).all], [False, False, True])
        self.assertEqual([p._reuse_answer for p in self.load(source, "").all], [True] * 3)

    def test_on_unknown_is_checked(self):
        with self.assertRaisesRegex(ValueError, 'must be "raise" or "stop"'):
            self.target("task(once='k', on_unknown='ignore')")
        with self.assertRaisesRegex(TypeError, "requires once="):
            self.target("task(on_unknown='stop')")

    def test_pickles_do_not_depend_on_what_was_given(self):
        for default, given in (Cache(), Cache(code=False)), (Retries(), Retries(exponential=False)):
            self.assertEqual(pickle.dumps(default), pickle.dumps(given))
