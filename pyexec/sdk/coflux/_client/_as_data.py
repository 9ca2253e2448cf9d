"""Turns models and dataclasses into plain data, for a token that may not send pickles.

The workflow's process converts the data to the annotated class. An argument is replaced only if
that conversion, tried here first, restores it.
"""

from __future__ import annotations

import collections
import dataclasses
import datetime
import decimal
import enum
import pathlib
import re
import sys
import uuid
from collections.abc import Iterator
from typing import Any

from coflux._parameters import _VAR_POSITIONAL, unwrapped
from coflux._serialization import _foreign_paths
from coflux._signatures import _annotations, _conversion, _resolution
from coflux._target import Target

_SCALARS = (str, int, float, bool, type(None))
_SEQUENCES = (list, tuple, set, frozenset)


def record_class(value: Any, depth: int = 3) -> Any:
    """Returns the class of a model or dataclass, or of the first one in a collection, or None."""
    if _is_model(value) or hasattr(type(value), "__dataclass_fields__"):
        return type(value)
    if not depth or type(value) not in (dict, *_SEQUENCES):
        return None
    items = value.values() if type(value) is dict else value
    return next(filter(None, (record_class(item, depth - 1) for item in items)), None)


def local_annotation(workflow: Target[..., Any], name: str) -> Any:
    """Returns the type to which a parameter's packed argument is converted."""
    fn, kind = unwrapped(workflow.fn), workflow.parameters.kinds[name]
    hint: Any = _annotations._eval_annotation(_annotations._raw_annotations(fn).get(name), fn)
    if kind == _VAR_POSITIONAL and _resolution.unpacked(hint) is None:
        return tuple[hint, ...]
    return _annotations.packed(hint, kind)


def registered_annotation(parameter: dict[str, Any], kind: Any) -> Any:
    """Returns the annotation of a registered parameter if it names a class, or else None."""
    text = re.sub(r"\w+\.|\s", "", parameter.get("annotation") or "")
    text = re.sub(r"^Optional\[(.*)\]$", r"\1", text).removesuffix("|None")
    if not parameter.get("schema"):  # the node may be unable to evaluate the annotation
        return None
    name = kind.__name__
    return {name: kind, f"list[{name}]": list[kind], f"dict[str,{name}]": dict[str, kind]}.get(text)


def convert(value: Any, annotation: Any) -> Any:
    """Returns the data from which the annotation restores a value, or raises ValueError."""
    reasons = []
    paths = posix_paths(value) if sys.platform == "win32" else {}
    for uses_serializers in (False, True):
        try:
            # A validator may change its input, so the trial gets its own data.
            restored = _conversion._value(_encode(value, uses_serializers, paths), annotation)
            if record_class(restored) is not record_class(value):
                reasons.append(f"it is not annotated with {record_class(value).__name__}")
            elif (path := next(_differences(value, restored, ""), None)) is not None:
                reasons.append(f"{path.lstrip('.') or 'it'} would change")
            else:
                return _encode(value, uses_serializers, paths)
        except Exception as exc:  # its message may quote a secret
            reasons.append(f"converting it to JSON and back raises {type(exc).__name__}")
    raise ValueError(reasons[0])


def _is_model(value: object) -> bool:
    return hasattr(type(value), "model_dump") and hasattr(value, "model_fields_set")


def posix_paths(value: Any) -> dict[str, str]:
    """Maps the text of each Windows path in a value to a node's. Raises ValueError for a drive."""
    found: dict[str, str] = {}
    pending = [value]
    seen: dict[int, object] = {}
    while pending:
        item = pending.pop()
        if type(item) in _SCALARS or id(item) in seen:
            continue
        seen[id(item)] = item
        if type(item) is pathlib.WindowsPath:
            found[str(item)] = str(_foreign_paths.convert(item, pathlib.PurePosixPath))
        elif record_class(item, 0):
            pending += _attributes(item).values()
        elif isinstance(item, dict):
            pending += [*item, *item.values()]
        elif isinstance(item, (*_SEQUENCES, collections.deque)):
            pending += item
    return found


