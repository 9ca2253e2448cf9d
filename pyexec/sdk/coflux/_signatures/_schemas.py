"""Derives JSON Schemas from parameter annotations, for arguments from the CLI, HTTP and the web UI.

A node rejects invalid arguments before it creates a run, and _conversion converts the valid ones.
Unknown annotations accept everything and are left to the conversion.
"""

from __future__ import annotations

import collections.abc
import enum
import json
import sys
import types
import typing
from typing import Any

from coflux._parameters import _VAR_KEYWORD, _VAR_POSITIONAL, Parameters, is_placeholder, unwrapped
from coflux._signatures import (
    _constraints,
    _model_checks,
    _placeholders,
    _resolution,
    _revision,
)
from coflux._signatures._annotations import _eval_annotation, _raw_annotations, secret_type

_Schema = dict[str, Any]

# Longer schemas are omitted, because they are stored with each version of the workflow.
_MAX_SCHEMA_LENGTH = 4000

_NUMBER = r"^\s*[-+]?((\d[\d_]*\.?[\d_]*|\.\d[\d_]*)([eE][-+]?\d+)?|[iI]nf(inity)?|[nN]a[nN])\s*$"

# Keyed by type name, because these modules are slow to import and often unused.
_TYPE_SCHEMAS: dict[str, _Schema] = {
    "builtins.bool": {"type": "boolean"},
    "builtins.int": {"type": "integer"},
    "builtins.float": {"type": "number"},
    "builtins.str": {"type": "string"},
    "builtins.NoneType": {"type": "null"},
    "builtins.list": {"type": "array"},
    "builtins.set": {"type": "array"},
    "builtins.frozenset": {"type": "array"},
    "builtins.tuple": {"type": "array"},
    "builtins.dict": {"type": "object"},
    "datetime.date": {"type": "string", "format": "date"},
    "datetime.time": {"type": "string", "format": "time"},
    "datetime.datetime": {
        "title": "a date and time like 2026-12-31T10:00",
        "type": "string",
        "anyOf": [
            {"format": "date-time"},
            {"format": "date"},
            {"pattern": r"^\d{4}-\d\d-\d\d \d\d(:\d\d){0,2}(\.\d+)?([-+]\d\d:?\d\d|Z)?$"},
        ],
    },
    "datetime.timedelta": {"title": "a number of seconds", "type": "number"},
    "decimal.Decimal": {
        "title": "a decimal number",
        "type": ["number", "string"],
        "pattern": _NUMBER,
    },
    "uuid.UUID": {
        "title": "a UUID",
        "type": "string",
        "pattern": r"^(urn:)?(uuid:)?\{?(-*[0-9a-fA-F]){32}-*\}?$",
    },
    "coflux._files.File": {
        "title": "a file",
        "type": "object",
        "properties": {"asset": {"type": "string"}},
        "required": ["asset"],
        "additionalProperties": False,
    },
}

# JSON object keys are strings.
_KEYS: dict[Any, _Schema] = {
    int: {"title": "a whole number", "pattern": r"^\s*[-+]?\d[\d_]*\s*$"},
    float: {"title": "a number", "pattern": _NUMBER},
}

_LISTS = (list, set, frozenset, collections.abc.Sequence, collections.abc.Iterable)


def schemas(fn: Any) -> dict[str, _Schema]:
    """Returns the non-empty schemas of the parameters, by name."""
    fn = unwrapped(fn)
    annotations, parameters = _raw_annotations(fn), Parameters(fn)
    found = {}
    for name, kind in parameters.kinds.items():
        if name not in annotations:
            continue
        annotation = _eval_annotation(annotations[name], fn)
        schema = _schema(annotation)
        is_nullable = _defaults_to_none(parameters.defaults.get(name, ...))
        if (whole := _resolution.unpacked(annotation)) and not _revision.is_original():
            schema = _schema(whole)
        elif kind == _VAR_POSITIONAL:
            schema = {"type": "array", "items": schema}
        elif kind == _VAR_KEYWORD:
            schema = {"type": "object", "additionalProperties": schema}
        elif schema and is_nullable:
            schema = _any_of([schema, {"type": "null"}])  # `day: date = None` is common
        if not _in_progress and kind not in (_VAR_POSITIONAL, _VAR_KEYWORD):
            described = _with_form_fields(schema, annotation)
            if len(json.dumps(described)) <= _MAX_SCHEMA_LENGTH:
                schema = described
            schema = _with_model_checks(schema, annotation, is_nullable)
        if schema and len(json.dumps(schema)) <= _MAX_SCHEMA_LENGTH:
            found[name] = schema
    return found


