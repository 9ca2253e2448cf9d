"""A project that is deployed many times. Its results show which code and variables a run has."""

import os

import coflux

VERSION = 0
RELEASE = os.environ["RELEASE"]

if os.path.exists(os.path.join(os.environ["GATES"], f"broken-{VERSION}")):
    raise RuntimeError("the database is gone")


@coflux.task()
def on_node():
    return [VERSION, int(RELEASE), int(os.environ["SET_UP"])]


@coflux.task(requires={"worker": True})
def on_worker():
    return [VERSION, int(RELEASE), int(os.environ["SET_UP"])]


@coflux.task(requires={"pool": True})
def on_pool():
    return [VERSION, int(RELEASE), int(os.environ["SET_UP"])]


@coflux.workflow(strict=True, concurrency={"trials": 100})
def trial():
    while True:
        with coflux.suspense():
            where = coflux.wait_for_event(f"wake:{VERSION}", str, timeout="30d")
        if where != "again":
            return {"node": on_node, "worker": on_worker, "pool": on_pool}[where]()
