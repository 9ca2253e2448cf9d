"""Reduces an annotation to classes, unions, Literal, Annotated and generic classes of those.

It replaces aliases, forward references, type variables, NewType and qualifiers such as Final, at
any depth, so that no other module has to know them.
"""

from __future__ import annotations

import builtins
import collections.abc
import contextlib
import functools
import sys
import types
import typing
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from coflux._signatures import _revision

_QUALIFIERS = ("Final", "Required", "NotRequired", "ReadOnly")

# These names are often imported only for type checkers, and are unambiguous.
_WELL_KNOWN = {
    **{name: getattr(typing, name) for name in "Annotated Any Literal Optional Union".split()},
    **{name: getattr(collections.abc, name) for name in ("Iterable", "Mapping", "Sequence")},
    "LiteralString": str,
}


class Undefined:
    """Stands for a name that only type checkers see, and for any expression that starts with it."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __repr__(self) -> str:
        return self._name

    def __getattr__(self, name: str) -> Undefined:
        if name.startswith("_") or name.startswith("model_"):  # tests for special classes
            raise AttributeError(name)
        return Undefined(f"{self._name}.{name}")

    def __getitem__(self, parts: object) -> Undefined:
        return self

    def __call__(self, *args: object, **kwargs: object) -> Undefined:
        return self

    def __or__(self, other: object) -> Any:
        return union(self, other)

    def __ror__(self, other: object) -> Any:
        return union(other, self)

    __iter__ = None  # __getitem__ would make it infinite


class Recursive:
    """Stands for an alias within its own definition."""

    def __init__(self, name: str, expand: Callable[[], Any]) -> None:
        self._name, self.expand = name, functools.cache(expand)

    def __repr__(self) -> str:
        return self._name

    def __call__(self) -> None:
        """Python 3.10 accepts only callables as types."""


class _Scope(NamedTuple):
    names: Mapping[str, Any]  # for forward references
    variables: Mapping[Any, Any]  # the resolved arguments of type variables
    enclosing: tuple[Any, ...] = ()  # the aliases and references that are being resolved


class _Names(collections.ChainMap[str, Any]):
    def __missing__(self, name: str) -> Undefined:
        return Undefined(name)


def resolve(annotation: Any, names: Mapping[str, Any] | None = None) -> Any:
    """Returns the reduced form of an annotation. Forward references are looked up in names."""
    return annotation if _revision.is_original() else _resolve(annotation, _Scope(names or {}, {}))


def expanded(annotation: Any) -> Any:
    """Returns the next level of a recursive alias, or any other annotation unchanged."""
    return annotation.expand() if type(annotation) is Recursive else annotation


def union(*parts: Any) -> Any:
    return typing.cast(Any, typing.Union)[parts]


def type_parameters(owner: object) -> dict[str, Any]:
    """Returns the type variables that a function, class or alias declares in brackets, by name."""
    return {variable.__name__: variable for variable in getattr(owner, "__type_params__", ())}


def unpacked(annotation: Any) -> Any:
    """Returns T for Unpack[T] and *T, or else None."""
    if _special_name(typing.get_origin(annotation)) == "Unpack":
        return typing.get_args(annotation)[0]
    if type(annotation) is types.GenericAlias and getattr(annotation, "__unpacked__", False):
        return types.GenericAlias(tuple, annotation.__args__)
    return None


def item_types(parts: tuple[Any, ...], count: int) -> tuple[Any, ...]:
    """Returns the type of each item of a tuple[parts] that has count items, if that is possible."""
    if parts[1:] == (...,):
        return parts[:1] * count
    for index, part in enumerate(() if _revision.is_original() else parts):
        if (inner := unpacked(part)) is not None:
            middle = item_types(typing.get_args(inner) or (Any, ...), count - len(parts) + 1)
            return (*parts[:index], *middle, *parts[index + 1 :])
    return parts


def is_record(kind: object) -> bool:
    """Reports whether a class is a TypedDict, a NamedTuple or a dataclass."""
    markers = "__required_keys__", "_fields", "__dataclass_fields__"
    return isinstance(kind, type) and any(hasattr(kind, marker) for marker in markers)


def fields(annotation: Any) -> dict[str, Any]:
    """Returns the resolved field annotations of a record class, which may have type arguments."""
    kind = typing.get_origin(annotation) or annotation
    return _fields(kind, typing.get_args(annotation)) if kind is not annotation else _cached(kind)


def _fields(kind: Any, arguments: tuple[Any, ...] = ()) -> dict[str, Any]:
    own = _own_annotations(kind)
    variables = dict(zip(getattr(kind, "__parameters__", ()), arguments))
    # The module comes first, because a field with a default may have the name of its type.
    names = {**vars(kind), **_module_names(kind.__module__), **type_parameters(kind)}
    scope = _Scope({kind.__name__: kind, **names}, variables)
    inherited: dict[str, Any] = {}
    for base in reversed(vars(kind).get("__orig_bases__", kind.__bases__)):
        if is_record(origin := typing.get_origin(base) or base):
            inherited |= _fields(origin, tuple(_resolve(p, scope) for p in typing.get_args(base)))
    if hasattr(kind, "__required_keys__"):  # a TypedDict repeats the annotations of its bases
        own = {name: hint for name, hint in own.items() if name not in inherited}
    return inherited | {name: _resolve(hint, scope) for name, hint in own.items()}


_cached = functools.cache(_fields)


def _own_annotations(kind: type[Any]) -> dict[str, Any]:
    if sys.version_info >= (3, 14):
        import annotationlib

        return annotationlib.get_annotations(kind, format=annotationlib.Format.FORWARDREF)
    return dict(vars(kind).get("__annotations__", {}))


def _resolve(annotation: Any, scope: _Scope) -> Any:
    if isinstance(annotation, (str, typing.ForwardRef)):
        return _reference(annotation, scope)
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if type(origin or annotation).__name__ == "TypeAliasType":  # of typing or typing_extensions
        return _alias(origin or annotation, tuple(_resolve(part, scope) for part in parts), scope)
    if isinstance(annotation, typing.TypeVar):
        return _variable(annotation, scope)
    if not isinstance(annotation, type) and hasattr(annotation, "__supertype__"):
        return _resolve(annotation.__supertype__, scope)
    if type(annotation).__name__ == "InitVar":
        return _resolve(annotation.type, scope)
    if _special_name(origin) in _QUALIFIERS:
        return _resolve(parts[0], scope)
    if _special_name(annotation) == "LiteralString":
        return str
    if origin is None:
        return annotation
    if not parts:  # such as typing.List
        return origin
    if origin is typing.Annotated:
        annotated = _resolve(parts[0], scope), *parts[1:]
        return origin[annotated]
    if _special_name(origin) == "Literal":
        return _literal(parts, scope)
    resolved = tuple(_resolve(part, scope) for part in parts)
    if all(new is old for new, old in zip(resolved, parts)):
        return annotation
    if origin in (typing.Union, types.UnionType):
        return union(*resolved)
    if _special_name(origin) == "Unpack":
        return origin[resolved[0]]
    generic: Any = types.GenericAlias(origin, resolved)
    return generic if unpacked(annotation) is None else next(iter(generic))


def _special_name(form: object) -> str:
    """Returns the name of a special form of typing or typing_extensions, or ""."""
    is_special = type(form).__module__ in ("typing", "typing_extensions")
    return is_special and getattr(form, "_name", "") or ""


def _module_names(module: str | None) -> dict[str, Any]:
    return getattr(sys.modules.get(module or ""), "__dict__", {})


def _reference(reference: Any, scope: _Scope) -> Any:
    text = getattr(reference, "__forward_arg__", reference)
    if text in scope.enclosing:  # as in Tree = list["Tree"]
        return Recursive(text, lambda: _reference(reference, scope._replace(enclosing=())))
    module = _module_names(getattr(reference, "__forward_module__", None))
    names: list[Any] = [module, scope.names, vars(builtins), _WELL_KNOWN]
    try:
        # This evaluates the user's own source text, as typing.get_type_hints does. The tuple is
        # for *Ts.
        value = eval(f"({text},)[0]", {}, _Names(*names))
    except SyntaxError:
        return Any  # a description instead of a type
    except Exception:
        return Undefined(text)
    return _resolve(value, scope._replace(enclosing=(*scope.enclosing, text)))


def _alias(alias: Any, arguments: tuple[Any, ...], scope: _Scope) -> Any:
    if alias in scope.enclosing:
        return Recursive(alias.__name__, lambda: _alias(alias, arguments, _Scope({}, {})))
    try:
        value = alias.__value__
    except Exception as exc:
        return Undefined(getattr(exc, "name", None) or alias.__name__)
    names = {alias.__name__: alias, **_module_names(alias.__module__), **type_parameters(alias)}
    variables = _bind(alias.__type_params__, arguments)
    return _resolve(value, _Scope(names, variables, (*scope.enclosing, alias)))


def _bind(variables: tuple[Any, ...], arguments: tuple[Any, ...]) -> dict[Any, Any]:
    """Pairs type variables with their arguments. Those of a TypeVarTuple are left out."""
    for index, variable in enumerate(variables):
        if type(variable).__name__ == "TypeVarTuple":
            after = zip(reversed(variables[index + 1 :]), reversed(arguments))
            return dict([*zip(variables[:index], arguments), *after])
    return dict(zip(variables, arguments))


def _variable(variable: Any, scope: _Scope) -> Any:
    if variable in scope.variables:
        return scope.variables[variable]
    if variable in scope.enclosing:  # as in T: Comparable[T]
        return Any
    scope = scope._replace(enclosing=(*scope.enclosing, variable))
    try:
        options = variable.__constraints__ or (variable.__bound__ or Any,)
        if getattr(variable, "has_default", bool)():
            options = (variable.__default__,)
    except NameError as exc:  # they are evaluated lazily
        return Undefined(exc.name or variable.__name__)
    return union(*(_resolve(option, scope) for option in options))


def _literal(values: tuple[Any, ...], scope: _Scope) -> Any:
    """Returns a Literal of typing, with the values of the aliases in it."""
    literal: Any = typing.Literal
    resolved = [value if isinstance(value, str) else _resolve(value, scope) for value in values]
    undefined = [value for value in resolved if isinstance(value, Undefined)]
    return undefined[0] if undefined else literal[tuple(resolved)]


# File in annotations. Call these only once coflux._files is loaded: until then, none can contain it.


def contains_file(annotation: Any, seen: set[type] | None = None) -> bool:
    """Reports whether an annotation contains File. seen guards against recursive classes."""
    seen = set() if seen is None else seen
    parts = [*typing.get_args(annotation)]
    if not parts and isinstance(annotation, type) and annotation not in seen:
        seen.add(annotation)
        parts = [*_field_hints(annotation).values()]
    return annotation is sys.modules["coflux._files"].File or any(
        contains_file(part, seen) for part in parts
    )


@functools.cache
def file_fields(kind: type) -> dict[str, Any]:
    """Returns the annotations of the fields that take files."""
    return {name: hint for name, hint in _field_hints(kind).items() if contains_file(hint)}


def _field_hints(kind: type) -> dict[str, Any]:
    """Returns the field annotations of a TypedDict, NamedTuple or dataclass, or {}."""
    if not any(
        hasattr(kind, marker) for marker in ("__required_keys__", "_fields", "__dataclass_fields__")
    ):
        return {}
    hints = {}
    for base in reversed(kind.__mro__):
        namespace = getattr(sys.modules.get(base.__module__), "__dict__", {})
        for name, hint in getattr(base, "__annotations__", {}).items():
            # One at a time, because some may use names that only type checkers see.
            with contextlib.suppress(Exception):
                hint = typing.get_type_hints(
                    types.SimpleNamespace(__annotations__={name: hint}),
                    namespace,
                    include_extras=True,
                )[name]
            while getattr(typing.get_origin(hint), "_name", "") in (
                "Required",
                "NotRequired",
                "ReadOnly",
            ):
                hint = typing.get_args(hint)[0]
            hints[name] = resolve(hint, namespace)
    return hints


def suffixes(metadata: Sequence[Any]) -> list[str]:
    """Returns the suffixes in Annotated[File, ".xlsx", ".csv"]."""
    return [entry.lower() for entry in metadata if isinstance(entry, str) and entry.startswith(".")]


def check_suffix(file: Any, metadata: Sequence[Any]) -> None:
    """Raises ValueError if a file, or one in a collection, has none of the allowed suffixes."""
    allowed = suffixes(metadata)
    if allowed and isinstance(file, (list, tuple, set, frozenset, dict)):
        for item in file.values() if isinstance(file, dict) else file:
            check_suffix(item, metadata)
    if (
        allowed
        and isinstance(file, sys.modules["coflux._files"].File)
        and not file.name.lower().endswith(tuple(allowed))
    ):
        raise ValueError(f"the name {file.name} does not end with {' or '.join(allowed)}")
