"""The defaults of options, and those that stored code and stored runs keep."""

import importlib
import os
import pickle
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from coflux import Cache, Retries
from coflux._base import _package

BACKOFF = {"backoff_min_ms": 5000, "backoff_max_ms": 600_000, "exponential": True}
LINEAR = {"backoff_min_ms": 1000, "backoff_max_ms": 60_000}
OLD = {_package.OLD_DEFAULTS: "all"}


def effective(target):
    """Returns the names of the defaults that are in effect."""
    wire = target.wire()
    flags = {
        "backoff": BACKOFF.items() <= wire.get("retries", {}).items(),
        "code": "+" in wire.get("cache", {}).get("version", ""),
        "window": target.once_window == 23 * 3_600_000,
        "stop": target.stops_callers,
        "strict": target.strict,
        "cleanup": target.cleanup_ms == 300_000 and target.has_default_cleanup,
        "lock": target.keep_limits,
    }
    return " ".join(name for name, is_set in flags.items() if is_set)


class DefaultsTest(unittest.TestCase):
    count = 0

    def setUp(self):
        patch = mock.patch.dict(os.environ)
        patch.start()
        self.addCleanup(patch.stop)

    def load(self, source, directory="src", variables=None):
        project = tempfile.TemporaryDirectory()
        self.addCleanup(project.cleanup)
        root = Path(project.name)
        DefaultsTest.count += 1
        name = f"defaults_case_{self.count}"
        (root / directory).mkdir(parents=True)
        (root / directory / f"{name}.py").write_text("from coflux import *\n" + source)
        os.environ.pop(_package.OLD_DEFAULTS, None)
        os.environ.update({key: value.format(root) for key, value in (variables or {}).items()})
        self.addCleanup(sys.modules.pop, name, None)
        with mock.patch.object(sys, "path", [str(root / directory), *sys.path]):
            return importlib.import_module(name)

    def target(self, decorator, body="pass", **options):
        return self.load(f"@{decorator}\ndef f(order=1): {body}", **options).f

    def test_defaults_and_opt_outs(self):
        for decorator, want in {
            "task": "",
            "workflow": "",
            "task(retries=0, cache=False)": "",
            "task(retries=3)": "backoff",
            "task(retries=True)": "backoff",
            "task(retries=Retries(3, when=OSError))": "backoff",
            "task(retries=Retries(3, backoff=(1, 60)))": "",
            "task(retries=Retries(3, exponential=False))": "",
            "task(cache='1h')": "code",
            "task(cache=Cache(params='order'))": "code",
            "task(cache=Cache(code=False))": "",
            "task(cache=Cache(namespace='shared'))": "",
            "task(once='k')": "window stop",
            "task(once='k', once_window=None, on_unknown='raise')": "",
            "task(concurrency={'lock': 1})": "",
            "workflow(durable=True)": "strict cleanup",
            "workflow(once='k')": "strict cleanup",
            "workflow(strict=True)": "strict cleanup",
            "workflow(durable=True, strict=False, cleanup=0)": "",
            "workflow(durable=True, reuse_process=True)": "strict",
            "workflow(durable=True, concurrency={'db': 2})": "strict cleanup",
            "workflow(durable=True, concurrency={'a': 1})": "strict cleanup lock",
            "workflow(durable=True, concurrency={'a': 1}, keep_limits=False)": "strict cleanup",
            "stub('other', retries=2, cache=True)": "backoff",
        }.items():
            for directory in ("src", ".venv/lib/site-packages"):
                with self.subTest(decorator, directory=directory):
                    self.assertEqual(effective(self.target(decorator, directory=directory)), want)

    def test_generator_has_no_cleanup(self):
        self.assertEqual(effective(self.target("workflow(durable=True)", "yield 1")), "strict")

    def test_values_are_kept(self):
        target = self.target("task(retries=Retries(3, when=OSError), cache=Cache(60, version='2'))")
        wire = target.wire()
        self.assertEqual(wire["retries"], {"limit": 3, **BACKOFF})
        self.assertIs(target.options.retries.when, OSError)
        self.assertEqual(wire["cache"]["max_age_ms"], 60_000)
        self.assertRegex(wire["cache"]["version"], r"^2\+[0-9a-f]{16}$")

    def test_copies(self):
        for variables, want in ({}, "backoff code"), (OLD, ""):
            target = self.target("task", variables=variables).with_retries(2).with_cache(True)
            self.assertEqual(effective(target), want)

    def test_pickled_policy_keeps_its_backoff(self):
        policy = pickle.loads(pickle.dumps(Retries(2)))
        self.assertEqual(effective(self.target("task").with_retries(policy)), "backoff")

    def test_prompts(self):
        source = "all = Prompt('a'), Prompt[bool]('b'), Prompt('c', reuse_answer=True)"
        for variables, want in ({}, [False, False, True]), (OLD, [True] * 3):
            prompts = self.load(source, variables=variables).all
            self.assertEqual([prompt._reuse_answer for prompt in prompts], want)

    def test_options_that_need_a_key(self):
        with self.assertRaisesRegex(ValueError, 'must be "raise" or "stop"'):
            self.target("task(once='k', on_unknown='ignore')")
        for option in ("on_unknown='stop'", "once_window='23h'"):
            with self.assertRaisesRegex(TypeError, "requires once="):
                self.target(f"task({option})")

    def test_old_defaults(self):
        for decorator, want in {
            "task(retries=3, cache=True, once='k')": "",
            "task(retries=Retries(3), cache=Cache(60))": "",
            "task(retries=Retries(3, backoff=(5, 600), exponential=True))": "backoff",
            "task(cache=Cache(code=True))": "code",
            "task(once='k', once_window='23h', on_unknown='stop')": "window stop",
            "workflow(durable=True, concurrency={'a': 1})": "",
            "workflow(once='k', concurrency={'a': 1}, keep_limits=True)": "strict lock",
            "stub('other', retries=2)": "",
        }.items():
            with self.subTest(decorator):
                target = self.target(decorator, variables=OLD)
                self.assertEqual(effective(target), want)
                self.assertFalse(target.has_free_retries)

    def test_old_delays(self):
        for retries, want in {
            "3": {"limit": 3},
            "True": LINEAR,
            "Retries(3)": {"limit": 3, **LINEAR},
        }.items():
            target = self.target(f"task(retries={retries})", variables=OLD)
            self.assertEqual(target.wire()["retries"], want)

    def test_old_defaults_spare_a_project_with_the_edition(self):
        edition = {_package.OLD_DEFAULTS: "installed", "COFLUX_PROJECT_DIR": "{}"}
        for name, (want, directory, variables) in {
            "its files": ("backoff strict cleanup", "src", edition),
            "an installed package": ("", ".venv/lib/site-packages", edition),
            "another project": ("", "src", {**edition, "COFLUX_PROJECT_DIR": "{}/other"}),
            "a removed line": (
                "backoff strict cleanup",
                "src",
                {**edition, "COFLUX_PROJECT_DIR": ""},
            ),
        }.items():
            with self.subTest(name):
                decorator = "workflow(durable=True, retries=1)"
                target = self.target(decorator, directory=directory, variables=variables)
                self.assertEqual(effective(target), want)

    def test_option_objects_identify_old_calls_as_before(self):
        self.target("task", variables=OLD)
        for default, given in (Cache(), Cache(code=False)), (Retries(), Retries(exponential=False)):
            self.assertEqual(pickle.dumps(default), pickle.dumps(given))
