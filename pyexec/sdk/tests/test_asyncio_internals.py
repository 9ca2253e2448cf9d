"""A change to asyncio's internals is reported, instead of silently changing replay."""

import ast
import asyncio
import contextlib
import unittest
from pathlib import Path
from unittest import mock

from test_event_loop import DurableTest, await_two_calls

from coflux._base._package import ROOT
from coflux._durable import _asyncio_internals

ATTRIBUTES = ("_ready", "_stopping", "_selector", "_fut_waiter", "_children")
ALL_ATTRIBUTES = {*ATTRIBUTES, "_scheduled"}  # only the pytest plugin reads the timers


def hidden_attribute(hidden):
    """Hides an attribute from this package only, because asyncio itself needs it."""

    def get(obj, name, *default):
        return getattr(obj, "_renamed" if name == hidden else name, *default)

    return mock.patch.object(_asyncio_internals, "getattr", get, create=True)


@contextlib.contextmanager
def renamed_variable(name, *functions):
    originals = [function.__code__ for function in functions]
    for function, code in zip(functions, originals):
        names = tuple("renamed" if each == name else each for each in code.co_varnames)
        function.__code__ = code.replace(co_varnames=names)
    try:
        yield
    finally:
        for function, code in zip(functions, originals):
            function.__code__ = code


def changes():
    """Yields the text that names each internal, and a context manager that hides it."""
    for name in ATTRIBUTES:
        yield name, hidden_attribute(name)
    yield "fs of wait()", renamed_variable("fs", asyncio.wait, asyncio.tasks._wait)
    yield "fut of wait_for()", renamed_variable("fut", asyncio.wait_for)
    yield "asyncio.events", mock.patch.object(asyncio.events, "__name__", "asyncio.renamed")


class SelfTest(DurableTest):
    def test_this_python_is_supported(self):
        self.run_step(await_two_calls, strict=True)
        self.run_step(lambda: asyncio.run(await_two_calls()), strict=True)
        self.assertEqual(self.warnings(), [])

    def test_replaced_future_class_is_supported(self):
        with mock.patch.object(asyncio, "Future", asyncio.futures._PyFuture):  # as by nest_asyncio
            self.run_step(await_two_calls, strict=True)

    def test_durable_step_gets_one_warning(self):
        for step in (await_two_calls, lambda: asyncio.run(await_two_calls())):
            for name, change in changes():
                with self.subTest(name), change:
                    self.received.clear()
                    self.run_step(step)
                    (warning,) = self.warnings()
                    self.assertIn(name, warning)

    def test_strict_step_is_refused_before_it_starts(self):
        async def main():
            self.fail("the step has started")

        for name, change in changes():
            with self.subTest(name), change:
                with self.assertRaisesRegex(RuntimeError, "strict=True cannot be") as caught:
                    self.run_step(main, strict=True)
                self.assertIn(name, str(caught.exception))

    def test_strict_step_cannot_await_calls_in_its_own_loop(self):
        with hidden_attribute("_ready"), self.assertRaisesRegex(RuntimeError, "strict=True"):
            self.run_step(lambda: asyncio.run(await_two_calls()), strict=True)

    def test_other_steps_are_not_affected(self):
        with hidden_attribute("_ready"):
            asyncio.run(await_two_calls())
        self.assertEqual(self.warnings(), [])


def private_accesses(tree):
    """Yields the private attributes of asyncio and its objects that a module reads."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute) and node.attr.startswith("_"):
            owner = ast.unparse(node.value)
            is_asyncio = owner.partition(".")[0] == "asyncio" and not node.attr.endswith("__")
            if is_asyncio or node.attr in ALL_ATTRIBUTES and owner != "self":
                yield node.attr
        elif isinstance(node, ast.Constant) and node.value in ALL_ATTRIBUTES:
            yield node.value


class OwnershipTest(unittest.TestCase):
    def test_only_one_module_reads_private_attributes(self):
        found = {
            path.name: names
            for path in Path(ROOT).rglob("*.py")
            if (names := set(private_accesses(ast.parse(path.read_bytes()))))
        }
        of_multiprocessing = {"_fork_safety.py": {"_children"}}
        self.assertEqual(found, {"_asyncio_internals.py": ALL_ATTRIBUTES, **of_multiprocessing})
