"""A durable workflow gets one warning if a replay could skip part of it."""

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


@workflow(durable=True, strict=True)
def durable(form):
    FORMS[form]()


@workflow
def regular(form):
    FORMS[form]()


@pytest.mark.parametrize(
    "form, advice",
    [("loop", "continue_as_new"), ("write", "plain variables"), ("suspense", "without suspense")],
)
def test_first_use_warns(coflux_mesh, caplog, form, advice):
    coflux_mesh.run(regular, form)
    assert caplog.messages == []
    coflux_mesh.run(durable, form)
    assert [advice in message for message in caplog.messages] == [True]


@pytest.mark.parametrize("form", ["task", "stream", "map"])
def test_other_workflows_get_no_warning(coflux_mesh, caplog, form):
    coflux_mesh.run(durable, form)
    assert caplog.messages == []
