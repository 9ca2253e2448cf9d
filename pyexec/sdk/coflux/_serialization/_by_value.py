"""Pickles the functions and classes of notebooks and scripts by value, with cloudpickle.

Nodes need not have cloudpickle installed, because its source is sent with the code.

Stored pickles refer to _target_by_value, _find_target and _cached by name.
"""

from __future__ import annotations

import builtins
import contextlib
import functools
import io
import marshal
import os
import re
import sys
from collections.abc import Callable
from types import CodeType, FunctionType, ModuleType
from typing import Any, TypeVar

from coflux import _failures, _functions, _target
from coflux._checkpoints import Checkpoint
from coflux._code import _lazy_imports
from coflux._definitions import _registry
from coflux._errors import UnsupportedDefinition
from coflux._serialization import (
    _canonical,
    _classes,
    _cloudpickle,
    _global_generators,
    _random_generators,
    _type_hints,
)
from coflux._serialization._arrays import Arrays
from coflux._target import Target

# The generators behind random.random and numpy.random.rand, by type. Imported functions and SciPy's
# distributions refer to them. Each process uses its own, because copies would repeat their numbers.
_DEFAULT_GENERATORS = {
    "Random": ("random", "_inst"),
    "RandomState": ("numpy.random.mtrand", "_rand"),
}

_SENTINEL = getattr(builtins, "sentinel", None)  # new in Python 3.15

# In an executor: the targets that were just unpickled.
received_targets: list[Target[..., Any]] | None = None


def check_python(cache_tag: str) -> None:
    """Raises if the code is from another Python version, because loading it would crash."""
    if cache_tag != sys.implementation.cache_tag:
        node = os.environ.get("COFLUX_NODE")
        raise RuntimeError(
            f"the code was sent from {cache_tag}, but {f'node {node}' if node else 'this process'}"
            f" runs {sys.implementation.cache_tag}: use the same Python version on both"
        )


class Dependencies:
    """The external dependencies of a set of pickles, collected by its reducers.

    arrays: stores the large arrays. Without it, they stay in the pickle.
    is_argument: whether tasks and classes that cannot be imported are pickled by reference. The
    call's program has to
        provide them.
    """

    def __init__(self, arrays: Arrays | None = None, is_argument: bool = False) -> None:
        self._arrays, self._is_argument = arrays, is_argument
        self.modules: set[str] = set()  # the modules that unpickling imports
        self.instance_modules: set[str] = set()  # modules whose classes have pickled instances
        self.code: list[CodeType] = []  # the code that was pickled by value
        self.functions: list[FunctionType] = []  # the functions that were pickled by value
        self.targets: list[Target[..., Any]] = []  # the targets that cannot be imported
        self.classes: list[type] = []  # the classes that were pickled by reference
        self.identified: set[type] = set()  # those, and the classes that were pickled by value
        self.generators: set[int] = set()  # the ids of the random generators that were pickled
        self._argument_globals: set[int] = set()  # the ids of the globals of functions in arguments

    def collecting(self) -> contextlib.AbstractContextManager[None]:
        """Makes this package's picklers send code by value, and record what it needs."""
        return _failures.sending_by_value(self.new_reducer)

    def digest(self, value: object, positions: bool = True) -> str | None:
        """Hashes a value and its code, regardless of the order of sets, or returns None.

        positions: whether the file names and line numbers of the code count.
        """
        with self.collecting():
            key = _canonical.key(value, (id(value),), None, positions)
        return key[0][:32] if key else None

    def new_reducer(self) -> Callable[[Any], Any]:
        """Returns a reducer for one pickle, whose functions share their globals."""
        pickler = _cloudpickle.load().Pickler(io.BytesIO())
        return functools.partial(self._reduce, pickler)

    def _reduce(self, pickler: Any, obj: Any) -> Any:
        kind = type(obj)
        if kind is Target:
            return self._reduce_target(obj)
        if kind is Checkpoint:  # only a name: each call has its own value
            return functools.partial(Checkpoint, default=obj.default), (obj.name,)
        if kind is CodeType:
            # cloudpickle would drop the file name, which tracebacks need.
            self.code.append(obj)
            return marshal.loads, (_marshal(obj, obj.co_filename),)
        if issubclass(kind, type):
            return self._reduce_class(pickler, obj)
        if kind is FunctionType:
            return self._reduce_function(pickler, obj)
        if kind.__name__ == "Trial" and str(kind.__module__).startswith("optuna."):
            _check_trial(obj)
        if issubclass(kind, ModuleType):
            self.modules.add(obj.__name__)
        elif kind is type(_marshal):  # functools.cache, which is pickled by its function's name
            self.modules.add(str(obj.__module__))
        else:
            module = str(kind.__module__)  # the type of Cython's functions has a descriptor there
            self.modules.add(module)
            self.instance_modules.add(module)
        return self._reduce_instance(pickler, obj)

    def _reduce_function(self, pickler: Any, function: FunctionType) -> Any:
        self.modules.add(str(function.__module__))
        sendable = function
        try:
            reduced = pickler.reducer_override(function)
        except (NameError, AttributeError, ImportError):  # from its annotations
            sendable = _type_hints.with_forward_references(function)
            reduced = pickler.reducer_override(sendable)
        if reduced is NotImplemented:
            return reduced
        self.functions.append(function)
        if self._is_argument:
            self._argument_globals.update(map(id, reduced[2][1]["__globals__"].values()))
        if _lazy_imports.Placeholder and _resolve_imports(function, reduced[2][1]["__globals__"]):
            return pickler.reducer_override(sendable)
        return reduced

    def _reduce_class(self, pickler: Any, kind: Any) -> Any:
        if original := vars(kind).get("_coflux_original"):  # the class of a remote error
            return next, (iter([original]),)
        self.modules.add(str(kind.__module__))
        reduced = pickler.reducer_override(kind)
        if reduced is NotImplemented or len(reduced) < 6:
            return reduced
        self.identified.add(kind)
        if self._is_argument:
            self.classes.append(kind)
            return _classes.reduce_to_id(kind, self._class_id(kind))
        return _classes.reduce_class(kind, self._class_id(kind), reduced)

    def _reduce_instance(self, pickler: Any, obj: Any) -> Any:
        kind = type(obj)
        if (location := _DEFAULT_GENERATORS.get(kind.__name__)) is not None:
            module = sys.modules.get(location[0])
            if obj is getattr(module, location[1], None):
                return getattr, (module, location[1])
        if self._arrays is not None and _random_generators.is_generator(obj):  # in a client
            return self._reduce_generator(obj)
        if (reducer := pickler.dispatch_table.get(kind)) is not None:
            reduced = reducer(obj)
            if kind is TypeVar and reduced[0] is not getattr:
                return _classes.reduce_type_variable(self._class_id(obj), reduced)
            return reduced
        if kind is type(_marshal) and (obj.__module__ == "__main__" or "<" in obj.__qualname__):
            return _cached, (obj.__wrapped__, obj.cache_parameters())
        if _type_hints.TYPES.get(kind.__name__) == kind.__module__:
            self.modules.add(str(obj.__module__))
            return _type_hints.reduce(obj)
        if kind is _SENTINEL:
            self.modules.add(str(obj.__module__))
            if not _type_hints.is_importable(obj):
                raise UnsupportedDefinition(
                    f"the sentinel {obj.__name__} would lose its identity: define it in a module, and"
                    " import it from there"
                )
        if kind is functools.cached_property:  # it has a lock before Python 3.12
            return kind, (obj.func,), {"attrname": obj.attrname}
        return NotImplemented if self._arrays is None else self._arrays.reduce(obj)

    def _reduce_generator(self, generator: Any) -> Any:
        self.generators.add(id(generator))
        if not self._is_argument:
            return (_global_generators.before_draws(generator) or generator).__reduce_ex__(4)
        if id(generator) in self._argument_globals:  # no program has it, as with joblib
            return _global_generators.child(generator).__reduce_ex__(4)
        return NotImplemented

    def _class_id(self, kind: Any) -> str:
        def digest(positions: bool) -> str:
            content = _WithoutClassIds(self._arrays).digest(kind, positions)
            return content or os.urandom(16).hex()

        return _classes.identify(kind, digest)

    def _reduce_target(self, target: Target[..., Any]) -> Any:
        if target.original is not None:
            return _target._changed, (target.original, target.options, target.changed)
        found = _registry.find(target.module, target.name)
        is_known = found is not None and found.fn is target.fn
        if is_known:
            self.modules.add(target.module)
        elif target.stub or target.refusal:
            return _target._blank, (), dict(vars(target))
        else:
            self.targets.append(target)
        if is_known or self._is_argument:
            return _find_target, (target.module, target.name)
        return _target_by_value, (), dict(vars(target))


