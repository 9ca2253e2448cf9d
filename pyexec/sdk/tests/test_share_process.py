import functools
import unittest

from coflux import task, workflow


async def fetch():
    pass


def blocking():
    pass


def generate_blocking():
    yield


async def generate():
    yield


class OptionTest(unittest.TestCase):
    def test_it_is_declared(self):
        @functools.wraps(blocking)
        async def wrapper():
            pass

        for function in fetch, generate, wrapper, functools.wraps(fetch)(lambda: fetch()):
            self.assertEqual(task(share_process=200)(function).definition["share_process"], 200)
        self.assertNotIn("share_process", task(share_process=False)(blocking).definition)

    def test_bad_values(self):
        for value in True, -1, 10_001, "200", 2.5:
            with self.subTest(value), self.assertRaisesRegex(ValueError, "such as 200"):
                task(share_process=value)

    def test_other_functions_are_refused(self):
        for function in blocking, generate_blocking:
            with self.subTest(function), self.assertRaisesRegex(TypeError, "async def"):
                task(share_process=2)(function)

    def test_options_of_a_process_are_refused(self):
        for decorator, name, value in [
            (task, "restart", False), (task, "once", "key"), (task, "needs", {"gpu": 1}),
            (task, "limits", {"memory": "1G"}), (task, "lease", 30), (task, "linger", 10),
            (task, "reuse_process", True), (workflow, "durable", True),
            (workflow, "strict", True), (workflow, "cleanup", "5m"), (workflow, "once", "key"),
        ]:  # fmt: skip
            with self.subTest(name), self.assertRaisesRegex(TypeError, f"share_process.* {name}"):
                decorator(share_process=2, **{name: value})

    def test_calls_are_not_batched(self):
        with self.assertRaisesRegex(ValueError, "share_process"):
            task(share_process=2)(fetch).map([1, 2], chunksize=2)
