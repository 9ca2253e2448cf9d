"""Converts JSON arguments from the CLI, HTTP and the web UI to their annotated types.

An annotation can name a type only if its module is loaded, so this module imports none of them. The
fork server preloads it, and every library would slow down each fork.
"""

from __future__ import annotations

import collections.abc
import sys
import types
import typing
from collections.abc import Callable, Sequence
from typing import Any

from coflux._base import _wire
from coflux._parameters import DEFAULT, Parameters, unwrapped
from coflux._signatures import _resolution, _revision, _unconverted
from coflux._signatures._annotations import _eval_annotation, _raw_annotations, packed, secret_type

_CONTAINERS: dict[Any, Callable[[Any], Any]] = {
    list: list,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
    collections.abc.Iterable: list,
}
_MAPPINGS: dict[Any, Callable[[Any], Any]] = {dict: dict, collections.abc.Mapping: dict}

# These add the types that the original revision leaves unconverted.
_ALL_CONTAINERS: dict[Any, Callable[[Any], Any]] = {
    **_CONTAINERS,
    collections.deque: collections.deque,
    collections.abc.Collection: list,
    collections.abc.MutableSequence: list,
    collections.abc.Reversible: list,
    collections.abc.Set: set,
    collections.abc.MutableSet: set,
}
_ALL_MAPPINGS: dict[Any, Callable[[Any], Any]] = {
    **_MAPPINGS,
    collections.abc.MutableMapping: dict,
    collections.OrderedDict: collections.OrderedDict,
    collections.Counter: collections.Counter,
    collections.ChainMap: collections.ChainMap,
    collections.defaultdict: dict,  # its factory is unknown
}


def convert(
    function: str,
    fn: Any,
    arguments: Sequence[Any],
    exact: Sequence[bool] = (),
    only_files: bool = False,
    warn: Callable[[str], None] | None = None,
) -> list[Any]:
    """Converts arguments to their annotated types. Lossless Python values are left unchanged.

    With only_files, only file parameters are converted: an asset becomes a File whatever its
    source. warn is called for each parameter in which a string remains unconverted.
    """
    fn = unwrapped(fn)
    annotations = _raw_annotations(fn)
    converted = list(arguments)
    if not annotations and id(DEFAULT) not in map(id, converted):
        return converted
    parameters = Parameters(fn)
    for index, (name, kind) in enumerate([*parameters.kinds.items()][: len(converted)]):
        if converted[index] is DEFAULT:
            if name not in parameters.defaults:
                raise TypeError(f"the argument {name} is missing, and it has no default")
            converted[index] = parameters.defaults[name]
            continue
        if any(exact[index : index + 1]):
            continue
        annotation: Any = _eval_annotation(annotations.get(name), fn)
        if only_files and not _resolution.contains_file(annotation):
            continue
        annotation = packed(annotation, kind)
        try:
            converted[index] = _value(converted[index], annotation)
        except Exception as exc:
            if "coflux._files" in sys.modules and _resolution.contains_file(annotation):
                raise TypeError(f"the file for '{name}' cannot be used: {exc}") from exc
            type_name = annotation.__name__ if isinstance(annotation, type) else annotation
            from coflux._signatures import _secret_types

            if name in _secret_types.paths(fn):  # the value and the message could reveal a secret
                raise TypeError(
                    f"{function}() was given a value for '{name}' that cannot be converted to"
                    f" {type_name}: {_secret_types.describe_error(exc)}"
                ) from None
            raise TypeError(
                f"{function}() was given {arguments[index]!r} for '{name}', which cannot be"
                f" converted to {type_name}: {exc}"
            ) from exc
        if warn is not None and not _revision.is_original():
            unapplied = next(_unconverted.find(converted[index], annotation), None)
            if unapplied is not None:
                warn(_unconverted.warning(function, name, unapplied))
    return converted


