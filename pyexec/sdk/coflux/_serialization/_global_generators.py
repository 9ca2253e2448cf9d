"""Draws the seeds that give each sent call its own stream from a global random generator.

These draws do not change how the generator is pickled. Otherwise each call would have other code,
which would be uploaded again, and share no cached results and no reused process.
"""

from __future__ import annotations

import copy
import threading
from collections.abc import Iterable
from typing import Any

from coflux._base._wire import sha256
from coflux._serialization import _random_generators

_MAX_GENERATORS = 4096  # that are remembered

_lock = threading.RLock()
# By id: a generator, its state after our latest draw, and a copy from before our first one.
_drawn: dict[int, tuple[object, str, Any]] = {}


def draw(generators: Iterable[object]) -> str:
    """Advances the generators, and returns a seed that depends on all of them."""
    seeds = []
    with _lock:
        for generator in generators:
            original = before_draws(generator) or copy.deepcopy(generator)
            seeds.append(_random_generators.draw(generator))
            _drawn[id(generator)] = generator, _random_generators.state(generator), original
            if len(_drawn) > _MAX_GENERATORS:
                del _drawn[next(iter(_drawn))]
    return sha256(" ".join(seeds).encode())[:32]


def before_draws(generator: object) -> Any:
    """Returns a copy of a generator as the user's code has left it, or None if it still is so."""
    with _lock:
        _, state, original = _drawn.get(id(generator), (None, "", None))
        return original if state and state == _random_generators.state(generator) else None


def child(generator: object) -> Any:
    """Returns a copy of a generator with a new stream."""
    result = copy.deepcopy(generator)
    _random_generators.reseed(result, draw([generator]))
    return result
