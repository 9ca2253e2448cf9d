"""Refuses a random generator that is passed twice in the same state.

Both calls would get a copy, and draw the same numbers. This module is imported only once the process
has pickled a generator (_wire.has_generators).
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Iterable, Iterator, Mapping, Sequence
from types import CodeType, FunctionType
from typing import Any

from coflux._execution import _context
from coflux._parameters import unwrapped
from coflux._serialization import _random_generators

_MAX_GENERATORS = 4096  # that a caller remembers

# By batch item and id: the generator, its state, and the call that got it.
_Passed = dict[tuple[object, int], tuple[object, str, object]]

_lock = threading.Lock()
_by_execution: weakref.WeakKeyDictionary[object, _Passed] = weakref.WeakKeyDictionary()
_outside: _Passed = {}  # of a connected program


def check(
    callee: Any,
    calls: Iterable[tuple[Sequence[object], Mapping[str, object]]],
    part: Mapping[str, Any] | None = None,
) -> None:
    """Records the generators in the args and kwargs of calls, or raises ValueError.

    callee: a target, or the function that an executor calls.
    part: the position of the first call within its map. A map may submit an item again.
    """
    if (function := _checked_function(callee)) is None:
        return
    names = function.__code__.co_varnames[: function.__code__.co_argcount]
    execution = _context.execution() if _context.active() else None
    if execution is not None and execution.job.old_run:
        return
    passed = _outside if execution is None else _by_execution.setdefault(execution, {})
    item = None if execution is None else execution.batch.item
    for offset, (args, kwargs) in enumerate(calls):
        arguments = [*zip(names, args), ("*args", args[len(names) :]), *kwargs.items()]
        call = object() if part is None else (part["map"], part["index"] + offset)
        for generator, argument, key, holder in _random_generators.find(arguments):
            if key and not _may_use(function, key, holder):
                continue
            state = _random_generators.state(generator)
            with _lock:
                earlier = passed.pop((item, id(generator)), None)
                passed[item, id(generator)] = generator, state, call
                if len(passed) > _MAX_GENERATORS:
                    passed.pop(next(iter(passed)), None)
            if earlier is not None and earlier[1] == state and earlier[2] != call:
                raise ValueError(_explain(function.__name__, argument, generator))


def _checked_function(callee: Any) -> FunctionType | None:
    """Returns the function of a task, or the user's own function that an executor calls.

    A library such as scikit-learn shares a generator among its calls on purpose.
    """
    if type(callee).__module__ == "coflux._target":
        if callee.has_old_defaults:
            return None
        if type(callee.fn).__module__ != "coflux._plain_calls":
            return found if type(found := unwrapped(callee.fn)) is FunctionType else None
        callee = callee.fn.function
    if type(callee) is not FunctionType or not _random_generators.is_users(callee):
        return None
    return found if type(found := unwrapped(callee)) is FunctionType else None


def forget() -> None:
    """Allows the caller to pass its generators again, as it does to retry a failed call."""
    with _lock:
        if _context.active():
            _by_execution.pop(_context.execution(), None)
        else:
            _outside.clear()


def _may_use(function: FunctionType, key: str, holder: object) -> bool:
    """Reports whether a function's code names the attribute or key that has a generator.

    Settings with a generator are also passed to tasks that draw nothing.
    """
    methods = {name: item for base in type(holder).__mro__ for name, item in vars(base).items()}
    pending = [function]
    for found in pending:
        names = set(_names(found.__code__))
        if key in names:
            return True
        for name in names:
            for used in (methods.get(name), found.__globals__.get(name)):
                used = used.fget if type(used) is property else used
                if type(used) is FunctionType and _random_generators.is_users(used):
                    pending += [] if used in pending else [used]
    return False


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if type(constant) is str:
            yield constant
        elif type(constant) is CodeType:
            yield from _names(constant)


def _explain(name: str, argument: str, generator: object) -> str:
    remedy = "with spawn(): `for child in rng.spawn(n)`"
    if hasattr(generator, "getrandbits"):
        remedy = "as NumPy's spawn() does: `random.Random(rng.getrandbits(128))`"
    elif not hasattr(generator, "spawn"):
        remedy = "with spawn(): `for child in numpy.random.default_rng(seed).spawn(n)`"
    return (
        f"{name}() was given a random generator in '{argument}' that an earlier call got in the same"
        " state. Arguments are copies, so both would draw the same numbers. Give each call its own"
        f" generator, {remedy}. To repeat the numbers on purpose, pass copy.deepcopy(rng)"
    )
