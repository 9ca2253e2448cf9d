"""Keeps an older node from silently ignoring a request field that it does not recognize.

This is the client half of the Go package node/api/compat. The section "Older nodes" of
node/api/DESIGN.md explains the protocol.
"""

from __future__ import annotations

import functools
import urllib.parse
from collections.abc import Callable, Iterable, Mapping
from email.message import Message
from typing import Any

from coflux._client._added_fields import ADDED
from coflux._version import API_VERSION

Response = tuple[int, Message, bytes]  # status, headers, body

UNSUPPORTED_HEADER = "Coflux-Unsupported-Fields"


class Unsupported(Exception):
    """A node does not support some fields of a request."""

    def __init__(self, fields: Iterable[str]) -> None:
        self.fields = list(fields)

    def document(self, node: str) -> dict[str, Any]:
        """Returns the error document."""
        names = ", ".join(name.removeprefix("?").removesuffix(".*") for name in self.fields)
        message = f"the node at {node} runs an older version that does not support {names}"
        return {
            "error": "upgrade_needed",
            "message": message,
            "hint": ("upgrade that node, use a node that is already upgraded, or omit the option"),
            "details": {"unsupportedFields": ",".join(self.fields)},
        }


def required(method: str, path: str, body: Any) -> list[str]:
    """Returns the added fields that a request sets."""
    path, _, query = path.partition("?")
    given = body if isinstance(body, dict) else {}
    if query:  # parse_qs omits empty parameters
        given = given | {f"?{name}": True for name in urllib.parse.parse_qs(query)}
    return [
        name
        for key, rest, name in _checks(method, path)
        if key in given and _is_set(given[key], rest)
    ]


@functools.lru_cache
def _checks(method: str, path: str) -> list[tuple[str, str, str]]:
    """Returns the first key, the remaining path and the name of each added field."""
    return [(*name.partition(".")[::2], name) for name in _added_fields(method, path)]


def _added_fields(method: str, path: str) -> list[str]:
    if (fields := ADDED.get(f"{method} {path}")) is not None:
        return fields
    request = f"{method} {path}".split("/")
    for route, fields in ADDED.items():
        pattern = route.split("/")
        if len(pattern) == len(request) and all(
            a == b or a.startswith("{") for a, b in zip(pattern, request)
        ):
            return fields
    return []


def _is_set(value: Any, path: str) -> bool:
    """Reports whether a JSON value has anything but null at a path."""
    if not path:
        return value is not None
    if not value:
        return False
    key, _, rest = path.partition(".")
    if key != "*":
        return isinstance(value, Mapping) and _is_set(value.get(key), rest)
    elements = (
        value.values()
        if isinstance(value, Mapping)
        else value
        if isinstance(value, (list, tuple))
        else ()
    )
    return any(_is_set(element, rest) for element in elements)


def send(request: Callable[[str], Response], fields: list[str]) -> Response:
    """Sends a request, or raises Unsupported if the node does not support one of the fields.

    request(version) sends it with that X-API-Version.
    """
    if not fields:
        return request(API_VERSION)
    response = request(f"{API_VERSION}; requires={','.join(fields)}")
    if unsupported := response[1][UNSUPPORTED_HEADER]:
        raise Unsupported(unsupported.split(","))
    return response