def convert_checked(value: Any, annotation: Any) -> Any:
    """Converts a value to a type, and raises if the result clearly has a different type."""
    annotation = _resolution.resolve(annotation)
    result = _value(value, annotation)
    is_union = typing.get_origin(annotation) in (typing.Union, types.UnionType)
    kinds = typing.get_args(annotation) if is_union else (annotation,)
    try:
        matches = isinstance(result, tuple(typing.get_origin(kind) or kind for kind in kinds))
    except TypeError:  # such as Any, Literal and TypedDict
        matches = True
    if not matches and typing.get_origin(annotation) is not typing.Annotated:
        raise TypeError(f"its type is {type(value).__name__}")
    return result


def _value(value: Any, annotation: Any) -> Any:
    """Converts a value to a resolved annotation."""
    annotation = _resolution.expanded(annotation)
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated and "coflux._files" in sys.modules:
        result = _value(value, parts[0])
        _resolution.check_suffix(result, parts[1:])
        return result
    if origin is typing.Annotated or isinstance(annotation, typing.NewType):
        return _value(value, parts[0] if parts else annotation.__supertype__)
    if origin in (typing.Union, types.UnionType):
        return _convert_union(value, parts)
    if "pydantic" in sys.modules and (secret := secret_type(annotation)):
        return _convert_secret(value, annotation, secret)
    if origin is tuple and isinstance(value, (list, tuple)):
        item_types = _resolution.item_types(parts, len(value))
        return (
            tuple(_value(item, kind) for item, kind in zip(value, item_types))
            if len(item_types) == len(value)
            else tuple(value)
        )
    if origin is not None and isinstance(value, list):
        containers = _CONTAINERS if _revision.is_original() else _ALL_CONTAINERS
        if origin in containers:
            return containers[origin](_value(item, parts[0]) for item in value)
    if origin is not None and isinstance(value, dict):
        mappings = _MAPPINGS if _revision.is_original() else _ALL_MAPPINGS
        if origin in mappings:
            items = _convert_items(value, *parts)
            # A Python value may already have the type, with state such as a default factory.
            is_kept = origin not in _MAPPINGS and type(value) is not dict
            return value if is_kept else mappings[origin](items)
    if origin is typing.Literal and not _revision.is_original():
        return _convert_literal(value, parts)
    if isinstance(value, (dict, list)) and _is_plain_record(origin or annotation):
        return _convert_record(value, annotation)
    return (
        _convert_to_class(value, annotation)
        if isinstance(annotation, type) and origin is None
        else value
    )


def _convert_items(value: dict[Any, Any], key_type: Any, item_type: Any = Any) -> dict[Any, Any]:
    if typing.get_origin(key_type) is typing.Annotated and not _revision.is_original():
        key_type = typing.get_args(key_type)[0]
    # JSON keys are strings.
    convert_key: Callable[[str], Any] = (
        key_type if key_type in (int, float) else lambda key: _value(key, key_type)
    )
    converted = {convert_key(key): _value(item, item_type) for key, item in value.items()}
    if len(converted) < len(value):
        raise ValueError("several of its keys are equal after conversion")
    return converted


def _convert_literal(value: Any, options: Sequence[Any]) -> Any:
    """Converts the name or the value of an enum member that is one of the options."""
    if any(type(option) is type(value) and option == value for option in options):
        return value
    for option in options:
        if _is_subclass(type(option), "enum", "Enum") and value in (option.name, option.value):
            return option
    return value


def _is_plain_record(kind: Any) -> bool:
    """Reports whether _convert_record applies to a class."""
    is_model = hasattr(kind, "model_validate")
    return _resolution.is_record(kind) and not is_model and not _revision.is_original()


def _convert_record(value: dict[str, Any] | list[Any], annotation: Any) -> Any:
    kind, hints = typing.get_origin(annotation) or annotation, _resolution.fields(annotation)
    if isinstance(value, dict):
        fields = {name: _value(item, hints.get(name)) for name, item in value.items()}
        return fields if hasattr(kind, "__required_keys__") else kind(**fields)
    if not hasattr(kind, "_fields"):
        return value
    named = [_value(item, hints.get(name)) for name, item in zip(kind._fields, value)]
    return kind(*named, *value[len(named) :])


