"""Derives a JSON Schema that rejects only what a parameter's pydantic models certainly reject.

It is read from pydantic's core schema, which also shows the validators. model_json_schema() would
not do: it ignores those, and a model converts more than it declares, such as "5" for an int.
"""

from __future__ import annotations

import collections.abc
import types
import typing
from typing import Any

_Schema = dict[str, Any]

_NULL = {"type": "null"}
_CONVERTIBLE = ["number", "boolean", "string"]
_NUMBER = {
    "title": "a number",
    "type": _CONVERTIBLE,
    "pattern": "^[^A-Za-z]*([eE][^A-Za-z]*)?$|(?i:inf|nan)",
}
_SCALARS: dict[str, _Schema] = {
    "none": _NULL,
    "int": {
        "title": "a whole number",
        "type": ["integer", "boolean", "string"],
        "pattern": "^[^A-Za-z]+$",
    },
    "float": _NUMBER,
    "decimal": _NUMBER,
    "bool": {
        "title": "true or false",
        "type": _CONVERTIBLE,
        "pattern": "^(?i:[01tfyn]|true|false|yes|no|on|off)$",
    },
    "date": {"title": "a date", "type": _CONVERTIBLE, "pattern": "[0-9]"},
    "datetime": {"title": "a date and time", "type": _CONVERTIBLE, "pattern": "[0-9]"},
    "uuid": {"title": "a UUID", "type": "string", "minLength": 32},
}
_BOUNDS = {"ge": "minimum", "gt": "exclusiveMinimum", "le": "maximum", "lt": "exclusiveMaximum"}


def schema(annotation: Any, depth: int) -> _Schema:
    """Returns the schema for a resolved annotation, with depth levels of models, or {}."""
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        return schema(parts[0], depth)
    if origin in (typing.Union, types.UnionType):
        return _any_of([_NULL if part is type(None) else schema(part, depth) for part in parts])
    if origin in (list, collections.abc.Sequence) and (items := schema(parts[0], depth)):
        return {"type": "array", "items": items}
    if origin in (dict, collections.abc.Mapping) and (values := schema(parts[-1], depth)):
        return {"type": "object", "additionalProperties": values}
    validate = getattr(annotation, "model_validate", None)
    if getattr(validate, "__module__", "") != "pydantic.main":
        return {}  # not a model, or one that overrides the method
    try:
        return _Reader().read(dict(annotation.__pydantic_core_schema__), {}, depth)
    except Exception:
        return {}  # the model is not fully defined, or pydantic's format has changed


def _any_of(options: list[_Schema]) -> _Schema:
    return {"anyOf": options} if all(options) else {}


class _Reader:
    def __init__(self) -> None:
        self._definitions: dict[str, _Schema] = {}

    def read(self, core: _Schema, config: _Schema, depth: int) -> _Schema:
        """Converts a core schema. Anything unknown, such as a "before" validator, yields {}."""

        def inner(part: _Schema | None) -> _Schema:
            return self.read(part, config, depth) if part else {}

        match core["type"]:
            case "definitions":
                self._definitions |= {part["ref"]: part for part in core["definitions"]}
                return inner(core["schema"])
            case "definition-ref" if self._definitions[core["schema_ref"]]["type"] in _FINITE:
                return inner(self._definitions[core["schema_ref"]])
            case "function-after":
                return inner(core["schema"])
            case "default" if core.get("on_error", "raise") == "raise":
                return inner(core["schema"])
            case "nullable":
                return _any_of([inner(core["schema"]), _NULL])
            case "union":
                return _any_of([inner(c[0] if type(c) is tuple else c) for c in core["choices"]])
            case "tagged-union":
                return _any_of([inner(choice) for choice in core["choices"].values()])
            case "model" if depth and not core.get("custom_init"):
                return self.read(core["schema"], core.get("config", {}), depth - 1)
            case "model-fields":
                return self._object(core, config, depth)
            case "list" | "set" | "frozenset":
                items = inner(core.get("items_schema"))
                return {"type": "array", "items": items} if items else {"type": "array"}
            case "dict":
                return {"type": "object", "additionalProperties": inner(core.get("values_schema"))}
        return _scalar(core, config)

    def _object(self, core: _Schema, config: _Schema, depth: int) -> _Schema:
        by_name = config.get("validate_by_name") or config.get("populate_by_name")
        properties, required, alternatives = {}, [], []
        is_closed = core.get("extra_behavior", config.get("extra_fields_behavior")) == "forbid"
        for name, field in core["fields"].items():
            key = field.get("validation_alias", name)
            if not config.get("validate_by_alias", True):
                key = name
            if not isinstance(key, str):  # a path, or several aliases
                is_closed = False
                continue
            properties[key] = self.read(field["schema"], config, depth)
            has_two_keys = by_name and key != name
            is_closed = is_closed and not has_two_keys
            if field["schema"]["type"] == "default":
                continue
            if has_two_keys:
                alternatives.append({"anyOf": [{"required": [key]}, {"required": [name]}]})
            else:
                required.append(key)
        result: _Schema = {"type": "object", "properties": properties}
        result["required"] = [*dict.fromkeys(required)]
        if alternatives:
            result["allOf"] = alternatives
        return {**result, "additionalProperties": False} if is_closed else result


# The definitions that cannot refer to themselves without passing through a model.
_FINITE = ("model", "enum", "function-after")


def _scalar(core: _Schema, config: _Schema) -> _Schema:
    kind = core["type"]
    if kind == "str":
        accepts_numbers = core.get("coerce_numbers_to_str") or config.get("coerce_numbers_to_str")
        lengths = {"minLength": core["min_length"]} if core.get("min_length") else {}
        return {} if accepts_numbers else {"type": "string", **lengths}
    if kind == "literal" or (kind == "enum" and not _has_fallback(core["cls"])):
        values = core["expected"] if kind == "literal" else [m.value for m in core["members"]]
        return {"enum": values} if all(type(value) is str for value in values) else {}
    bounds = {
        keyword: core[name]
        for name, keyword in _BOUNDS.items()
        if kind in ("int", "float") and type(core.get(name)) is int
    }
    return {**_SCALARS.get(kind, {}), **bounds}


def _has_fallback(kind: Any) -> bool:
    """Reports whether an enum may turn other values into members."""
    return bool(kind._missing_.__module__ != "enum" or type(kind).__module__ != "enum")
