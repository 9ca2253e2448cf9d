"""How a Celery message is stored in the arguments of a run: args, kwargs and an envelope.

If the body is ordinary JSON, args and kwargs are the task's own, so users can read and repair them.
Otherwise they are Celery's descriptions, and the envelope has the body. A run that is started by
hand has no envelope. Stored runs and outboxes depend on this format.
"""

from __future__ import annotations

import base64
import dataclasses
import functools
import hashlib
import json
import re
import uuid
from collections.abc import Callable
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

import kombu
from celery.utils.saferepr import saferepr
from kombu.utils import json as kombu_json

from coflux._errors import CofluxError

JSON = "application/json"
DATA_ONLY = (JSON, "application/x-msgpack", "application/x-yaml")  # reading them runs no code
ID_LABEL = "celery_id"  # as in scheduler/query/celery.go

# What most messages have in common. The envelope omits it.
_USUAL_HEADERS = {
    **dict.fromkeys(("shadow", "eta", "expires", "group", "group_index", "parent_id")),
    **{"lang": "py", "retries": 0, "timelimit": [None, None], "ignore_result": False},
    **{"replaced_task_nesting": 0, "stamped_headers": None, "stamps": {}},
}
_USUAL_CANVAS = dict.fromkeys(("callbacks", "errbacks", "chain", "chord"))
_REPRS = ("argsrepr", "kwargsrepr")
_MAX_REPR, _MAX_REPR_LEVELS = 1024, 3  # Celery's defaults

# Unlike json.dumps with these options, it does not build an encoder for each call.
strict_json = json.JSONEncoder(allow_nan=False, ensure_ascii=False).encode

# The types that Kombu's JSON has by default. Its own decoder would also run the application's.
_STANDARD_TYPES: dict[str, Callable[[Any], object]] = {
    "bytes": str.encode,
    "base64": base64.b64decode,
    "date": date.fromisoformat,
    "datetime": datetime.fromisoformat,
    "time": time.fromisoformat,
    "decimal": Decimal,
    "uuid": lambda fields: uuid.UUID(**fields),
}


class InvalidMessage(CofluxError):
    """The arguments of a run are not a call of its Celery task."""


@dataclasses.dataclass
class Trusted:
    """An envelope whose body may run code when it is read, such as a pickle.

    Only a pickle can produce an instance, and nodes accept pickles only from the worker role.
    """

    envelope: dict[str, Any]

    def __repr__(self) -> str:
        return f"<{self.envelope['content_type']} message {self.envelope['headers']['id']}>"


@dataclasses.dataclass(frozen=True)
class Message:
    body: bytes
    content_type: str
    content_encoding: str
    headers: dict[str, Any]
    properties: dict[str, Any]
    queue: str

    def for_kombu(self, accept: set[str], redelivered: bool) -> Any:
        routing = {"exchange": "", "routing_key": self.queue}
        routing.update(self.properties.get("delivery_info", {}))
        return kombu.Message(
            self.body,
            content_type=self.content_type,
            content_encoding=self.content_encoding,
            headers=dict(self.headers),
            properties=dict(self.properties),
            delivery_info={**routing, "redelivered": redelivered},
            accept=accept,
        )


@functools.lru_cache(1024)
def workflow_name(task: str) -> tuple[str, str]:
    """Returns the module and the name of a task's workflow. Senders know only the task's name."""
    if match := re.fullmatch(r"((?:[A-Za-z_]\w*\.)+)([A-Za-z_][\w-]*)", task, re.ASCII):
        return match[1][:-1], match[2]
    return "celery", target_name(task)


def target_name(text: str) -> str:
    """Returns a valid name for a workflow. A hash stands for letters that it cannot have."""
    name = re.sub(r"[^\w-]+", "-", text, flags=re.ASCII).strip("-")[:100]
    if not text.isascii() or len(text) > 100:
        name = f"{name}-{_digest(text)[:8]}".strip("-")
    return name if re.match(r"[A-Za-z_]", name) else f"_{name}"


def label(text: object) -> str:
    """Returns a task ID or a queue as the value of a label."""
    value = str(text)
    fits = value and value.isprintable() and value == value.strip() and len(value.encode()) <= 200
    return value if fits else _digest(value)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:32]