def _convert_union(value: Any, kinds: Sequence[Any]) -> Any:
    """Keeps a value that already has one of the types, or converts it to the first that fits."""
    if type(value) in kinds:
        return value
    is_original = _revision.is_original()
    if type(value) is str and not is_original and any(_keeps_string(value, k) for k in kinds):
        return value
    partial = []
    last_error: Exception | None = None
    for kind in kinds:
        try:
            result = _value(value, kind)
        except Exception as exc:
            last_error = exc
            continue
        if result is value:
            continue
        if is_original or _fits(result, kind):
            return result
        partial.append(result)
    if partial:
        return partial[0]
    if last_error is not None and value is not None:
        raise last_error
    return value


def _keeps_string(text: str, kind: Any) -> bool:
    """Reports whether a member of a union is str or a Literal with the string."""
    origin, parts = typing.get_origin(kind), typing.get_args(kind)
    if origin is typing.Annotated:
        return _keeps_string(text, parts[0])
    return kind is str or (origin is typing.Literal and text in parts)


def _fits(result: Any, kind: Any) -> bool:
    """Reports whether a conversion to a member of a union has left nothing unconverted."""
    required = getattr(typing.get_origin(kind) or kind, "__required_keys__", ())
    has_keys = all(key in result for key in required)
    return has_keys and next(_unconverted.find(result, kind), None) is None


def _convert_secret(value: Any, annotation: Any, base_name: str) -> Any:
    if value is None or secret_type(type(value)):
        return value
    if base_name == "Secret":
        return sys.modules["pydantic"].TypeAdapter(annotation).validate_python(value)
    if not isinstance(value, (str, bytes)):
        raise ValueError("it is not a string")
    is_encoded = base_name == "SecretBytes" and isinstance(value, str)
    return annotation(str(value).encode() if is_encoded else value)


def _convert_to_class(value: Any, kind: Any) -> Any:
    if type(value) is kind or value is None:
        return value
    if kind in _loaded_types("coflux._files", "File"):
        if _is_subclass(type(value), "coflux._assets", "Asset"):
            return sys.modules["coflux._files"].fetch(value)
        # A string must never select a file on the node.
        raise ValueError(
            "it is not an uploaded file. Pass the file itself, or File(path) in Python"
        )
    if hasattr(kind, "model_validate"):  # pydantic
        return kind.model_validate(value)
    if _is_subclass(kind, "enum", "Enum"):
        return kind[value] if isinstance(value, str) and value in kind.__members__ else kind(value)
    if isinstance(value, dict) and (
        hasattr(kind, "__dataclass_fields__") or hasattr(kind, "_fields")
    ):
        hints = typing.get_type_hints(kind, include_extras=True)
        return kind(**{name: _value(item, hints.get(name)) for name, item in value.items()})
    if "coflux._files" in sys.modules and (files := _resolution.file_fields(kind)):
        # The other fields are left unchanged.
        if isinstance(value, dict):  # a TypedDict
            return {name: _value(item, files.get(name)) for name, item in value.items()}
        if isinstance(value, (list, tuple)) and hasattr(kind, "_fields"):
            return kind(
                *(_value(item, files.get(name)) for name, item in zip(kind._fields, value)),
                *value[len(kind._fields) :],
            )
    if isinstance(value, str):
        if kind in _loaded_types("datetime", "datetime", "date", "time"):
            return _wire.parse_temporal(value, kind)
        if _is_subclass(kind, "pathlib", "PurePath") or kind in (
            *_loaded_types("decimal", "Decimal"),
            *_loaded_types("uuid", "UUID"),
        ):
            return kind(value)
    if type(value) in (int, float):
        if (
            kind is float or kind is int and value == int(value)
        ):  # JSON does not distinguish 4.0 from 4
            return kind(value)
        if kind in _loaded_types("decimal", "Decimal"):
            return kind(str(value))
        if kind in _loaded_types("datetime", "timedelta"):
            return kind(seconds=value)
    if isinstance(value, list) and kind in (set, frozenset, tuple):
        return kind(value)
    return value


def _loaded_types(module: str, *names: str) -> list[Any]:
    """Returns types of a module, or [] if it is not loaded."""
    imported = sys.modules.get(module)
    return [] if imported is None else [getattr(imported, name) for name in names]


def _is_subclass(kind: type[Any], module: str, name: str) -> bool:
    return any(issubclass(kind, base) for base in _loaded_types(module, name))
