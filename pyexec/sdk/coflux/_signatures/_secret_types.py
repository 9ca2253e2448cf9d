"""Locates pydantic's secret types in a workflow's parameters, so that nodes mask their arguments.

A SecretStr object hides its own value. The arguments of clients and triggers are plain JSON.
"""

from __future__ import annotations

import collections.abc
import sys
import types
import typing
from typing import Any

from coflux._parameters import Parameters, unwrapped
from coflux._signatures import _resolution
from coflux._signatures._annotations import _eval_annotation, _raw_annotations, packed, secret_type

# The keys and indexes that lead to a part of an argument. "*" stands for all of them.
_Path = list[str]

# A value with more secret parts than this, or at a greater depth, is masked as a whole.
_MAX_PATHS = 50
_MAX_DEPTH = 10


def paths(fn: Any) -> dict[str, list[_Path]]:
    """Returns the secret parts of each parameter that has any, by name."""
    if "pydantic" not in sys.modules:
        return {}
    fn = unwrapped(fn)
    annotations = _raw_annotations(fn)
    found = {}
    for name, kind in Parameters(fn).kinds.items():
        if name in annotations:
            annotation = packed(_eval_annotation(annotations[name], fn), kind)
            found[name] = _find(annotation, ())
    return {name: secret_paths for name, secret_paths in found.items() if secret_paths}


def describe_error(exc: Exception) -> str:
    """Describes a failed conversion without the value, which messages often quote."""
    if not isinstance(exc, sys.modules["pydantic"].ValidationError):
        return type(exc).__name__
    return ", ".join(
        f"{'.'.join(map(str, error['loc'])) or 'the model'} ({error['type']})"
        for error in exc.errors()
    )


def _find(annotation: Any, enclosing: tuple[str, ...]) -> list[_Path]:
    if not _has_secret(annotation):
        return []
    is_recursive = _identity(annotation) in enclosing
    if secret_type(annotation) or is_recursive or len(enclosing) > _MAX_DEPTH:
        return [[]]
    found: list[_Path] = []
    for prefix, part in _parts(annotation):
        for path in _find(part, (*enclosing, _identity(annotation))):
            # A prefix of None means that the position of the part is unknown.
            full_path = [] if prefix is None else prefix + path
            if full_path not in found:
                found.append(full_path)
        if [] in found or len(found) > _MAX_PATHS:
            return [[]]
    return found


def _has_secret(annotation: Any) -> bool:
    pending = [annotation]
    seen = {_identity(annotation)}
    for current in pending:
        if secret_type(current):
            return True
        for _, part in _parts(current):
            if (identity := _identity(part)) not in seen and not _is_endless(part):
                seen.add(identity)
                pending.append(part)
    return False


def _is_endless(annotation: Any) -> bool:
    """Reports whether a record's type grows with each level, as Node[list[T]] does in Node[T]."""
    is_generic_record = _resolution.is_record(typing.get_origin(annotation))
    return is_generic_record and repr(annotation).count("[") > 2 * _MAX_DEPTH


def _identity(annotation: Any) -> str:
    """Identifies an annotation, although each level of a recursive one may be a new object."""
    is_class = isinstance(annotation, type) and typing.get_origin(annotation) is None
    return str(id(annotation)) if is_class else repr(annotation)


def _parts(annotation: Any) -> list[tuple[_Path | None, Any]]:
    """Returns the annotations directly inside another, each with its position in the JSON."""
    origin = typing.get_origin(annotation)
    kind = origin or annotation
    arguments = typing.get_args(annotation)
    if type(annotation) is _resolution.Recursive:
        return [([], _resolution.expanded(annotation))]
    if isinstance(annotation, typing.NewType):
        return [([], annotation.__supertype__)]
    if origin is typing.Annotated:
        return [([], arguments[0])]
    if origin in (typing.Union, types.UnionType):
        return [([], argument) for argument in arguments]
    if not isinstance(kind, type):
        return []
    if isinstance(getattr(kind, "model_fields", None), dict):
        return _model_parts(kind)
    if _resolution.is_record(kind):
        fields = _resolution.fields(annotation)
        by_index = [
            ([str(i)], fields.get(name)) for i, name in enumerate(getattr(kind, "_fields", ()))
        ]
        return [*(([name], hint) for name, hint in fields.items()), *by_index]
    if kind is tuple and ... not in arguments and not any(map(_resolution.unpacked, arguments)):
        return [([str(index)], argument) for index, argument in enumerate(arguments)]
    if issubclass(kind, collections.abc.Mapping) and len(arguments) == 2:
        return [(None, arguments[0]), (["*"], arguments[1])]
    is_collection = issubclass(kind, collections.abc.Iterable)
    return [(["*"] if is_collection else None, argument) for argument in arguments]


def _model_parts(model: Any) -> list[tuple[_Path | None, Any]]:
    parts: list[tuple[_Path | None, Any]] = []
    for name, field in model.model_fields.items():
        hint = _resolution.resolve(field.annotation)
        if getattr(model, "__pydantic_root_model__", False):
            return [([], hint)]
        choices = getattr(field.validation_alias, "choices", [field.validation_alias])
        for key in (name, field.alias, *choices):
            if key is not None:
                parts.append(([key] if isinstance(key, str) else None, hint))
    return parts