def pack(message: Message) -> list[Any]:
    """Returns the arguments of a message's run."""
    headers = _without(message.headers, _USUAL_HEADERS)
    envelope = {"headers": headers, "properties": message.properties, "queue": message.queue}
    envelope = json.loads(kombu_json.dumps(envelope))
    if (readable := _readable(message)) is not None:
        args, kwargs, canvas = readable
        for name in _REPRS:
            envelope["headers"].pop(name, None)
        return [args, kwargs, {**envelope, **_without(canvas, _USUAL_CANVAS)}]
    shown = [str(headers.get(name)).encode(errors="replace").decode() for name in _REPRS]
    envelope["headers"].update(zip(_REPRS, shown))
    envelope.update(
        body=base64.b64encode(message.body).decode(),
        content_type=message.content_type,
        content_encoding=message.content_encoding,
    )
    return [*shown, envelope if message.content_type in DATA_ONLY else Trusted(envelope)]


def _readable(message: Message) -> list[Any] | None:
    """Returns the parts of a body, unless nodes could alter them or the sender has hidden them."""
    if message.content_type != JSON or message.headers.get("compression"):
        return None
    try:
        args, kwargs, canvas = parts = json.loads(message.body)
        strict_json(parts).encode()
    except (ValueError, TypeError, RecursionError):
        return None
    if not isinstance(canvas, dict) or not canvas.keys() <= _USUAL_CANVAS.keys():
        return None
    values = parts
    if b'"__type__"' in message.body:
        values = json.loads(message.body, object_hook=_standard_type)
    for name, value in zip(_REPRS, (tuple(values[0]), values[1])):
        given, own = message.headers.get(name), describe(value, message.body)
        if given is not None and given != own and _as_lists(str(given)) != _as_lists(own):
            return None
    return [args, kwargs, canvas]


def describe(value: object, body: bytes) -> str:
    """Returns Celery's description of a part of a JSON body.

    saferepr is slow, and differs from repr only in what it escapes and what it leaves out.
    """
    if len(body) < _MAX_REPR and len(text := repr(value)) < _MAX_REPR:
        if sum(map(text.count, "([{")) <= _MAX_REPR_LEVELS and '"' not in text and "\\" not in text:
            return text
    return str(saferepr(value, _MAX_REPR))


def _standard_type(fields: dict[str, Any]) -> object:
    try:
        return _STANDARD_TYPES[fields["__type__"]](fields["__value__"])
    except (KeyError, TypeError, ValueError, ArithmeticError, AttributeError):
        return fields


def _as_lists(text: str) -> str:
    return re.sub(r",?\)", "]", text.replace("(", "["))


def _without(values: dict[str, Any], usual: dict[str, Any]) -> dict[str, Any]:
    return {name: v for name, v in values.items() if name not in usual or v != usual[name]}


def unpack(args: object, kwargs: object, envelope: Trusted | dict[str, Any]) -> Message:
    """Returns the message that the arguments of a run describe."""
    fields = envelope.envelope if isinstance(envelope, Trusted) else envelope
    headers, properties = _decode([fields["headers"], fields["properties"]])
    headers = {**_USUAL_HEADERS, **headers}
    content_type, encoding = JSON, "utf-8"
    if "body" in fields:
        if [args, kwargs] != [headers.get(name) for name in _REPRS]:
            raise InvalidMessage(
                "these arguments only describe the task's own, so they cannot be changed. Send the"
                " task again from your application"
            )
        body = base64.b64decode(fields["body"])
        content_type, encoding = fields["content_type"], fields["content_encoding"]
        if content_type not in DATA_ONLY and not isinstance(envelope, Trusted):
            raise InvalidMessage(f"only the worker role can send a message as {content_type}")
    elif isinstance(args, list) and isinstance(kwargs, dict):
        canvas = {name: fields.get(name) for name in _USUAL_CANVAS}
        body = json.dumps([args, kwargs, canvas]).encode()
        headers.update(argsrepr=describe(tuple(args), body), kwargsrepr=describe(kwargs, body))
    else:
        raise InvalidMessage(
            "a Celery task takes a list of arguments and an object of keyword arguments, such as"
            """ '[1, 2]' '{"unit": "kg"}'"""
        )
    return Message(body, content_type, encoding, headers, properties, fields["queue"])


def _decode(value: object) -> Any:
    """Restores the dates and other types that Kombu's JSON has."""
    text = json.dumps(value)
    return kombu_json.loads(text) if '"__type__"' in text else json.loads(text)
