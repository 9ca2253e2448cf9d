"""Prompts: human-in-the-loop questions."""

from __future__ import annotations

import datetime
import hashlib
import json
import os
import sys
from collections.abc import Mapping
from typing import Any, Generic, TypeVar

from coflux._base import _json, _package
from coflux._execution import _context
from coflux._handles import Input
from coflux._options import tags

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._base._messages import Value
    from coflux._options import Tags

T = TypeVar("T")

_PRIMITIVES: dict[Any, dict[str, str]] = {
    str: {"type": "string"},
    int: {"type": "integer"},
    float: {"type": "number"},
    bool: {"type": "boolean"},
    datetime.datetime: {"type": "string", "format": "date-time"},
    datetime.date: {"type": "string", "format": "date"},
    datetime.time: {"type": "string", "format": "time"},
}


class Prompt(Generic[T]):
    """A question for a user.

    Call it to ask and wait for the answer: `Prompt("Ship {order}?", bool)(order=7)`.

    template: the question as Markdown. `{name}` is a placeholder for an inline value, `{{name}}`
        for a value in its own block, and `{{{name}}}` for Markdown.
    model: the type of the answer: a pydantic model or another ModelSchema, str, int, float, bool,
        date, time or datetime.
    title: a short name for lists.
    actions: the labels of the answer and decline buttons.
    schema: a JSON Schema instead of a model, as a dict or a string. With neither, every answer is
        accepted.
    requires: tags that are shown with the question. They are not enforced.
    reuse_answer: whether equal questions in a run share one answer. By default, each call asks a
        new question, and only a restarted step reuses the answers that it already received.
    """

    _reuse_answer = True  # for stored pickles that lack the attribute

    def __init__(
        self,
        template: str,
        model: type[T] | None = None,
        *,
        title: str | None = None,
        actions: tuple[str, str] | None = None,
        schema: Mapping[str, Any] | str | None = None,
        requires: Tags | None = None,
        reuse_answer: bool | None = None,
    ) -> None:
        if reuse_answer is None:
            reuse_answer = _shared_answers_are_default()
        if not isinstance(reuse_answer, bool):
            raise TypeError(f"reuse_answer must be True or False, not {reuse_answer!r}")
        if not reuse_answer:
            self._reuse_answer = False
        self._template = template
        self._model: Any = model
        self._title = title
        self._actions = None if actions is None else _labels(*actions)
        self._schema = _schema_text(model, schema)
        self._requires = tags(requires)
        self._key: str | None = None
        self._initial: dict[str, Any] = {}  # empty, or {"initial": value}

    def submit(self, **placeholders: object) -> Input[T]:
        """Asks the question and returns a handle immediately.

        Each call asks a new question, unless the prompt has reuse_answer=True.
        """
        serializer = _context.values()
        values = {
            name: serializer.serialize(value, keyed=True, display_only=True, canonical=True)
            for name, value in placeholders.items()
        }
        params: dict[str, object] = {
            "template": self._template,
            "key": (
                self._key
                or self._default_key({name: _content(value) for name, value in values.items()})
            ),
        }
        if not self._reuse_answer and _has_moved_from_old_defaults():
            params["former_key"] = params["key"]
        if self._key is None and any("canonical" in value for value in values.values()):
            contents = {
                name: {"canonical": value["canonical"]} if "canonical" in value else _content(value)
                for name, value in values.items()
            }
            params["alias" if self._reuse_answer else "key"] = self._default_key(contents)
            if "former_key" in params:
                params["alias"] = params["key"]
        if not self._reuse_answer:
            params["unshared"] = True
        # Without values, the key is the same in all formats. Outside of a run, values are not
        # encoded, and there are no earlier questions to match.
        elif self._key is None and values and all("type" in value for value in values.values()):
            from coflux._legacy import prompt_keys

            legacy_contents = {
                name: prompt_keys.content(placeholders[name], value, _references(value))
                for name, value in values.items()
            }
            params["former_key"] = self._default_key(legacy_contents)
        for name, value in (
            ("placeholders", values),
            ("schema", self._schema),
            ("title", self._title),
            ("actions", self._actions),
            ("requires", self._requires),
        ):
            if value:
                params[name] = value
        params.update(self._initial)
        reply = _context.link().request("submit_input", params)
        generic: Any = Input
        handle: Input[T] = (generic if self._model is None else generic[self._model])(
            reply["input_id"]
        )
        return handle

    def __call__(self, **placeholders: object) -> T:
        """Asks and waits for the answer."""
        return self.submit(**placeholders).result()

    def with_key(self, key: str) -> Prompt[T]:
        """Returns a copy with its own key.

        The key identifies the question instead of its content, so it keeps its answer if new code
        rewords it.

        key: any string.
        """
        return self._with(_key=key)

    def with_initial(self, value: Any) -> Prompt[T]:
        """Returns a copy with a prefilled answer.

        value: an instance of the model, or plain JSON.
        """
        if hasattr(type(value), "model_dump"):
            value = value.model_dump(mode="json")
        return self._with(_initial={"initial": value})

    def with_actions(self, respond: str, dismiss: str) -> Prompt[T]:
        """Returns a copy with different button labels.

        respond: the label of the button that answers.
        dismiss: the label of the button that declines.
        """
        return self._with(_actions=_labels(respond, dismiss))

    def with_requires(self, requires: Tags | None) -> Prompt[T]:
        """Returns a copy with different tags.

        requires: as for a prompt.
        """
        return self._with(_requires=tags(requires))

    def _with(self, **changes: object) -> Prompt[T]:
        changed: Prompt[T] = Prompt.__new__(Prompt)
        vars(changed).update(vars(self), **changes)
        return changed

    def _default_key(self, values: dict[str, dict[str, Any]]) -> str:
        digest = hashlib.sha256(self._template.encode())
        if values:
            digest.update(json.dumps(values, sort_keys=True).encode())
        if self._schema is not None:
            digest.update(self._schema.encode())
        if self._title is not None:
            digest.update(self._title.encode())
        if self._actions is not None:
            digest.update(json.dumps(self._actions).encode())
        return digest.hexdigest()[:16]