def _replace_strings(data: Any, replacements: dict[str, str]) -> Any:
    if isinstance(data, dict):
        return dict(_replace_strings([*pair], replacements) for pair in data.items())
    if isinstance(data, list):
        return [_replace_strings(item, replacements) for item in data]
    return replacements.get(data, data) if isinstance(data, str) else data


def _encode(value: Any, uses_serializers: bool, paths: dict[str, str]) -> Any:
    """Returns a value as JSON data. It drops what JSON cannot express.

    paths: the result of posix_paths.
    """

    def encode(value: Any) -> Any:
        if type(value) in _SCALARS:
            return value
        if isinstance(value, enum.Enum):
            return encode(value.value)
        if _is_model(value):
            if uses_serializers:
                data = value.model_dump(mode="json", by_alias=True, round_trip=True, warnings=False)
                return _replace_strings(data, paths)
            return encode(value.root if value.__pydantic_root_model__ else _model_fields(value))
        if hasattr(type(value), "__dataclass_fields__"):
            fields = dataclasses.fields(value)
            return {f.name: encode(getattr(value, f.name)) for f in fields if f.init}
        if isinstance(value, dict):
            return {str(encode(key)): encode(item) for key, item in value.items()}
        if isinstance(value, (set, frozenset)):
            return sorted(map(encode, value), key=repr)  # for a stable cache key
        if isinstance(value, (list, tuple)):
            return [*map(encode, value)]
        if isinstance(value, (datetime.date, datetime.time)):
            return value.isoformat()
        if isinstance(value, datetime.timedelta):
            return value.total_seconds()
        if type(value) is pathlib.WindowsPath:
            return value.as_posix()
        if isinstance(value, (decimal.Decimal, uuid.UUID, pathlib.PurePath)):
            return str(value)
        core = sys.modules.get("pydantic_core")
        if core is None or isinstance(value, Iterator):
            return None
        if type(value).__module__ == "pydantic.networks":
            return str(value)
        return _replace_strings(core.to_jsonable_python(value, fallback=lambda unknown: ""), paths)

    return encode(value)


def _model_fields(model: Any) -> dict[str, Any]:
    """Returns the input for a model. An unset field stays unset, unless a factory has filled it."""
    by_alias = model.model_config.get("validate_by_alias", True)
    found = dict(model.model_extra or {})
    for name, field in type(model).model_fields.items():
        value = getattr(model, name)
        factory = field.default_factory
        default = factory() if factory in (list, dict, set) else field.default
        if name in model.model_fields_set or value != default:
            alias = getattr(field.validation_alias, "choices", [field.validation_alias])[0]
            found[alias if by_alias and isinstance(alias, str) else name] = value
    return found


def _differences(a: Any, b: Any, path: str) -> Iterator[str]:
    """Yields where two values differ. Unlike ==, it compares types and all attributes."""
    if type(a) is not type(b):
        if (type(a), type(b)) != (int, float) or a != b:  # an int is a valid float
            yield path
    elif record_class(a, 0):
        yield from _differences(_attributes(a), _attributes(b), path)
    elif isinstance(a, dict):
        for key in {**a, **b}:
            yield from _differences(a.get(key, ...), b.get(key, ...), f"{path}.{key}")
    elif isinstance(a, (list, tuple)) and len(a) == len(b):
        for index, pair in enumerate(zip(a, b)):
            yield from _differences(*pair, f"{path}[{index}]")
    elif a is not b and a != b:
        yield path
    elif isinstance(a, (datetime.datetime, datetime.time)) and a.tzinfo is not None:
        if a.tzinfo.utcoffset(None) != b.tzinfo.utcoffset(None):  # JSON has no named time zones
            yield path


def _attributes(record: Any) -> dict[str, Any]:
    found = {
        name: value
        for name, value in getattr(record, "__dict__", {}).items()
        if type(getattr(type(record), name, None)).__name__ != "cached_property"
    }
    if _is_model(record):
        return found | (record.model_extra or {}) | (record.__pydantic_private__ or {})
    return found | {f.name: getattr(record, f.name, ...) for f in dataclasses.fields(record)}
