"""The fixture replays each strict run once, without check_replay."""

import uuid

import pytest

from coflux import task, workflow
from coflux.pytest_plugin import ReplayError


@task
def echo(value):
    return value


@pytest.mark.parametrize(
    "options, attempts",
    [({"durable": True}, 2), ({"durable": True, "strict": False}, 1), ({}, 1)],
)
def test_only_strict_runs_are_replayed(coflux_mesh, options, attempts):
    starts = []

    @workflow(**options)
    def steady():
        starts.append(True)
        return echo(1) + sum(echo.map(range(100)))

    assert coflux_mesh.run(steady) == 4951
    assert len(starts) == attempts


def test_different_call(coflux_mesh):
    @workflow(durable=True)
    def random_argument():
        echo(str(uuid.uuid4()))

    line = random_argument.fn.__code__.co_firstlineno + 2
    with pytest.raises(ReplayError, match=rf"(?s)made a different call.*_replay.py:{line}"):
        coflux_mesh.run(random_argument)


def test_different_result(coflux_mesh):
    @workflow(durable=True)
    def random_result():
        return str(uuid.uuid4())

    with pytest.raises(ReplayError, match="ended differently"):
        coflux_mesh.run(random_result)