class _WithoutClassIds(Dependencies):
    def _class_id(self, kind: Any) -> str:
        return ""


def _resolve_imports(function: FunctionType, used_globals: dict[str, Any]) -> bool:
    """Completes the lazy imports that a function uses, and reports whether it had any."""
    had_any = False
    for name in used_globals:
        try:
            value = _lazy_imports.resolve(function.__globals__, name)
        except ImportError as exc:
            raise UnsupportedDefinition(
                f"{function.__qualname__} uses {name}, whose lazy import fails here ({exc}): install"
                " the package, or import it inside the function"
            ) from exc
        had_any |= value is not used_globals[name]
        if isinstance(value, ModuleType):
            had_any |= _lazy_imports.load_submodules(value, function.__code__.co_names)
    return had_any


def _check_trial(trial: Any) -> None:
    """Raises for an Optuna trial whose parameters would be recorded in a copy of its study."""
    if type(getattr(trial, "storage", None)).__name__ == "InMemoryStorage":
        raise TypeError(
            "its study is in this process's memory, and would never get the suggested parameters."
            " Call trial.suggest_... here, and pass the values"
        )


def remote_filename(filename: str) -> str:
    """Returns the name of a source file in sent code. A cell has the same name in every kernel."""
    cell = re.search(r"ipykernel_\d+[/\\](\d+)\.py$", filename)
    return f"<cell {cell[1]}>" if cell else filename


@functools.lru_cache(maxsize=1024)
def _marshal(code: CodeType, filename: str) -> bytes:
    """Serializes code. The file name is an argument because code objects compare without it."""

    def renamed(code: CodeType) -> CodeType:
        constants = (renamed(c) if type(c) is CodeType else c for c in code.co_consts)
        return code.replace(co_filename=remote_filename(filename), co_consts=tuple(constants))

    return _functions._marshal(renamed(code))


def _cached(function: Callable[..., Any], parameters: dict[str, Any]) -> Any:
    """Rebuilds a function with functools.cache, which cloudpickle can only refer to by name."""
    return functools.lru_cache(**parameters)(function)


def _target_by_value() -> Target[..., Any]:
    target = _target._blank()
    if received_targets is not None:
        received_targets.append(target)
    return target


def _find_target(module: str, name: str) -> Target[..., Any]:
    """Returns a target of the sent code, of an importable module, or of the main module."""
    if _registry.find(module, name) is None:
        __import__(module)
    found = _registry.find(module, name) or getattr(sys.modules[module], name, None)
    if not isinstance(found, Target):
        raise LookupError(f"module {module} has no task or workflow {name}")
    return found
