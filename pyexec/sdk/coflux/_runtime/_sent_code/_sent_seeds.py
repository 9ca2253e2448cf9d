"""Gives each call of sent code its own stream in the program's global random generators.

A call's seed is in the header of its program. That of an item depends on its index, but not on its
batch, and that of a nested call on its caller's seed. So a seeded program is reproducible.
"""

from __future__ import annotations

import collections
from typing import TYPE_CHECKING, Any

from coflux._base import _json, _wire
from coflux._calls import _identity
from coflux._handles import Execution
from coflux._serialization import _random_generators

if TYPE_CHECKING:
    from coflux._execution._interfaces import Parts
    from coflux._target import Target


class Seeds:
    def __init__(self, context: Parts, seed: str, generators: list[object]) -> None:
        self._context = context
        self._seed = seed
        self._generators = generators
        self._counts = collections.Counter[str]()
        self._maps: dict[int, str] = {}  # the seeds of the maps, by their numbers
        self._batches: list[tuple[Execution[Any], str]] = []

    def include_arguments(self) -> None:
        """Makes a workflow's stream depend on its arguments: continue_as_new() keeps the header."""
        arguments = [_wire.plain(value) for value in self._context.job.arguments or ()]
        self._seed = _identity.derive(self._seed, _json.dumps(arguments).decode())

    def _current(self) -> str:
        item = self._context.batch.item
        return self._seed if item is None else _identity.derive(self._seed, str(item))

    def apply(self) -> None:
        """Seeds the generators for the execution, or for the current item of its batch."""
        for position, generator in enumerate(self._generators):
            _random_generators.reseed(generator, f"{self._current()} {position}")

    def submit(
        self, target: Target[..., Any], params: dict[str, Any], header: dict[str, Any]
    ) -> Execution[Any]:
        """Submits a call that inherits the program, with a seed of its own."""
        seed = self._for_call(params)
        params["program_header"] = {**header, "seed": seed}
        handle = Execution[Any](
            None, target.module, target.name, _submission=self._context.calls.submit(params)
        )
        if "items" in params:
            self._batches.append((handle, seed))
        return handle

    def _for_call(self, params: dict[str, Any]) -> str:
        """Returns the seed of a submission. For a batch, it is that of the map."""
        part = params.get("part")
        if part is None:
            return self._next(params)
        if "item" in params:  # it was in a batch
            batch = params["item"]["batch"]
            seed = next(seed for handle, seed in self._batches if handle._id == batch)
        else:
            seed = self._maps[part["map"]] = self._maps.get(part["map"]) or self._next(params)
        return seed if "items" in params else _identity.derive(seed, str(part["index"]))

    def _next(self, params: dict[str, Any]) -> str:
        # An attempt that resumes at a checkpoint does not count the calls before it.
        position = _identity.checkpoint_position(self._context.checkpoints)
        scope = f"{self._current()} {params['module']}/{params['target']} {position}"
        self._counts[scope] += 1
        return _identity.derive(scope, str(self._counts[scope]))
