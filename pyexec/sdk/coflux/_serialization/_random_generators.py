"""Finds, reads and seeds the random generators of the standard library and of NumPy."""

from __future__ import annotations

import pickle
import sys
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import islice
from types import BuiltinMethodType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from coflux._base._package import is_user_code
from coflux._base._wire import sha256

_MAX_VALUES = 10_000  # in one search
_SCALARS = frozenset((str, int, float, bool, bytes, type(None)))


def is_generator(value: object) -> bool:
    """Reports whether a value is a generator, other than those behind the modules' functions."""
    kind = type(value)
    if issubclass(kind, getattr(sys.modules.get("random"), "Random", ())):
        random = sys.modules["random"]
        return value is not random._inst and not issubclass(kind, random.SystemRandom)
    numpy = sys.modules.get("numpy.random")
    if numpy is None or not issubclass(
        kind, (numpy.Generator, numpy.RandomState, numpy.BitGenerator)
    ):
        return False
    return value is not numpy.mtrand._rand


def is_users(definition: object) -> bool:
    """Reports whether a class or function belongs to the user's project, script or notebook."""
    name = str(getattr(definition, "__module__", ""))
    return name == "__main__" or is_user_code(
        getattr(sys.modules.get(name), "__file__", None) or ""
    )


def find(roots: Iterable[tuple[str, object]]) -> Iterator[tuple[Any, str, str, object]]:
    """Yields each generator with the name of its root, and its innermost key and holder, if any.

    It searches containers and the user's objects. A library's object, such as an estimator with a
    random_state, is often meant to repeat its numbers.
    """
    pending: list[tuple[Any, str, str, object]] = [(value, root, "", None) for root, value in roots]
    seen = set()
    for value, root, key, holder in pending:
        if id(value) in seen:
            continue
        seen.add(id(value))
        if is_generator(value):
            yield value, root, key, holder
            continue
        for name, child in islice(_children(value), max(_MAX_VALUES - len(pending), 0)):
            if type(child) not in _SCALARS:
                is_named = type(name) is str
                pending.append(
                    (child, root, name, value) if is_named else (child, root, key, holder)
                )


def _children(value: Any) -> Iterable[tuple[Any, object]]:
    kind = type(value)
    if issubclass(kind, dict):
        return dict.items(value)
    if issubclass(kind, (list, tuple)):
        return zip(kind._fields, value) if hasattr(kind, "_fields") else enumerate(value)
    if kind is partial:
        return enumerate((value.func, *value.args, *value.keywords.values()))
    if kind in (MethodType, BuiltinMethodType):
        return [(None, value.__self__)]
    if issubclass(kind, (type, FunctionType, ModuleType)):
        return ()
    if kind is not SimpleNamespace and not is_users(kind):
        return ()
    attributes = dict(vars(value)) if kind.__dictoffset__ else {}
    for base in kind.__mro__:
        attributes.update((name, getattr(value, name, None)) for name in _slot_names(base))
    return attributes.items()


def _slot_names(kind: type) -> list[str]:
    return [name for name, item in vars(kind).items() if type(item).__name__ == "member_descriptor"]


def _bits(generator: Any) -> Any:
    """Returns the BitGenerator of a NumPy generator, or None for the standard library's."""
    if hasattr(generator, "getrandbits"):
        return None
    return getattr(generator, "bit_generator", None) or getattr(
        generator, "_bit_generator", generator
    )


def state(generator: Any) -> str:
    """Returns a hash of what determines the next numbers."""
    if (bits := _bits(generator)) is None:
        return sha256(pickle.dumps(generator.getstate()))
    is_legacy = hasattr(generator, "get_state")  # it also holds a normal variate
    return sha256(pickle.dumps(generator.get_state(legacy=False) if is_legacy else bits.state))


def draw(generator: Any) -> str:
    """Advances a generator, and returns a seed."""
    bits = _bits(generator)
    return str(generator.getrandbits(128) if bits is None else bits.random_raw(4).tolist())


def reseed(generator: Any, seed: str) -> None:
    """Starts another stream in place. Different seeds give independent streams."""
    number = int(sha256(seed.encode()), 16)
    if (bits := _bits(generator)) is None:
        generator.seed(number)
        return
    bits.state = type(bits)(number).state
    if hasattr(getattr(bits, "_seed_seq", None), "entropy"):
        bits._seed_seq.__init__(number)  # spawn() derives its children from it
    if hasattr(generator, "set_state"):
        generator.set_state(bits.state)  # drops the normal variate
