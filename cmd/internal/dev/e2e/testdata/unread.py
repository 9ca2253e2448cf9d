"""Workflows for unread_test.go."""

import os
import time

import coflux
from coflux import State, task, workflow

HERE = os.path.dirname(__file__)

cursor = State("cursor", default=0)
pages = State("pages", default=[])
database = {"database": 1}


def is_first(name):
    try:
        os.mkdir(os.path.join(HERE, f"once-{name}"))
    except FileExistsError:
        return False
    return True


def await_gate(gate):
    while gate and not os.path.exists(os.path.join(HERE, f"gate-{gate}")):
        time.sleep(0.02)


def advance():
    cursor.set(cursor.get() + 1)
    return cursor.get()


@task
def load(name, gate=""):
    await_gate(gate)
    if is_first(name):
        raise ConnectionError(f"cannot load {name}")


@task
def charge(name):
    assert is_first(f"charge-{name}"), "it was repeated"


@task
def load_later(name):
    load.submit(name)


def sync(name, is_nested):
    (load_later if is_nested else load).submit(name)
    return advance()


@workflow
def plain(name, is_nested):
    return sync(name, is_nested)


@workflow(durable=True)
def durable(name, is_nested):
    charge.submit(name)
    value = sync(name, is_nested)
    charge(f"{name}-last")
    return value


@task
def kill(pid):
    time.sleep(0.5)  # the workflow is then waiting for its tasks
    os.kill(pid, 9)


@task
def read_pid(name):
    with open(os.path.join(HERE, f"pid-{name}")) as file:
        return int(file.read())


@workflow(durable=True)
def killed(name, is_caught):
    with open(os.path.join(HERE, f"pid-{name}"), "w") as file:
        file.write(str(os.getpid()))
    call = load.submit(name)
    coflux.select([call])
    if is_caught:
        try:
            call.result()
        except ConnectionError:
            pass
    kill.submit(read_pid(name))
    return advance()


@workflow(durable=True)
def released(name):
    try:
        load(name)
    except ConnectionError:
        pass
    load.submit(name, name)
    return advance()


@task(concurrency=database, needs={"printer": 1}, retries=coflux.Retries(1, backoff=(1, 1)))
def write(name):
    if is_first(name):
        raise ConnectionError("the database is down")


@workflow(concurrency=database)
def limited(name):
    write.submit(name)
    return advance()


@workflow(concurrency=database)
def export():
    pass


@workflow
def report():
    export()


@task
def delegate():
    export()
    report()


@workflow(concurrency=database)
def delegating(name):
    delegate.submit()
    write.submit(name)
    return advance()


@workflow(needs={"printer": 1})
def needy(name):
    write.submit(name)
    return advance()


@workflow
def page(notification):
    pages.set(pages.get() + [event["text"] for event in notification["events"]])


@workflow(on_failure="page")
def invoice(customer):
    raise ValueError(f"{customer} has no address")


@workflow
def month_end():
    try:
        invoice("bob")
    except ValueError:
        invoice.submit("ann")
