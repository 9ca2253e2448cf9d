"""A first workflow. Edit it and submit it again: the nodes pick up the new code."""

import time

from coflux import task, workflow


@task(retries=3)
def greet(name):
    time.sleep(1)
    return f"Hello, {name}!"


@workflow(durable=True)
def hello(people: int = 10):
    for greeting in greet.map(range(people)):
        print(greeting)
    return "done"
