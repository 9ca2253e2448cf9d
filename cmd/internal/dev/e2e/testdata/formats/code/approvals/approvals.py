"""Released waiting runs in the data of format 7 and later. This file never changes."""

import os
from pathlib import Path

from coflux import Prompt, task, workflow


@task()
def act(line: str) -> None:
    with Path(os.environ["PROMISE"], "effects").open("a") as file:
        file.write(f"approval {line}\n")


@workflow(strict=True, timeout="36500d")
def approve(name: str) -> str:
    """Waits for an answer, while its timeout continues."""
    act(f"{name} began")
    answer = Prompt("Approve {name}?", str)(name=name)
    act(f"{name} ended")
    return answer


@workflow(strict=True)
def delegate() -> str:
    """Waits for another workflow."""
    act("parent began")
    answer = approve("child")
    act("parent ended")
    return answer