def _with_model_checks(schema: _Schema, annotation: Any, is_nullable: bool) -> _Schema:
    """Adds what pydantic would certainly reject as a limit, with as many levels as fit."""
    if "pydantic" not in sys.modules or _revision.is_original():
        return schema
    if is_nullable:
        annotation = _resolution.union(annotation, None)
    for depth in (4, 3, 2, 1):
        checks = _model_checks.schema(annotation, depth)
        checked = {**schema, "limits": {**schema.get("limits", {}), "model": checks}}
        if checks and len(json.dumps(checked)) <= _MAX_SCHEMA_LENGTH:
            return checked
    return schema


def _defaults_to_none(default: object) -> bool:
    return (_placeholders.declared(default) if is_placeholder(default) else default) is None


def _schema(annotation: Any) -> _Schema:
    """Returns the schema of an annotation. An empty schema accepts everything."""
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        return _annotated(_schema(parts[0]), parts[1:])
    if isinstance(annotation, typing.NewType):
        return _schema(annotation.__supertype__)
    if origin in (typing.Union, types.UnionType):
        return _any_of([_schema(part) for part in parts])
    if origin is typing.Literal:
        plain = all(part is None or type(part) in (bool, int, str) for part in parts)
        return {"enum": list(parts)} if plain else {}
    if origin in _LISTS:
        items = _schema(parts[0])
        return {"type": "array", "items": items} if items else {"type": "array"}
    if origin is tuple:
        return _tuple(parts)
    if origin in (dict, collections.abc.Mapping):
        values, names = _schema(parts[1]), _KEYS.get(parts[0]) or _schema(parts[0])
        schema: _Schema = {"type": "object"}
        if values:
            schema["additionalProperties"] = values
        if parts[0] in _KEYS or names.get("type") == "string" and len(names) > 1:
            schema["propertyNames"] = names
        return schema
    if origin is None and isinstance(annotation, type):
        return _class_schema(annotation)
    return {} if _revision.is_original() else _other_decimals(annotation)


def _other_decimals(annotation: Any) -> _Schema:
    """Marks the Decimals in a container or record that has no schema of its own."""
    kind, parts = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if _resolution.is_record(kind):
        schema = _decimal_fields(kind, _resolution.fields(annotation))
        if schema and hasattr(kind, "_fields"):  # a NamedTuple may also be a list
            schema["prefixItems"] = [schema["properties"].get(name, {}) for name in kind._fields]
        return schema
    if not isinstance(kind, type):
        return {}
    if issubclass(kind, collections.abc.Mapping) and len(parts) == 2:
        return _decimal_marks({"additionalProperties": _schema(parts[1])})
    if issubclass(kind, collections.abc.Collection) and len(parts) == 1:
        return _decimal_marks({"items": _schema(parts[0])})
    return {}


def _decimal_marks(schema: _Schema) -> _Schema:
    """Returns the part of a schema that marks Decimals, which rejects nothing."""
    if schema.get("title") == _TYPE_SCHEMAS["decimal.Decimal"]["title"]:
        return {"title": schema["title"]}
    options = [option for option in schema.get("anyOf", ()) if option.get("type") != "null"]
    if len(options) == 1:
        return _decimal_marks(options[0])
    fields = {name: _decimal_marks(part) for name, part in schema.get("properties", {}).items()}
    positions = [_decimal_marks(part) for part in schema.get("prefixItems", ())]
    marks: _Schema = {
        "properties": {name: mark for name, mark in fields.items() if mark},
        "prefixItems": positions if any(positions) else None,
    }
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            marks[key] = _decimal_marks(schema[key])
    return {key: mark for key, mark in marks.items() if mark}


def _annotated(schema: _Schema, metadata: tuple[Any, ...]) -> _Schema:
    """Applies Annotated metadata of a parameter.

    Models and dataclasses validate their own fields.
    """
    if _in_progress or not schema or [*schema] == ["properties"]:
        return schema
    if "coflux._files" in sys.modules and (suffixes := _resolution.suffixes(metadata)):
        schema = _with_suffixes(schema, suffixes)
    return {**schema, **_constraints.keywords(schema, metadata)}