def _shared_answers_are_default() -> bool:
    """Reports whether the code that creates a prompt has the old defaults."""
    if _package.OLD_DEFAULTS not in os.environ:
        return False
    from coflux._legacy import defaults

    return defaults.apply_to_caller(sys._getframe(2))


def _has_moved_from_old_defaults() -> bool:
    """Reports whether the run may have answers under the keys of shared questions."""
    is_old_run = _context.active() and _context.execution().job.old_run
    return is_old_run and _package.OLD_DEFAULTS not in os.environ


def _labels(respond: str, dismiss: str) -> list[str]:
    return [respond, dismiss]


def _schema_text(model: Any, schema: Mapping[str, Any] | str | None) -> str | None:
    if model is None:
        return schema if schema is None or isinstance(schema, str) else json.dumps(schema)
    if model in _PRIMITIVES:
        return json.dumps(_PRIMITIVES[model])
    if hasattr(model, "model_json_schema") and hasattr(model, "model_validate"):
        return json.dumps(model.model_json_schema())
    raise TypeError(
        "the model of a prompt must have model_json_schema and model_validate, or be one of str,"
        f" int, float, bool, date, time, datetime; {model!r} is not"
    )


def _content(value: Value) -> dict[str, Any]:
    """Returns the identity of a value, independent of file names and dict order."""
    if "key" in value:
        key = value["key"]
    elif "path" in value:
        key = _hash(value["path"])
    else:
        key = hashlib.sha256(_json.dumps(value["value"])).hexdigest()
    return {"key": key, "references": _references(value)}


def _references(value: Value) -> list[list[Any]]:
    """Returns the references of a value, with the hashes of files instead of their names."""
    return [
        (
            [*reference[:2], _hash(reference[2]), *reference[3:]]
            if reference[0] == "fragment"
            else reference
        )
        for reference in value["references"]
    ]


def _hash(path: str) -> str:
    with open(path, "rb") as file:
        return hashlib.sha256(file.read()).hexdigest()
