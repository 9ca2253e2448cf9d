"""A script that sends its code to the mesh, in the data of format 4 and later. This file never changes.

With the argument sweep, it starts a workflow and prints its run. With a number, it prints a cached
result. Python reads it from stdin, because the path of a script is part of its cache keys.
"""

import os
import sys

import coflux

FACTOR = 3


class Score:
    def __init__(self, depth: int, value: int) -> None:
        self.depth, self.value = depth, value


def effect(line: str) -> None:
    file = os.open(os.path.join(os.environ["PROMISE"], "effects"), os.O_WRONLY | os.O_APPEND)
    os.write(file, f"notebook {line}\n".encode())
    os.close(file)


@coflux.task(cache=True)
def cached(depth: int) -> Score:
    effect(f"cached {depth}")
    return Score(depth, depth * FACTOR)


@coflux.task()
def deepen(score: Score) -> Score:
    effect(f"deepen {score.depth}")
    return Score(score.depth + 1, score.value * FACTOR)


@coflux.workflow(durable=True, strict=True)
def sweep(start: Score) -> list[object]:
    first = deepen(start)
    with coflux.suspense(0):
        coflux.Prompt("Continue?", str)()
    return [isinstance(first, Score), deepen(first).value]


if sys.argv[1] == "sweep":
    print(coflux.Client().submit(sweep, Score(1, 2)).id)
else:
    with coflux.connect():
        score = cached(int(sys.argv[1]))
    print(isinstance(score, Score), score.value)