def _with_suffixes(schema: _Schema, suffixes: list[str]) -> _Schema:
    """Applies the suffixes to each file in a union, list, tuple or dict."""
    if schema.get("title") == "a file":
        return {**schema, "endings": suffixes}
    single_schemas: _Schema = {
        key: _with_suffixes(schema[key], suffixes)
        for key in ("items", "additionalProperties")
        if schema.get(key)
    }
    schema_lists: _Schema = {
        key: [_with_suffixes(subschema, suffixes) for subschema in schema[key]]
        for key in ("anyOf", "prefixItems")
        if key in schema
    }
    return {**schema, **single_schemas, **schema_lists}


def _any_of(schemas: list[_Schema]) -> _Schema:
    if not all(schemas):
        return {}
    flat: list[_Schema] = []
    for schema in schemas:
        flat += [
            option
            for option in (schema["anyOf"] if [*schema] == ["anyOf"] else [schema])
            if option not in flat
        ]
    return {"anyOf": flat}


def _tuple(parts: tuple[Any, ...]) -> _Schema:
    if parts[1:] == (...,):
        return {"type": "array", "items": _schema(parts[0])}
    if not parts or not all(isinstance(part, type) or typing.get_origin(part) for part in parts):
        return {"type": "array"}  # tuple[()], or type variables
    if any(map(_resolution.unpacked, parts)) and not _revision.is_original():
        return {"type": "array"}
    return {
        "type": "array",
        "prefixItems": [_schema(part) for part in parts],
        "minItems": len(parts),
        "maxItems": len(parts),
    }


def _class_schema(kind: type[Any]) -> _Schema:
    known = _TYPE_SCHEMAS.get(f"{kind.__module__}.{kind.__qualname__}")
    if known is not None:
        return known
    if secret_type(kind) in ("SecretStr", "SecretBytes"):
        return {"type": "string"}
    if issubclass(kind, enum.Enum):
        return _enum(kind)
    pathlib = sys.modules.get("pathlib")
    if pathlib is not None and issubclass(kind, pathlib.PurePath):
        return {"title": "a path", "type": "string"}
    if _is_model(kind):
        return _model(kind)
    if hasattr(kind, "__dataclass_fields__") and not hasattr(kind, "model_validate"):
        return _dataclass(kind)
    if "coflux._files" in sys.modules and (schema := _record_schema(kind)):
        return schema
    return {} if _revision.is_original() else _other_decimals(kind)


def _record_schema(kind: type) -> _Schema:
    """Describes only the file fields of a TypedDict or NamedTuple."""
    fields = _resolution.file_fields(kind)
    if not fields or kind in _in_progress:
        return {}
    _in_progress.append(kind)
    try:
        found = {name: _schema(hint) for name, hint in fields.items()}
    finally:
        _in_progress.pop()
    named = {"type": "object", "properties": found}
    names = getattr(kind, "_fields", None)
    return (
        named
        if names is None
        else {
            "anyOf": [
                named,
                {"type": "array", "prefixItems": [found.get(name, {}) for name in names]},
            ]
        }
    )


def _is_model(kind: Any) -> bool:
    return hasattr(kind, "model_validate") and isinstance(getattr(kind, "model_fields", None), dict)


def _model(kind: Any) -> _Schema:
    """Marks a model's Decimal fields, so that a node keeps their digits.

    Pydantic validates the rest.
    """
    hints = {
        key: _resolution.resolve(field.annotation)
        for name, field in kind.model_fields.items()
        for key in (name, field.alias, field.validation_alias)
        if isinstance(key, str)
    }
    return _decimal_fields(kind, hints)


def _decimal_fields(kind: Any, hints: dict[str, Any]) -> _Schema:
    """Returns a schema that marks the Decimal fields of a class, and rejects nothing."""
    if kind in _in_progress:
        return {}
    _in_progress.append(kind)
    found: dict[str, _Schema] = {}
    try:
        for key, hint in hints.items():
            schema = _schema(hint)
            for option in schema.get("anyOf", [schema]):
                if option == _TYPE_SCHEMAS["decimal.Decimal"]:
                    option = {"title": option["title"]}
                if [*option] in (["title"], ["properties"]):
                    found[key] = option
            if (
                key not in found
                and not _revision.is_original()
                and (marks := _decimal_marks(schema))
            ):
                found[key] = marks
    finally:
        _in_progress.pop()
    return {"properties": found} if found else {}


