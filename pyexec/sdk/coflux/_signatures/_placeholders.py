"""Resolves placeholder defaults, such as typer.Option(False), fastapi.Query(1) and Field(0).

A library replaces them only in its own calls, so any other call would pass the placeholder itself,
which is truthy. They are resolved just before the function runs, so they are part of no key.
"""

from __future__ import annotations

import copy
import os
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from coflux._parameters import (
    _POSITIONAL_ONLY,
    _POSITIONAL_OR_KEYWORD,
    Parameters,
    is_placeholder,
    unwrapped,
)
from coflux._signatures import _annotations, _conversion

# What declared() returns for a placeholder without a constant default.
REQUIRED, COMPUTED = object(), object()


def declared(placeholder: Any) -> object:
    """Returns the default that a placeholder declares, without calling a factory."""
    if _factory(placeholder) is not None:
        return COMPUTED
    default = getattr(placeholder, "default", ...)
    is_unset = default is ... or type(default).__name__.endswith("UndefinedType")
    return REQUIRED if is_unset else default


def with_constants(values: Iterable[Any]) -> list[Any]:
    """Replaces the placeholders whose value is the same in every process."""
    return [value.default if _is_constant(value) else value for value in values]


def _is_constant(value: Any) -> bool:
    if not is_placeholder(value) or getattr(value, "envvar", None):
        return False
    return declared(value) is not REQUIRED and declared(value) is not COMPUTED


def find(fn: Any, parameters: Parameters) -> dict[str, Any]:
    """Returns the placeholders by parameter, except for those that a decorator may resolve."""
    if hasattr(fn, "raw_function"):  # pydantic.validate_call
        return {}
    may_inject = unwrapped(fn) is not fn
    return {
        name: default
        for name, default in parameters.defaults.items()
        if is_placeholder(default) and not (may_inject and hasattr(default, "dependency"))
    }


def resolve(
    function: str, fn: Any, parameters: Parameters, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> tuple[list[Any], dict[str, Any]]:
    """Returns a call's arguments, with a value for each placeholder that it omits or passes."""
    args, kwargs, names = list(args), dict(kwargs), list(parameters.kinds)
    for name, placeholder in find(fn, parameters).items():
        index, kind = names.index(name), parameters.kinds[name]
        if kind == _POSITIONAL_ONLY:
            omitted = names[len(args) : index + 1]
            if not parameters.defaults.keys() >= set(omitted):
                break  # the call raises the usual error
            args += [parameters.defaults[other] for other in omitted]
        # A packed call has a copy of each default that precedes an argument.
        if kind <= _POSITIONAL_OR_KEYWORD and index < len(args):
            if type(args[index]) is type(placeholder):
                args[index] = _value(function, fn, name, placeholder)
        elif type(kwargs.get(name, placeholder)) is type(placeholder):
            kwargs[name] = _value(function, fn, name, placeholder)
    return args, kwargs


def ignored_variables(function: str, fn: Any) -> list[str]:
    """Returns a warning for each Annotated[..., typer.Option(envvar=...)] whose variable is set.

    Such a parameter has an ordinary default, which a call that omits it must get.
    """
    fn = unwrapped(fn)
    return [
        f"{variable} is set, but only Typer reads it: a run of {function} without the argument"
        f" '{name}' gets the function's default. Pass the argument"
        for name, annotation in _annotations._raw_annotations(fn).items()
        for option in getattr(_annotations._eval_annotation(annotation, fn), "__metadata__", ())
        if is_placeholder(option) and (variable := _set_variable(option))
    ]


def _set_variable(placeholder: object) -> str:
    """Returns the environment variable from which Typer would take a value, or ""."""
    names = getattr(placeholder, "envvar", None) or ()
    return next(filter(os.environ.get, [names] if isinstance(names, str) else names), "")


def _value(function: str, fn: Any, name: str, placeholder: Any) -> object:
    missing = f"{function}() is missing the argument '{name}'"
    if variable := _set_variable(placeholder):
        raise TypeError(
            f"{missing}: only Typer reads it from {variable}, which is set. Pass the argument"
        )
    value = declared(placeholder)
    if value is REQUIRED:
        raise TypeError(
            f"{missing}: its default is a placeholder without a value"
            f" ({type(placeholder).__name__}). Pass the argument"
        )
    if value is COMPUTED:
        value = _factory(placeholder)()
    elif type(value) in (list, dict, set):
        value = copy.deepcopy(value)
    if not _is_typer(placeholder):
        return value
    # Typer also converts a default, as in `out: Path = Option("out")`.
    fn = unwrapped(fn)
    annotation = _annotations._eval_annotation(_annotations._raw_annotations(fn).get(name), fn)
    return _conversion._value(value, annotation)


def _factory(placeholder: Any) -> Any:
    if _is_typer(placeholder) and callable(placeholder.default):
        return placeholder.default
    return getattr(placeholder, "default_factory", None)


def _is_typer(placeholder: object) -> bool:
    return hasattr(placeholder, "param_decls")
