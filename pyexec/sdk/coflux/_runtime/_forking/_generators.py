"""Finds the random number generators that an import has created, and reseeds them after a fork.

Each executor must behave as if it had done the import itself: different numbers if the operating
system seeded the generator, and the same numbers if the code did. The global generators are handled
in _seeds.py.
"""

from __future__ import annotations

import gc
import sys

from coflux._runtime._forking._import_trace import ENTROPY, UNKNOWN, ImportTrace

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

# How far a generator may have advanced and still be recognized, in blocks of MT19937's state.
_MAX_BLOCKS, _BLOCK = 100, 624

_unseeded: list[Any] = []


def collect(trace: ImportTrace) -> tuple[str, str] | None:
    """Records the unseeded generators.

    Returns the type and location of a generator that is neither clearly seeded nor clearly unseeded.
    """
    random, numpy = sys.modules.get("random"), sys.modules.get("numpy.random")
    kinds: tuple[type, ...] = ()
    shared: list[object] = []  # these are reseeded elsewhere, or detect forks themselves
    if random is not None:
        kinds += (random.Random,)
        shared.append(random._inst)
    if numpy is not None:
        kinds += (numpy.Generator, numpy.RandomState, numpy.BitGenerator)
        shared += [numpy.mtrand._rand, numpy.mtrand._rand._bit_generator]
    if not kinds:
        return None
    generators = []
    for obj in gc.get_objects():
        kind = type(obj)
        if kind.__name__ == "_RandomNameSequence" and kind.__module__ == "tempfile":
            shared.append(getattr(obj, "_rng", None))
        elif issubclass(kind, kinds) and kind.__name__ != "SystemRandom":
            generators.append(obj)
    for obj in generators:
        bits = _bit_generator_of(obj)
        if any(bits is other for other in shared):
            continue
        if random is not None and isinstance(obj, random.Random):
            seed_source, location = trace.seeds.get(id(obj), (UNKNOWN, ""))
        elif _has_seed(bits):
            continue
        else:
            entropy = getattr(getattr(bits, "_seed_seq", None), "entropy", None)
            location = trace.entropy.get(entropy or 0, "")
            seed_source = (
                ENTROPY if entropy in trace.entropy and _derives_from_seed(bits) else UNKNOWN
            )
        if seed_source == UNKNOWN:
            return f"{type(obj).__module__}.{type(obj).__qualname__}", location
        if seed_source == ENTROPY:
            _unseeded.append(obj)
    return None


def reseed() -> None:
    for obj in _unseeded:
        bits = _bit_generator_of(obj)
        if not hasattr(bits, "_seed_seq"):
            sys.modules["random"].Random.seed(obj)
        elif bits is obj or not any(bits is other for other in _unseeded):
            bits._seed_seq.__init__()  # spawn() derives its children from the sequence
            bits.state = type(bits)(bits._seed_seq).state
        if bits is not obj and hasattr(obj, "set_state"):
            obj.set_state(bits.state)  # drops RandomState's cached normal variate


def _bit_generator_of(generator: Any) -> Any:
    """Returns the bit generator of a numpy generator, or else the generator itself."""
    return getattr(generator, "bit_generator", None) or getattr(
        generator, "_bit_generator", generator
    )


def _has_seed(bits: Any) -> bool:
    """Reports whether a bit generator was seeded explicitly, not with 128 bits of OS entropy."""
    sequence = getattr(bits, "_seed_seq", bits)
    if sequence is None:  # RandomState(42)
        return True
    entropy = getattr(sequence, "entropy", None)
    return entropy is not None and (not isinstance(entropy, int) or entropy < 1 << 96)


def _derives_from_seed(bits: Any) -> bool:
    """Reports whether a bit generator's state comes from its seed, and was not assigned later."""
    if not type(bits).__module__.startswith("numpy."):
        return False
    fresh, stream = type(bits)(bits._seed_seq), _stream(bits)
    for _ in range(_MAX_BLOCKS):
        if _stream(fresh) == stream:
            return True
        fresh.random_raw(_BLOCK)
    return False


def _stream(bits: Any) -> object:
    """Returns the part of the state that changes least with each draw."""
    state = bits.state["state"]
    return state["inc"] if "inc" in state else state.get("key", state.get("state")).tobytes()