def _with_form_fields(schema: _Schema, annotation: Any) -> _Schema:
    """Describes the fields of a model, or of an optional model, for forms.

    A model may accept more than its annotations say, so each description is under the keyword
    "field", which validation ignores.
    """
    kind = _without_none(annotation)
    is_root_model = getattr(kind, "__pydantic_root_model__", False)
    if not _is_model(kind) or is_root_model or kind in _in_progress:
        return schema
    if "anyOf" in schema:
        options = [o if "type" in o else _with_form_fields(o, kind) for o in schema["anyOf"]]
        return {**schema, "anyOf": options}
    known, found = schema.get("properties", {}), {}
    by_alias = getattr(kind, "model_config", {}).get("validate_by_alias", True)
    _in_progress.append(kind)
    try:
        for name, field in kind.model_fields.items():
            key = (by_alias and field.validation_alias) or name
            description = _form_field(field)
            if not isinstance(key, str) or '"a file"' in json.dumps(description):
                return schema  # an alias path, or a file: neither has a form field
            found[key] = {**known.get(key, {}), "field": description}
    finally:
        _in_progress.pop()
    others = {key: value for key, value in known.items() if key not in found}
    return {**schema, "properties": found | others} if found else schema


def _form_field(field: Any) -> _Schema:
    annotation = _resolution.resolve(field.annotation)
    kind = _without_none(annotation)
    schema = _with_form_fields({}, kind) or _schema(kind)
    if "choices" in schema:  # pydantic accepts only the values of an enum
        values = [m.value for m in kind if type(m.value) in (bool, int, float, str)]
        schema = {"enum": values, **_enum_labels(kind)}
    if type(None) in typing.get_args(annotation) and kind is not annotation:
        schema = {"anyOf": [schema, {"type": "null"}]}
    if field.description:
        schema = {**schema, "description": str(field.description)}
    return schema if field.is_required() else {**schema, "optional": True}


def _without_none(annotation: Any) -> Any:
    """Returns T for `T | None` and for `Annotated[T, ...]`."""
    origin = typing.get_origin(annotation)
    parts = [part for part in typing.get_args(annotation) if part is not type(None)]
    is_optional = origin in (typing.Union, types.UnionType) and len(parts) == 1
    if is_optional or (origin is typing.Annotated and parts):
        return _without_none(parts[0])
    return annotation


# The classes being described, to stop recursion.
_in_progress: list[type[Any]] = []


def _dataclass(kind: type[Any]) -> _Schema:
    """Returns an object schema with the parameters of the constructor."""
    init: Any = kind.__init__
    if kind in _in_progress or type(init) is not types.FunctionType:
        return {"type": "object"}
    _in_progress.append(kind)
    try:
        parameters, found = Parameters(init), schemas(init)
    finally:
        _in_progress.pop()
    names = [*parameters.kinds][1:]  # without self
    if _VAR_POSITIONAL in parameters.kinds.values() or _VAR_KEYWORD in parameters.kinds.values():
        return {"type": "object"}  # a pydantic dataclass, or a custom constructor
    return {
        "type": "object",
        "properties": {name: found.get(name, {}) for name in names},
        "required": [name for name in names if name not in parameters.defaults],
        "additionalProperties": False,
    }


def _enum(kind: type[enum.Enum]) -> _Schema:
    """Accepts members by name or by value."""
    if issubclass(kind, enum.Flag) or kind._missing_.__func__ is not enum.Enum._missing_.__func__:  # type: ignore[attr-defined]
        return {}  # other values may become members too
    accepted: list[Any] = [
        member.value for member in kind if type(member.value) in (bool, int, float, str)
    ]
    # For display, list each member only once.
    return {
        "enum": accepted + [name for name in kind.__members__ if name not in accepted],
        "choices": [enum_choice(member) for member in kind],
        **_enum_labels(kind),
    }


def enum_choice(member: enum.Enum) -> str | None:
    """Returns the string that a form sends for a member."""
    return member.value if type(member.value) is str else member.name


def _enum_labels(kind: type[enum.Enum]) -> _Schema:
    """Maps string values to the names that a form shows, unless that makes the schema long."""
    labels = {m.value: m.name for m in kind if type(m.value) is str and m.value != m.name}
    fits = len(json.dumps(labels)) <= _MAX_SCHEMA_LENGTH // 8
    return {"labels": labels} if labels and fits else {}
