"""With the edition, the fixture replays each durable run once, without check_replay."""

import importlib
import sys

import pytest

from coflux.pytest_plugin import ReplayError

SOURCE = """
import uuid
from coflux import task, workflow

starts = []

@task
def echo(value):
    return value

@workflow(durable=True)
def steady():
    starts.append("steady")
    return echo(1) + sum(echo.map(range(100)))

@workflow(durable=True)
def random_argument():
    echo(str(uuid.uuid4()))

@workflow(durable=True)
def random_result():
    return str(uuid.uuid4())

@workflow
def plain():
    starts.append("plain")
    return echo(str(uuid.uuid4()))
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    (tmp_path / "pyproject.toml").write_text('[tool.coflux]\nedition = "2027"')
    (tmp_path / "with_edition.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    yield importlib.import_module("with_edition")
    del sys.modules["with_edition"]


def test_only_durable_runs_are_replayed(coflux_mesh, project):
    assert coflux_mesh.run(project.steady) == 4951
    coflux_mesh.run(project.plain)
    assert project.starts == ["steady", "steady", "plain"]


def test_different_call(coflux_mesh, project):
    with pytest.raises(ReplayError, match=r"(?s)made a different call.*with_edition.py:18"):
        coflux_mesh.run(project.random_argument)


def test_different_result(coflux_mesh, project):
    with pytest.raises(ReplayError, match="ended differently"):
        coflux_mesh.run(project.random_result)
