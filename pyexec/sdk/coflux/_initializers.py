"""Runs an Executor's initializer once in each process, and preserves what it has set up.

A process with an initializer serves only one pool. Pickles refer to Initialized, _create and
InitializerFailed by name.
"""

from __future__ import annotations

import contextvars
import functools
import importlib
import os
import sys
from collections.abc import Callable, Iterator
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from coflux import _errors
from coflux._serialization import _classes

# The global RNGs, with their state getter and setter.
_GENERATORS = {"random": ("getstate", "setstate"), "numpy.random": ("get_state", "set_state")}

_namespaces: dict[str, dict[str, Any]] = {}  # the globals of functions sent by value, by module
_state: _ProcessState | None = None
_is_hooked = False


class InitializerFailed(_errors.CofluxError):
    """An initializer has raised an exception. The caller reports it as a broken pool."""


class Initialized:
    """Calls a function, after the initializer if this process has not run it yet."""

    def __init__(
        self, function: Callable[..., Any], initializer: Callable[..., object], arguments: Any
    ) -> None:
        self.__wrapped__, self.initializer, self.arguments = function, initializer, arguments

    def __reduce__(self) -> tuple[Any, ...]:
        return _create, (), vars(self)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        global _state
        if (
            "coflux._runtime._sent_code._sent" not in sys.modules
        ):  # each call has its own process or thread
            _initialize(self.initializer, self.arguments)
            return self.__wrapped__(*args, **kwargs)
        _state = _state or _ProcessState(self.initializer, self.arguments)
        _state.restore()
        try:
            return self.__wrapped__(*args, **kwargs)
        finally:
            _state.save_generators()


def has_run() -> bool:
    """Reports whether this process belongs to a pool with an initializer."""
    return _state is not None


def _initialize(initializer: Callable[..., object], arguments: Any) -> None:
    try:
        initializer(*arguments)
    except (Exception, SystemExit) as exc:
        raise InitializerFailed(f"{_errors.type_name(exc)}: {exc}") from exc


def _create() -> Initialized:
    """Prepares to unpickle a call. It runs before the call's functions and classes are loaded."""
    if "coflux._runtime._sent_code._sent" in sys.modules:
        _share_globals()
        if _state is not None:
            _state.save_globals()
    return Initialized.__new__(Initialized)


def _share_globals() -> None:
    """Gives the sent functions of a module one dict of globals, instead of one for each pickle."""
    global _is_hooked
    if _is_hooked:
        return
    _is_hooked = True
    module: Any = sys.modules[importlib.import_module("cloudpickle").Pickler.__module__]
    make_function = module._make_function  # its name is part of cloudpickle's format

    @functools.wraps(make_function)
    def make_shared(code: CodeType, variables: dict[str, Any], *rest: Any) -> Any:
        if name := variables.get("__name__"):
            variables = _namespaces.setdefault(name, variables)
        return make_function(code, variables, *rest)

    module._make_function = make_shared


class _ProcessState:
    """The effects of the initializer that loading a call or reusing the process would undo."""

    def __init__(self, initializer: Callable[..., object], arguments: Any) -> None:
        before = {module: dict(variables) for module, variables in _namespaces.items()}
        directory, inherited = os.getcwd(), contextvars.copy_context()
        self._names = set(_data_globals(initializer, set()))
        self._saved: dict[tuple[str, str], Any] | None = None  # while other globals are loaded
        self._generators: dict[str, Any] = {}
        self._failure: InitializerFailed | None = None  # for the other items of a batch
        try:
            _initialize(initializer, arguments)
        except InitializerFailed as exc:
            self._failure = exc
        self._names.update(
            (module, name)
            for module, variables in _namespaces.items()
            for name, value in variables.items()
            if before.get(module, {}).get(name, self) is not value
        )
        self._classes = _classes.snapshot()
        self._directory = None if os.getcwd() == directory else os.getcwd()
        self._variables = {
            variable: value
            for variable, value in contextvars.copy_context().items()
            if inherited.get(variable, self) is not value
        }
        if (process := sys.modules["coflux._runtime._executing._execute"]._process) is not None:
            process.keep_state()

    def save_globals(self) -> None:
        _classes.reset({**_classes.snapshot(), **self._classes})
        if self._saved is None:
            self._saved = {
                (module, name): _namespaces[module][name]
                for module, name in self._names
                if name in _namespaces[module]
            }

    def save_generators(self) -> None:
        for name, (getter, _) in _GENERATORS.items():
            if name in sys.modules:
                self._generators[name] = getattr(sys.modules[name], getter)()

    def restore(self) -> None:
        if self._failure is not None:
            raise self._failure
        saved, self._saved = self._saved or {}, None
        for (module, name), value in saved.items():
            _namespaces[module][name] = value
        for name, state in self._generators.items():
            getattr(sys.modules[name], _GENERATORS[name][1])(state)
        for variable, value in self._variables.items():
            variable.set(value)
        if self._directory is not None:
            os.chdir(self._directory)


def _data_globals(value: Any, seen: set[int]) -> Iterator[tuple[str, str]]:
    """Yields the module and name of each sent variable that a callable may read or modify."""
    if id(value) in seen:
        return
    seen.add(id(value))
    parts: list[Any] = []
    if isinstance(value, FunctionType):
        module = value.__globals__.get("__name__", "")
        if _namespaces.get(module) is value.__globals__:
            for name in value.__globals__.keys() & _names(value.__code__):
                parts.append(used := value.__globals__[name])
                if not isinstance(used, (FunctionType, type, ModuleType)):
                    yield module, name
        parts.append(getattr(value, "__wrapped__", None))
    elif isinstance(value, functools.partial):
        parts = [value.func]
    elif isinstance(value, (MethodType, staticmethod, classmethod)):
        parts = [value.__func__, getattr(value, "__self__", None)]
    elif not isinstance(value, type):
        parts = [type(value)]
    elif value.__module__ in _namespaces:
        parts = [*vars(value).values(), *value.__bases__]
    for part in parts:
        yield from _data_globals(part, seen)


def _names(code: CodeType) -> set[str]:
    nested = (_names(inner) for inner in code.co_consts if type(inner) is CodeType)
    return set(code.co_names).union(*nested)
