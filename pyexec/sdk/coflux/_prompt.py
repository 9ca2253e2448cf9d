"""Prompts: human-in-the-loop questions."""

from __future__ import annotations

import datetime
import functools
import hashlib
import itertools
import json
import sys
from collections.abc import Mapping
from typing import Any, Generic, TypeVar

from coflux import _context, _edition, _json, _wire
from coflux._handles import Input
from coflux._options import tags
from coflux._serialization import _codec

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._messages import Value
    from coflux._options import Tags

T = TypeVar("T")

_WARNING = 4  # log level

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
    reuse_answer: whether equal questions in a run share one answer. Pass False if the answer guards
        a side effect or is requested in a loop: each call then asks a new question. A restarted
        step still reuses the answers that it already received. The edition sets False.
    """

    _reuse_answer = True  # a class default, because pickles of version 0.1.0 lack the attribute

    def __init__(
        self,
        template: str,
        model: type[T] | None = None,
        *,
        title: str | None = None,
        actions: tuple[str, str] | None = None,
        schema: Mapping[str, Any] | str | None = None,
        requires: Tags | None = None,
        reuse_answer: bool = True,
    ) -> None:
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

    if not TYPE_CHECKING:
        __init__ = _edition.with_prompt_defaults(__init__)

    def submit(self, **placeholders: object) -> Input[T]:
        """Asks the question and returns a handle immediately.

        Equal questions in one run are asked once, unless reuse_answer is False.
        """
        context = _context.current()
        values = {
            name: context.serialize(value, keyed=True, display_only=True, canonical=True)
            for name, value in placeholders.items()
        }
        params: dict[str, object] = {
            "template": self._template,
            "key": (
                self._key
                or self._default_key({name: _content(value) for name, value in values.items()})
            ),
        }
        if self._key is None and any("canonical" in value for value in values.values()):
            contents = {
                name: {"canonical": value["canonical"]} if "canonical" in value else _content(value)
                for name, value in values.items()
            }
            params["alias" if self._reuse_answer else "key"] = self._default_key(contents)
        if not self._reuse_answer:
            params["unshared"] = True
        # Without values, the key is the same in all formats. Outside of a run, values are not
        # encoded, and there are no earlier questions to match.
        elif self._key is None and values and all("type" in value for value in values.values()):
            legacy_contents = {
                name: _legacy_object(placeholders[name]) or _legacy_content(value)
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
        reply = context.request("submit_input", params)
        generic: Any = Input
        handle: Input[T] = (generic if self._model is None else generic[self._model])(
            reply["input_id"]
        )
        if not _context.active():
            return handle  # outside of a run, every call asks a new question
        if self._reuse_answer:
            handle._on_consumed = functools.partial(
                _count_use, _context.execution(), handle.id, self._title or self._template
            )
        elif not reply.get("unshared"):
            raise RuntimeError(
                "this node does not support reuse_answer=False: upgrade it to version 0.2.0 or"
                " newer"
            )
        return handle

    def __call__(self, **placeholders: object) -> T:
        """Asks and waits for the answer."""
        return self.submit(**placeholders).result()

    def with_key(self, key: str) -> Prompt[T]:
        """Returns a copy with its own key.

        In one run, questions with equal keys are asked once.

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


def _count_use(context: _context.Context, input_id: str, question: str) -> None:
    """Counts a use of an answer, and warns on the second one."""
    # The items of a batch are separate calls, which may share an answer as steps do.
    if (
        context.in_batch
        or not context.is_connected()
        or next(context.answers.setdefault(input_id, itertools.count(1))) != 2
    ):
        return
    try:
        if context.request("submit_input", {"reused": input_id}).get("warned"):
            return
    except RuntimeError:
        pass  # an older leader does not record warnings
    context.log(
        _WARNING,
        "This step asked {question} again and got the same answer ({input}), because equal"
        " questions in a run share one answer. To ask each time, use Prompt(...,"
        " reuse_answer=False). To use one answer twice, keep it in a variable.",
        {"question": question[:200], "input": input_id},
    )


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


def _legacy_content(value: Value) -> dict[str, Any]:
    """Like _content, but in the original format, to find questions asked before an upgrade."""
    content = {"type": value["type"], "format": "json", "references": _references(value)}
    plain = _legacy_json(_wire.plain(value))
    if "path" in value:
        content["path"] = hashlib.sha256(_json.dumps(plain)).hexdigest()
    else:
        content["value"] = plain
    return content


def _legacy_object(value: object) -> dict[str, Any] | None:
    """Like _legacy_content for models, dataclasses and enums, which were stored as fragments.

    Returns None for other values.
    """
    model = getattr(sys.modules.get("pydantic"), "BaseModel", None)
    kind = type(value)
    if model is not None and isinstance(value, model) and hasattr(value, "model_dump_json"):
        format, data, metadata = (
            "json",
            value.model_dump_json().encode(),
            {"model": f"{kind.__module__}.{kind.__qualname__}"},
        )
    elif (
        hasattr(kind, "__dataclass_fields__")
        or "enum" in sys.modules
        and isinstance(value, sys.modules["enum"].Enum)
        and not isinstance(value, (str, int, float))
    ):
        import pickle

        try:
            format, data, metadata = "pickle", pickle.dumps(value), {"type": kind.__name__}
        except Exception:  # older versions also fell back to its repr
            return None
    else:
        return None
    reference = ["fragment", format, hashlib.sha256(data).hexdigest(), len(data), metadata]
    return {
        "type": "inline",
        "format": "json",
        "value": {"type": "ref", "index": 0},
        "references": [reference],
    }


def _legacy_json(plain: Any) -> Any:
    """Returns JSON in the original format: dicts and sets sorted by repr, and no extra fields."""
    if isinstance(plain, list):
        return [_legacy_json(item) for item in plain]
    if not isinstance(plain, dict):
        return plain
    items: Any = plain.get("items")
    if plain["type"] == "dict":
        pairs = sorted(
            zip(items[::2], items[1::2]), key=lambda pair: repr(_codec.decode(pair[0], []))
        )
        return {"type": "dict", "items": [_legacy_json(part) for pair in pairs for part in pair]}
    if plain["type"] == "set":
        return {
            "type": "set",
            "items": _legacy_json(sorted(items, key=lambda item: repr(_codec.decode(item, [])))),
        }
    return {
        name: _legacy_json(part)
        for name, part in plain.items()
        if name in ("type", "items", "value", "index")
    }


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
