"""Describes a target for the manifest that discovery sends to the node."""

from __future__ import annotations

import inspect
import json
import re
from typing import TYPE_CHECKING, Any

from coflux._definitions import _limits
from coflux._definitions._table import MANIFEST_FIELDS
from coflux._signatures import (
    _binding,
    _form_defaults,
    _placeholders,
    _results,
    _schemas,
    _secret_types,
)

if TYPE_CHECKING:
    from coflux._target import Target


def describe_target(target: Target[..., Any]) -> dict[str, Any]:
    description: dict[str, Any] = {
        "module": target.module,
        "name": target.name,
        "type": target.kind,
        "parameters": _parameters(target),
        "signature": _binding.declared_signature(target),
    }
    options = target.wire()
    if options.get("memo") is False:  # only meaningful in calls
        del options["memo"]
    description.update(options)
    description.update(declaration(target))
    description.update(_fields(target, is_declared=False))
    if result_schema := _results.schema(target.fn):
        description["result_schema"] = result_schema
    if target.wrapped_task:
        description["task_signature"] = _task_signature(*target.wrapped_task)
    description.update(target._manifest_fields or {})
    text = inspect.getdoc(target.fn)
    if text:
        description["instruction"] = text[:5000]
    return description


def declaration(target: Target[..., Any]) -> dict[str, Any]:
    """Returns the options that a node needs before it can start a call of the target."""
    return _fields(target, is_declared=True)


def _fields(target: Target[..., Any], is_declared: bool) -> dict[str, Any]:
    fields = {
        field.key: value
        for field in MANIFEST_FIELDS
        if field.is_declared == is_declared and (value := getattr(target, field.attribute, None))
    }
    if "concurrency" in fields:
        parameters = _parameters(target)
        fields["concurrency"] = [
            _shared_limit(name, bound, parameters) for name, bound in target.shared
        ]
    if "trigger" in fields:
        fields["trigger"] = fields["trigger"].wire(target)
    return fields


def _shared_limit(
    name: str, bound: dict[str, object], parameters: list[dict[str, Any]]
) -> dict[str, Any]:
    indexes = {parameter["name"]: index for index, parameter in enumerate(parameters)}
    used = [indexes[parameter] for parameter in _limits.placeholders("", name)]
    return {
        "name": name,
        **bound,
        "params": [
            {"index": index, "default": parameters[index]["default"] or ""} for index in used
        ],
    }


def _task_signature(layout: str, fn: Any, skipped: int) -> dict[str, Any]:
    """Describes which calls a function accepts, for scheduler/backlog/move_arguments.go."""
    try:  # a decorator may supply or remove arguments, so only its own signature counts
        found = [*_binding.inspect_signature(fn, follow_wrapped=False).parameters.values()]
    except (TypeError, ValueError):
        return {"format": layout, "varArgs": True, "varKeywords": True}
    supplied = [p.name for p in found if p.kind < p.VAR_POSITIONAL][:skipped]
    named = [
        p
        for p in found
        if p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD) and p.name not in supplied
    ]
    return {
        "format": layout,
        "positional": [p.name for p in named if p.kind != p.KEYWORD_ONLY],
        "keywords": [p.name for p in named if p.kind != p.POSITIONAL_ONLY],
        "required": [p.name for p in named if p.default is p.empty],
        "varArgs": any(p.kind == p.VAR_POSITIONAL for p in found),
        "varKeywords": any(p.kind == p.VAR_KEYWORD for p in found),
    }


def _parameters(target: Target[..., Any]) -> list[dict[str, Any]]:
    placeholders = _placeholders.find(target.fn, target.parameters)
    description = [
        _placeholder(target, parameter) if name in placeholders else _parameter(parameter)
        for name, parameter in _binding.inspect_signature(target.fn).parameters.items()
    ]
    for entry in description[:1]:  # a decorator may supply it, as @hydra.main does
        if entry["default"] is None and target.parameters.defaults.get(entry["name"], ...) is None:
            entry["optional"] = True
    secret_paths = _secret_types.paths(target.fn) if target.kind == "workflow" else {}
    for entry in description:
        if entry["name"] in secret_paths:
            entry["secretPaths"] = secret_paths[entry["name"]]
            entry.pop("formDefault", None)
    schemas = _schemas.schemas(target.fn)
    return [
        {**entry, "schema": schemas[entry["name"]]} if entry["name"] in schemas else entry
        for entry in description
    ]


def _placeholder(target: Target[..., Any], parameter: inspect.Parameter) -> dict[str, Any]:
    default = _placeholders.declared(parameter.default)
    # A node would refuse the whole module for a scheduled workflow with a required parameter.
    if default is _placeholders.REQUIRED and not (target.schedule or target.schedules or target.on):
        return _parameter(parameter.replace(default=parameter.empty))
    return {**_parameter(parameter.replace(default=default)), "optional": True}


def _parameter(parameter: inspect.Parameter) -> dict[str, Any]:
    default = annotation = None
    optional = False
    if parameter.default is not parameter.empty:
        try:
            default = json.dumps(parameter.default, allow_nan=False, separators=(",", ":"))
            optional = repr(json.loads(default)) != repr(parameter.default)  # as for {1: (2, 3)}
        except (TypeError, ValueError):
            optional = True  # not JSON, but Python still applies it
    if parameter.annotation is not parameter.empty:
        annotation = (
            parameter.annotation
            if isinstance(parameter.annotation, str)
            else _annotation(parameter.annotation)
        )
    if parameter.kind is parameter.VAR_POSITIONAL:
        default, annotation = "[]", f"list[{annotation}]" if annotation else "list"
    elif parameter.kind is parameter.VAR_KEYWORD:
        default, annotation = "{}", f"dict[str, {annotation}]" if annotation else "dict"
    description = {"name": parameter.name, "annotation": annotation, "default": default}
    if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
        description["variadic"] = "*" if parameter.kind is parameter.VAR_POSITIONAL else "**"
    if optional and default is None and (shown := _form_defaults.to_json(parameter.default)):
        description["formDefault"] = shown
    return {**description, "optional": True} if optional else description


# Matches module prefixes, and string literals so that they are skipped.
_QUALIFIED = re.compile(r"""('[^']*'|"[^"]*")|\b(?:[A-Za-z_]\w*\.)+(?=[A-Za-z_])""")


def _annotation(value: object) -> str:
    """Formats an annotation without module prefixes: Path, list[Path]."""
    if isinstance(value, type) and not hasattr(value, "__origin__"):
        return value.__qualname__
    return _QUALIFIED.sub(lambda match: match[1] or "", str(value))
