"""Trigger declarations with @workflow(on=...), and the polling of function triggers."""

from __future__ import annotations

import datetime
import tempfile
import time
import unittest
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import wire_values
from coflux import File, finished, new_files, task, trigger, workflow
from coflux._execution import _context
from coflux._runtime._executing import _poll
from coflux._values import _codec


def trigger_definition(on: Any, fn: Any, **options: Any) -> Any:
    return workflow(on=on, **options)(fn).definition["trigger"]


class DeclarationTest(unittest.TestCase):
    def test_files(self) -> None:
        def by_path(path: Path) -> None: ...
        def by_copy(files: list[File]) -> None: ...

        plain = {"kind": "files", "what": ["/drop/*.csv"], "every": 10_000, "rest": 10_000}
        self.assertEqual(trigger_definition(new_files(Path("/drop") / "*.csv"), by_path), plain)
        self.assertEqual(
            trigger_definition(new_files("/drop/*.csv"), by_path, requires={"gpu": True}),
            {**plain, "requires": {"gpu": ["true"]}},
        )
        self.assertEqual(
            trigger_definition(
                new_files("/drop/*.csv", node="n", batch=True), by_copy, requires={"gpu": True}
            ),
            {**plain, "node": "n", "batch": -1, "copy": True},
        )
        self.assertEqual(
            trigger_definition(new_files("s3://b/"), by_path, secrets=["AWS_REGION", "OTHER"]),
            {"kind": "files", "what": ["s3://b/"], "every": 10_000, "secrets": ["AWS_REGION"]},
        )

    def test_expect_follows_the_calendar_of_each_workflow(self) -> None:
        source = new_files(
            "/drop", exclude="done", identity="content", name="drop", expect="0 8 * * *"
        )
        plain = {
            "kind": "files",
            "what": ["/drop"],
            "every": 10_000,
            "rest": 10_000,
            "exclude": ["done"],
            "byContent": True,
            "name": "drop",
            "expect": "0 8 * * *",
        }
        definition = workflow(on=source, timezone="Europe/Berlin", calendar="de")(
            handle_event
        ).definition
        self.assertEqual(
            definition["trigger"], {**plain, "timezone": "Europe/Berlin", "calendar": "de"}
        )
        self.assertNotIn("schedule", definition)
        self.assertEqual(trigger_definition(source, handle_event), plain)

    def test_workflow_names(self) -> None:
        def after() -> None: ...

        got = trigger_definition(finished("a.b.load", "a.b/other", "sibling"), after)
        self.assertEqual(
            got,
            {
                "kind": "finished",
                "what": ["a.b/load", "a.b/other", f"{__name__}/sibling"],
                "bare": True,
            },
        )

    def test_waiting_for_all_workflows(self) -> None:
        def after(runs: dict[str, str]) -> None: ...

        got = trigger_definition(finished("m.a", "m.b", all=True), after)
        self.assertEqual(got, {"kind": "finished", "what": ["m/a", "m/b"], "all": True})

    def test_invalid_arguments_have_helpful_errors(self) -> None:
        def one(item: Any) -> None: ...
        def two(item: Any, other: Any) -> None: ...
        def cursor(last: int = 0) -> None: ...

        for invalid_call, pattern in [
            (lambda: new_files("inbox/*.csv"), r"Path\(__file__\).parent / 'inbox/\*.csv'"),
            (lambda: new_files("/a", exclude=["done", 7]), "a list of patterns"),
            (lambda: new_files("/a", identity="hash"), "'path' or 'content'"),
            (lambda: new_files("/a", name=""), "trigger's name"),
            (lambda: new_files("/a", expect=8), "cron expression"),
            (
                lambda: trigger_definition(new_files("/a"), one, timezone="Europe/Berlin"),
                "pass schedule=",
            ),
            (lambda: trigger(remember="1d")(one), "without a parameter"),
            (lambda: new_files("/a", every=0.1), "at least a second"),
            (lambda: new_files("/a", batch="all"), "batch must be True"),
            (lambda: trigger_definition(new_files("/a"), two), "other needs a default"),
            (
                lambda: trigger_definition(finished("a.b", result=False), one),
                "item needs a default",
            ),
            (lambda: trigger_definition(finished("one"), one), "itself forever"),
            (lambda: trigger_definition([new_files("/a")], one), "one trigger"),
            (lambda: trigger_definition(two, one), "a function with @trigger"),
            (lambda: trigger_definition(workflow(two), one), r"on=finished\(two\)"),
            (lambda: finished(task(one)), "is a task"),
            (lambda: finished("a", "b", all=True, failed=True), "cannot have failed=True"),
            (lambda: trigger(cursor), r"state.get\('last'\)"),
            (lambda: trigger("1m"), "every='1m'"),
        ]:
            with self.subTest(pattern), self.assertRaisesRegex((TypeError, ValueError), pattern):
                invalid_call()


