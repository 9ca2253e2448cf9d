"""Generates graphs of objects from a seed, and describes their structure."""

import collections
import dataclasses
import enum
import random

try:
    import numpy
except ImportError:
    numpy = None


class Node:
    def __init__(self, children):
        self.children = children


class Slotted:
    __slots__ = ("children",)

    def __init__(self, children):
        self.children = children


@dataclasses.dataclass
class Record:
    children: list


class Color(enum.Enum):
    RED = 1


Pair = collections.namedtuple("Pair", "first rest")

INSTANCES = (Node, Slotted, Record)


def generate(seed):
    """Returns a list of values. Their instances, arrays and the lists in those may be shared."""
    rng, shared, nodes = random.Random(seed), [], []

    def leaf():
        size = rng.choices([3, 5000, 1 << 20], [12, 3, 1])[0]
        if rng.random() < 0.5:
            return rng.choice([None, 7, "text", 2.5, float("inf"), Color.RED])
        if numpy is None or rng.random() < 0.4:
            return bytes([rng.randrange(2)]) * size
        shared.append(numpy.full(size, rng.randrange(2), "u1"))
        return shared[-1]

    def value(depth):
        if shared and rng.random() < 0.15:
            return rng.choice(shared)
        if depth == 0 or rng.random() < 0.2:
            return leaf()
        children = [value(depth - 1) for _ in range(rng.randrange(1, 4))]
        kind = rng.choice([list, tuple, dict, Pair, collections.OrderedDict, *INSTANCES, Node])
        if kind in (dict, collections.OrderedDict):
            return kind(zip("cab", children))
        if kind is Pair:
            return Pair(children[0], children[1:])
        result = kind(children)
        if kind in INSTANCES:
            shared.extend((result, children))
        if kind is Node:
            nodes.append(result)
        return result

    values = [value(3) for _ in range(rng.randrange(1, 4))]
    if nodes and rng.random() < 0.3:
        rng.choice(nodes).children.append(rng.choice(nodes))  # perhaps a cycle
    if rng.random() < 0.1:
        values[0] = [values[0], *(Node([number]) for number in range(40))]  # pickled as a whole
    return values


def structure(root):
    """Returns the types and contents of a graph, with a number for each repeated object."""
    seen = {}

    def visit(value):
        kind = type(value).__name__
        if isinstance(value, (list, dict, *INSTANCES)) or kind == "ndarray":
            if id(value) in seen:
                return seen[id(value)]
            seen[id(value)] = len(seen)
        if kind in ("bytes", "ndarray"):
            return [kind, len(value), int(value[-1])]
        if isinstance(value, INSTANCES):
            return [kind, visit(value.children)]
        if isinstance(value, dict):
            return [kind, *([key, visit(item)] for key, item in value.items())]
        if isinstance(value, (list, tuple)):
            return [kind, *map(visit, value)]
        return repr(value)

    return visit(root)
