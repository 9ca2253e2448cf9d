"""Warns about pydantic's secret types, which hide a value only from repr() and str()."""

from __future__ import annotations

import typing
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from coflux._parameters import unwrapped
from coflux._signatures import _resolution
from coflux._signatures._annotations import _eval_annotation, _raw_annotations, secret_type

if TYPE_CHECKING:
    from coflux._target import Target


def warnings(targets: Iterable[Target[..., Any]]) -> list[str]:
    """Returns one warning that names all parameters with a secret type, if there are any."""
    found = []
    for target in targets:
        fn = unwrapped(target.fn)
        for name, annotation in _raw_annotations(fn).items():
            if name != "return" and _has_secret(_eval_annotation(annotation, fn), set()):
                found.append(f"{target.name}({name})")
    if not found:
        return []
    return [
        f"SecretStr and similar types are not masked in the arguments of {', '.join(found)}:"
        " everyone who can read the workspace can read them. Store each value with 'coflux secrets"
        " set', declare it with secrets=, and read it inside the function"
    ]


def _has_secret(annotation: object, seen: set[int]) -> bool:
    """Searches an annotation, and the fields of the classes in it."""
    if secret_type(annotation):
        return True
    parts = list(typing.get_args(annotation))
    if isinstance(annotation, typing.NewType):
        parts.append(annotation.__supertype__)
    elif isinstance(annotation, type) and id(annotation) not in seen:
        seen.add(id(annotation))
        parts += map(_resolution.resolve, _field_types(annotation))
    return any(_has_secret(part, seen) for part in parts)


def _field_types(kind: type[Any]) -> list[object]:
    try:
        if hasattr(kind, "model_fields"):
            return [field.annotation for field in kind.model_fields.values()]
        return list(typing.get_type_hints(kind).values())
    except Exception:
        return []  # an annotation uses a name that only type checkers see
