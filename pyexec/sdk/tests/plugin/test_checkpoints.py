"""A durable workflow may not use what would let a replay skip part of it."""

import pytest

from coflux import Checkpoint, sleep, suspense, task, workflow

position = Checkpoint("position", default=0)


@task
def count():
    while position.get() < 3:
        position.set(position.get() + 1)


@task
def amounts():
    yield from (10, 20)


def loop():
    while position.get() < 3:
        position.set(position.get() + 1)
        sleep("1h")


def read_in_suspense():
    values = amounts()
    with suspense(30):
        list(values)


FORMS = {
    "loop": loop,
    "write": lambda: position.set(1),
    "suspense": read_in_suspense,
    "task": lambda: count(),
    "stream": lambda: list(amounts()),
    "map": lambda: task_of_map.map(range(200)),
}


@task
def task_of_map(number):
    pass


@workflow(durable=True)
def durable(form):
    FORMS[form]()


@workflow
def regular(form):
    FORMS[form]()


@pytest.mark.parametrize(
    "form, advice",
    [("loop", "continue_as_new"), ("write", "plain variables"), ("suspense", "without suspense")],
)
def test_first_use_raises(coflux_mesh, form, advice):
    coflux_mesh.run(regular, form)
    with pytest.raises(RuntimeError, match=advice):
        coflux_mesh.run(durable, form)


@pytest.mark.parametrize("form", ["task", "stream", "map"])
def test_other_workflows_are_accepted(coflux_mesh, caplog, form):
    coflux_mesh.run(durable, form)
    assert caplog.messages == []
