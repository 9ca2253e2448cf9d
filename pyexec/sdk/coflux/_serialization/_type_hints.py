"""Pickles the type hints that cloudpickle cannot: type statements and unresolved annotations.

Stored pickles refer to _new_alias and _set_alias_value by name.
"""

from __future__ import annotations

import sys
import typing
from types import FunctionType
from typing import Any

from coflux._errors import UnsupportedDefinition
from coflux._signatures._annotations import _raw_annotations

# The modules of the types that reduce() handles, by type name. Older Python versions lack some.
TYPES = {
    "ForwardRef": "annotationlib",
    "ParamSpec": "typing",
    "TypeAliasType": "typing",
    "TypeVarTuple": "typing",
}

# The namespaces of the aliases that are being unpickled, by the alias's id.
_unset: dict[int, dict[str, Any]] = {}


def is_importable(obj: Any) -> bool:
    """Reports whether another process finds an object by its module and name."""
    module = getattr(obj, "__module__", "__main__")
    return module != "__main__" and getattr(sys.modules.get(module), obj.__name__, None) is obj


def reduce(hint: Any) -> Any:
    """Returns the reduce tuple of an instance of TYPES, or NotImplemented if pickle can send it."""
    kind = type(hint)
    if kind.__name__ == "ForwardRef":
        # One that stands for an undefined name holds all variables of its module and its class.
        has_scope = hint.__globals__ is not None or hint.__cell__ is not None
        return (kind, (hint.__forward_arg__,)) if has_scope else NotImplemented
    if is_importable(hint):
        return NotImplemented
    return _reduce_alias(hint) if kind.__name__ == "TypeAliasType" else (kind, (hint.__name__,))


def _reduce_alias(alias: Any) -> tuple[Any, ...]:
    value = _alias_value(alias)
    if not alias.__type_params__:
        # The value is set afterwards, because it may contain the alias.
        return (
            _new_alias,
            (alias.__module__, alias.__name__),
            (value,),
            None,
            None,
            _set_alias_value,
        )
    if _contains(value, alias, set()):
        raise UnsupportedDefinition(
            f"the type alias {alias.__name__} is both generic and recursive: define it in a module,"
            " and import it from there"
        )
    return _new_alias, (alias.__module__, alias.__name__, alias.__type_params__, value)


def _alias_value(alias: Any) -> Any:
    try:
        return alias.__value__
    except (NameError, ImportError):
        return Any  # it uses a name that only type checkers see


def _contains(hint: Any, alias: Any, seen: set[int]) -> bool:
    """Reports whether a hint refers to an alias, directly or through other generic aliases."""
    if hint is alias:
        return True
    if hint is None or id(hint) in seen:
        return False
    if type(hint) is type(alias):
        seen.add(id(hint))
        parts = [_alias_value(hint)] if hint.__type_params__ else []
    else:
        parts = hint if type(hint) is list else [typing.get_origin(hint), *typing.get_args(hint)]
    return any(_contains(part, alias, seen) for part in parts if part is not hint)


def _new_alias(module: str, name: str, parameters: tuple[Any, ...] = (), value: Any = None) -> Any:
    # An alias takes its module from the running code, and only a type statement is lazy.
    namespace = {"__name__": module, "typing": typing, "arguments": (name, value, parameters)}
    if parameters:
        return eval("typing.TypeAliasType(*arguments[:2], type_params=arguments[2])", namespace)
    exec(f"type {name} = __value__", namespace)
    _unset[id(namespace[name])] = namespace
    return namespace[name]


def _set_alias_value(alias: Any, state: tuple[Any]) -> None:
    _unset.pop(id(alias))["__value__"] = state[0]


def with_forward_references(function: FunctionType) -> FunctionType:
    """Returns a copy of a function whose annotations do not raise for undefined names.

    From Python 3.14, annotations are evaluated on first use, so they may contain such names.
    """
    copy = FunctionType(
        function.__code__,
        function.__globals__,
        function.__name__,
        function.__defaults__,
        function.__closure__,
    )
    for name in ("__module__", "__qualname__", "__doc__", "__dict__", "__kwdefaults__"):
        setattr(copy, name, getattr(function, name))
    copy.__annotations__ = _raw_annotations(function)
    return copy