class FakeNode:
    """A fake poll context that stores the state as a node does."""

    def __init__(self, directory: str, fn: Any, **options: Any) -> None:
        self.directory = directory
        self.target = workflow(on=trigger(**options)(fn))(handle_event)
        self.checkpoints = SimpleNamespace(values={})
        self.link = self.values = self.calls = self.pending = self.logs = self
        self.warnings: list[str] = []

    def poll(self) -> list[Any]:
        self.events: list[Any] = []
        try:
            _poll.run(self, self.target)
        finally:
            _context.leave()
        return self.events

    def serialize(self, value: object, source: str) -> Any:
        _context.leave()
        return wire_values.serialize(value, self.directory, source=source)

    def submit(self, params: dict[str, Any]) -> None:
        self.events.append(_codec.deserialize(params["arguments"][0]))

    def notify(self, method: str, params: dict[str, Any]) -> None:
        self.checkpoints.values.update(params["set"])

    def log(self, level: int, text: str, values: object) -> None:
        self.warnings.append(text)

    def settle(self) -> None: ...


def handle_event(item: Any) -> None: ...


class PollTest(unittest.TestCase):
    def node(self, fn: Any, **options: Any) -> FakeNode:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        return FakeNode(directory.name, fn, **options)

    def test_state_keeps_its_types_and_nested_changes(self) -> None:
        async def days(state: dict[str, Any]) -> Any:
            seen = state.setdefault("seen", [datetime.date(2026, 1, 1)])
            for _ in range(3):
                seen.append(seen[-1] + datetime.timedelta(1))
                yield seen[-1].day

        node = self.node(days, batch=2)
        self.assertEqual([node.poll(), node.poll()], [[[2, 3], [4]], [[5, 6], [7]]])

    def test_stateless_trigger_compares_with_the_previous_poll(self) -> None:
        poll_results = iter(
            [["a", {"x": 1, "y": {2, 3}}, "a"], [{"y": {3, 2}, "x": 1}, "b"], ["a"]]
        )

        def current_items() -> Any:
            return next(poll_results)

        node = self.node(current_items)
        self.assertEqual(
            [node.poll(), node.poll(), node.poll()], [["a", {"x": 1, "y": {2, 3}}], ["b"], ["a"]]
        )

    def test_remember_survives_an_empty_poll(self) -> None:
        poll_results = iter([["a"], [], ["a", "b"], [], [], ["a"]])
        node = self.node(lambda: next(poll_results), remember="1h")
        self.assertEqual([node.poll() for _ in range(4)], [["a"], [], ["b"], []])
        with mock.patch("time.time_ns", return_value=time.time_ns() + 2 * 3600 * 10**9):
            self.assertEqual([node.poll(), node.poll()], [[], ["a"]])

    def test_non_list_result_is_rejected(self) -> None:
        for value in ("text", {"id": 1}, 7):
            with (
                self.subTest(value),
                self.assertRaisesRegex(TypeError, r"use \[event\] for a single event"),
            ):
                self.node(lambda state, value=value: value).poll()

    def test_unchanged_state_logs_a_warning(self) -> None:
        node = self.node(lambda state: [1])
        self.assertEqual(node.poll(), [1])
        self.assertIn("did not change its state", node.warnings[0])
