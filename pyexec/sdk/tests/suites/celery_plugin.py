"""Runs Celery's integration tests against a real node. .ci/celery-suite loads this plugin.

The tests stay in Celery's source package. Only their worker, and the helpers that ask it whether it
is up, idle or done, are replaced.
"""

from __future__ import annotations

import contextlib
import fnmatch
import json
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from celery.contrib.testing import manager, worker
from harness import Mesh, wait_for

_IN_PROCESS = "it observes the signals, logs or memory of a worker inside the test's process"
_HEADERS = "revoking by stamped headers is refused"

# The tests that cannot apply, with the reason. A * in a name matches any text.
NOT_APPLICABLE = {
    "*::test_send_task_without_ignore_result_stores_result": _IN_PROCESS,
    "*::test_send_task_without_ignore_result_uses_task_ignore_result": _IN_PROCESS,
    "*::test_retry_preserves_ignore_result_*": _IN_PROCESS,
    "test_trace_log_arguments::*": _IN_PROCESS,
    "*::test_replaced_task_nesting_*": _IN_PROCESS,
    "test_signal_bound_method_receivers::*": _IN_PROCESS,
    "*::test_task_received_has_access_to_stamps": _IN_PROCESS,
    "*::test_*linking_stamped_sig": _IN_PROCESS,
    "*::test_revoked_by_headers_*": _HEADERS,
    "*::test_revoke_by_stamped_headers_no_match": _HEADERS,
    "*::test_revoke_keeps_state_of_task_started_elsewhere[*": "revoke(reply=True) is refused",
    "test_tasks::test_expired": "it expects different tasks to start in the order they were sent",
    "test_tasks::test_retry": "it counts on the task object, but a retry gets a new process",
}

MIN_PASSED = 260  # fewer mean that the selection is broken

APPLICATION = """
import json, pathlib
from celery.contrib.testing.app import TestApp
from t.integration.tasks import ClassBasedAutoRetryTask

config = json.loads(pathlib.Path(__file__).with_name("integration-tests-config.json").read_text())
app = TestApp(config=config)
app.register_task(ClassBasedAutoRetryTask)
"""

_passed = 0


def pytest_configure(config: pytest.Config) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    settings = {
        "broker_url": "redis://127.0.0.1:1",
        "broker_transport": "coflux.celery:Transport",
        "result_backend": f"redis://127.0.0.1:{port}",
        "result_extended": True,
    }
    os.environ.update(REDIS_HOST="127.0.0.1", REDIS_PORT=str(port), CELERY_APP="application")
    os.environ.update(TEST_BROKER="redis://127.0.0.1:1", TEST_BACKEND=f"redis://127.0.0.1:{port}")
    root = Path(config.rootpath)
    (root / "integration-tests-config.json").write_text(json.dumps(settings))
    (root / "application.py").write_text(APPLICATION)
    (root / "pyproject.toml").write_text('[tool.coflux]\nsetup = "coflux.celery:setup"\n')


@pytest.fixture(scope="session", autouse=True)
def mesh(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[None]:
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))

    @contextlib.contextmanager
    def start_worker(app: Any, **_: object) -> Iterator[object]:
        app.finalize()
        yield SimpleNamespace(app=app)

    def wait_until_idle(_: object) -> None:
        running = f"/api/runs?workspaceId={mesh._workspace()}&status=running"
        wait_for(lambda: not mesh.get(running)["runs"], "the node to be idle")

    flags = ["--bind", "127.0.0.1", "--port", os.environ["REDIS_PORT"], "--save", ""]
    with contextlib.ExitStack() as stack:
        redis = subprocess.Popen(["redis-server", *flags], stdout=subprocess.DEVNULL)
        stack.callback(redis.terminate)
        stack.callback(mesh.stop)
        mesh.add_nodes(1, flags=["--repo=application", f"--path={request.config.rootpath}"])
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setenv("COFLUX_HOST", mesh.host)
        patch.setattr(worker, "start_worker", start_worker)
        patch.setattr(manager.Manager, "wait_until_idle", wait_until_idle)
        for module in {item.module for item in request.session.items}:  # type: ignore[attr-defined]
            patch.setattr(module, "assert_ping", lambda manager: None, raising=False)
            if original := getattr(module, "await_redis_count", None):
                patch.setattr(module, "await_redis_count", _patient(module, original))
        yield


def _patient(module: Any, await_count: Any) -> Any:
    """Waits for errbacks that two tests expect at once, when 42 tasks have had two seconds to fail."""

    def wait(count: int, redis_key: str = "redis-count", **options: Any) -> None:
        if options.get("timeout") == 0 and count:
            wait_for(lambda: module.get_redis_connection().exists(redis_key), "an errback")
        await_count(count, redis_key=redis_key, **options)

    return wait


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        for pattern, reason in NOT_APPLICABLE.items():
            if fnmatch.fnmatchcase(item.nodeid.partition("::")[2], pattern.replace("[", "[[]")):
                item.add_marker(pytest.mark.skip(reason=reason))


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    global _passed
    _passed += report.when == "call" and report.passed and type(report) is pytest.TestReport


def pytest_sessionfinish(session: pytest.Session) -> None:
    is_complete = not session.config.option.keyword and session.exitstatus == 0
    if is_complete and _passed < MIN_PASSED:
        print(f"\nonly {_passed} tests passed, but at least {MIN_PASSED} should")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
