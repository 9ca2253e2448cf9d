"""Reads the parameter annotations of a function."""

from __future__ import annotations

import collections
import sys
import typing

from coflux._parameters import _VAR_KEYWORD, _VAR_POSITIONAL, Parameters, unwrapped
from coflux._signatures import _resolution, _revision


def generic_aliases(fn: typing.Any, generic: type) -> dict[int, typing.Any]:
    """Returns the annotations of the form generic[Model], including in unions, by position."""
    fn = unwrapped(fn)
    annotations = _raw_annotations(fn)
    found = {}
    for index, name in enumerate(Parameters(fn).kinds):
        alias = _alias(_eval_annotation(annotations.get(name), fn), generic)
        if alias is not None:
            found[index] = alias
    return found


def packed(annotation: typing.Any, kind: int) -> typing.Any:
    """Returns the annotation of the one value in which *args or **kwargs are stored."""
    if kind not in (_VAR_POSITIONAL, _VAR_KEYWORD):
        return annotation
    whole = None if _revision.is_original() else _resolution.unpacked(annotation)
    if whole is not None:
        return whole
    return list[annotation] if kind == _VAR_POSITIONAL else dict[str, annotation]


def secret_type(annotation: object) -> str:
    """Returns SecretStr, SecretBytes or Secret for pydantic's types and their subclasses, or ""."""
    kind = typing.get_origin(annotation) or annotation
    for base in kind.__mro__ if isinstance(kind, type) else ():
        is_secret = base.__name__ in ("SecretStr", "SecretBytes", "Secret")
        if is_secret and base.__module__.startswith("pydantic."):
            return base.__name__
    return ""


def _raw_annotations(fn: typing.Any) -> dict[str, typing.Any]:
    if sys.version_info >= (3, 14):
        import annotationlib

        # Undefined names must not raise: they may belong to other parameters.
        return annotationlib.get_annotations(fn, format=annotationlib.Format.FORWARDREF)
    return dict(getattr(fn, "__annotations__", {}))


def _eval_annotation(annotation: object, fn: typing.Any) -> object:
    """Returns the resolved form of one of a function's annotations."""
    if not _revision.is_original():
        names = collections.ChainMap(
            _resolution.type_parameters(fn), getattr(fn, "__globals__", {})
        )
        return _resolution.resolve(annotation, names)
    if not isinstance(annotation, str):
        return annotation
    try:
        # This evaluates the user's own source text, as typing.get_type_hints does.
        return eval(annotation, fn.__globals__)
    except Exception:
        return None  # it uses a name that only type checkers see


def _alias(annotation: typing.Any, generic: type) -> typing.Any:
    """Returns the first alias of generic in an annotation, or None."""
    if typing.get_origin(annotation) is generic:
        return generic[typing.get_args(annotation)]
    for part in typing.get_args(annotation):
        found = _alias(part, generic)
        if found is not None:
            return found
    return None
