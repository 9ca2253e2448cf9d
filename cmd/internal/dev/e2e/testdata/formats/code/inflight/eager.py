"""Calls a task while it is imported, in the data of format 8 and later. This file never changes."""

import os

import coflux


@coflux.task()
def load_rate() -> int:
    return 19


RATE = load_rate()


@coflux.task()
def act(name: str, step: str) -> None:
    with open(os.path.join(os.environ["PROMISE"], "effects"), "a") as file:
        file.write(f"{name} {step}\n")


@coflux.workflow(durable=True)
def imported(name: str) -> int:
    act(name, "began")
    coflux.wait_for_event(name)
    act(name, "ended")
    return RATE
