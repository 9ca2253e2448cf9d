"""The bodies of the tasks and workflows of options_test.go, which adds a pair for each option.

A workflow makes three calls, and the operation under test hits the second one.
"""

import contextlib
import os
import resource
import signal
import time
from typing import Any

import coflux
from coflux import workflow
from coflux._execution import _context
from world import Injected, find, interrupted, note, note_process

VERSION = 1
ON_NODE = "COFLUX_BOOT" in os.environ  # and not in coflux fix


def check(ledger: str, kind: str) -> None:
    """Checks that the options which a process can see still apply."""
    if ledger.endswith(f"{kind}_secrets"):
        assert os.environ["PASSWORD"] == "open sesame"
    if ledger.endswith(f"{kind}_limits") and ON_NODE:
        assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == 500


def first_round(ledger: str, kind: str, name: str) -> bool:
    return ledger.endswith(f"{kind}_recurrent") and note(ledger, "round", name) == 1


def work(ledger: str, name: str) -> str | None:
    check(ledger, "task")
    if first_round(ledger, "task", name):
        return None
    if name == "second" and not interrupted(ledger):
        operation = find(ledger, "operation")[0][1]
        if operation in ("rerun", "repair", "fix", "archive"):
            raise Injected(name)
        if operation in ("drain", "cancel", "deploy"):
            note_process(ledger, "parked", name)
            try:
                while not interrupted(ledger):
                    time.sleep(0.1)
            finally:
                note(ledger, "unparked", name)
        else:
            note(ledger, "interrupted", name)
            if operation == "suspend":
                coflux.suspend()
            victim = (
                find(ledger, "attempt")[-1][2] if operation == "crash-workflow" else os.getpid()
            )
            os.kill(int(victim), signal.SIGKILL)
    note(ledger, "effect", name, VERSION)
    return name


def result(ledger: str, call: coflux.Execution[Any]) -> Any:
    # A workflow that is not durable would make its calls again. Only its task suspends.
    suspends = find(ledger, "operation", "suspend") and not ledger.endswith(
        ("workflow_durable", "workflow_share_process")
    )
    with coflux.suspense() if suspends else contextlib.nullcontext():
        value = call.result()
    return "".join(value) if isinstance(value, coflux.Stream) else value


def flow(ledger: str, task: Any) -> str | None:
    check(ledger, "workflow")
    if ON_NODE:
        note_process(ledger, "attempt", _context.execution().execution_id)
    if first_round(ledger, "workflow", "main"):
        return None
    if ledger.endswith("workflow_streams"):
        assert "".join(coflux.stream(letter for letter in "abc")) == "abc"
    # If a later attempt sees other times, it repeats the call.
    if task.inline:
        assert task(ledger, "first", [coflux.now(), coflux.scheduled_time()]) == "first"
        assert [task(ledger, name, None) for name in ("second", "third")] == ["second", "third"]
        return "main"
    first = task.submit(ledger, "first", [coflux.now(), coflux.scheduled_time()])
    assert result(ledger, first) == "first"
    assert result(ledger, task.submit(ledger, "second", first)) == "second"
    assert result(ledger, task.submit(ledger, "third", None)) == "third"
    return "main"


@workflow
def upstream(ledger: str) -> str:
    return ledger


@workflow
def handler(notification: dict[str, Any]) -> None:
    pass
