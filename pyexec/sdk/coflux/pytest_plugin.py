"""The pytest plugin, which provides the coflux_mesh fixture.

pytest loads it in every project that has the package installed, so it starts nothing until a test
uses the fixture. Before that, it only sets the variables in [tool.coflux.env].
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

from coflux._execution import _context

_NEEDS_WSL = (
    "the coflux_mesh fixture starts a node, and nodes do not run on Windows. Run these tests in WSL"
    " (https://learn.microsoft.com/windows/wsl/install) or in a Linux container"
)
_MAX_LISTED = 10  # unread failures in a message

if TYPE_CHECKING:
    from pathlib import Path

    from coflux._testing._errors import ReplayError as ReplayError
    from coflux._testing._errors import StuckError as StuckError
    from coflux._testing._mesh import Mesh as Mesh
    from coflux._testing._mesh import MeshRun as MeshRun
    from coflux._testing._node import Node
else:
    _LAZY = {"ReplayError": "_errors", "StuckError": "_errors", "Mesh": "_mesh", "MeshRun": "_mesh"}

    def __getattr__(name: str) -> Any:
        if name not in _LAZY:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        if sys.platform == "win32" and _LAZY[name] == "_mesh":
            raise ImportError(_NEEDS_WSL)
        return getattr(__import__(f"coflux._testing.{_LAZY[name]}", fromlist=["_"]), name)


_node: Node | None = None
_mesh: Mesh | None = None  # the running test's mesh


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Sets the project's variables for all workspaces, before any of its modules is imported."""
    from coflux._base import _project_file

    try:
        _, declared = _project_file.setting(str(early_config.rootpath / "conftest.py"), "env")
    except ValueError:
        return  # pytest or a deploy reports an invalid file
    for name, value in declared.items() if isinstance(declared, dict) else ():
        os.environ.setdefault(name, str(value).lower() if isinstance(value, bool) else str(value))


@pytest.fixture
def coflux_mesh(request: pytest.FixtureRequest) -> Iterator[Mesh]:
    """Runs workflows on a temporary node, with their functions in the test's process.

    After `coflux sdk install`, put the `coflux-node` binary on `PATH`, or its path in
    `COFLUX_PYTEST_NODE`.

    * Parallel calls use the items of a `side_effect` list in any order, so give them a function.
    * Start workflows and replaced tasks with `run` or `submit`. Other tasks can also be called as
      plain functions. A test may define its own tasks and workflows.
    * A secret comes from the test's environment, unless you call `set_secret`.
    * A failed `assert` in test code, or `pytest.fail`, ends the test immediately, even inside a
      task with retries.
    * A test fails if a call or a run has failed and nothing has read its error. See
      `unread_failures`.
    * `capsys` captures what tasks print, and `caplog` what they pass to `log_info`.
    * Tracebacks omit the frames of `coflux`, with or without the fixture. `pytest --full-trace`
      shows them.

    With Django and SQLite, set `"TEST": {"NAME": "test.sqlite3"}` in the database's settings if
    tasks run in parallel. The default in-memory database fails with "table is locked" instead of
    waiting for a lock.
    """
    global _node, _mesh
    if sys.platform == "win32":  # the imports below would fail
        pytest.fail(_NEEDS_WSL, pytrace=False)
    from bdb import BdbQuit

    from coflux._testing._mesh import Mesh
    from coflux._testing._node import Node

    # pytest-django must empty the database after the executions have stopped, not before.
    if "_django_db_helper" in request.fixturenames:
        request.getfixturevalue("_django_db_helper")
    if _node is not None and not _node.is_usable():
        pytest_unconfigure()
    if _node is None:
        try:
            _node = Node()
        except (RuntimeError, OSError) as exc:
            raise pytest.fail.Exception(str(exc), pytrace=False) from None
    fatal = pytest.fail.Exception, pytest.skip.Exception, pytest.exit.Exception, BdbQuit
    _mesh = mesh = Mesh(_node, fatal)
    _context.has_test_mesh = True
    try:
        yield mesh
    finally:
        _mesh = None
        _context.has_test_mesh = False
        mesh._close()


@pytest.hookimpl(trylast=True)
def pytest_runtest_call() -> None:
    """Fails a test that has otherwise passed, if it leaves a failure unread."""
    if _mesh is not None and (unread := _mesh._finish_test()):
        lines = [f"  {text}" for text in unread[:_MAX_LISTED]]
        if len(unread) > _MAX_LISTED:
            lines.append(f"  and {len(unread) - _MAX_LISTED} more")
        advice = (
            "Call result() on the handle or the run, and catch the exception. If the call is allowed"
            " to fail, check coflux_mesh.unread_failures() in the test."
        )
        pytest.fail("\n".join(["nothing has read these failures:", *lines, advice]), pytrace=False)


if hasattr(pytest, "version_tuple"):  # pytest 6 would refuse the hook's parameter

    def pytest_ignore_collect(collection_path: Path) -> bool | None:
        """Skips the directories of 'coflux fix', which contain a copy of the project's tests."""
        is_fix = collection_path.name.startswith("fix-") and (collection_path / ".coflux").is_dir()
        return is_fix or None  # False would overrule other plugins


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    """Omits this package's frames from a failure, unless --full-trace is given."""
    if call.excinfo is not None and not item.config.getoption("fulltrace", False):
        from coflux._base import _user_frames

        _user_frames.keep_only(call.excinfo.value)


def pytest_enter_pdb() -> None:
    if _mesh is not None:
        _mesh._session.set_paused(True)


def pytest_leave_pdb() -> None:
    if _mesh is not None:
        _mesh._session.set_paused(False)


def pytest_unconfigure() -> None:
    global _node
    if _node is not None:
        _node.close()
        _node = None
