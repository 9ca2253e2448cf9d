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

CHECKS_HEADER = "Coflux-Checks-Fields"
UNSUPPORTED_HEADER = "Coflux-Unsupported-Fields"

# Max attempts to reach a node that checks request fields through a load balancer.
MAX_ATTEMPTS = 16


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


def required(method: str, path: str, body: Any) -> dict[str, str]:
    """Returns the added fields that a request sets, each with its probe route."""
    path, _, query = path.partition("?")
    given = body if isinstance(body, dict) else {}
    if query:  # parse_qs omits empty parameters
        given = given | {f"?{name}": True for name in urllib.parse.parse_qs(query)}
    return {
        name: probe
        for key, rest, name, probe in _checks(method, path)
        if key in given and _is_set(given[key], rest)
    }


@functools.lru_cache
def _checks(method: str, path: str) -> list[tuple[str, str, str, str]]:
    """Returns the first key, the remaining path, the name and the probe of each added field."""
    fields = _added_fields(method, path)
    return [(*name.partition(".")[::2], name, probe) for name, probe in fields.items()]


def _added_fields(method: str, path: str) -> Mapping[str, str]:
    if (fields := ADDED.get(f"{method} {path}")) is not None:
        return fields
    request = f"{method} {path}".split("/")
    for route, fields in ADDED.items():
        pattern = route.split("/")
        if len(pattern) == len(request) and all(
            a == b or a.startswith("{") for a, b in zip(pattern, request)
        ):
            return fields
    return {}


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


def send(
    request: Callable[[str], Response],
    get: Callable[[str, str], Response],
    path: str,
    fields: Mapping[str, str],
) -> Response:
    """Sends a request, or raises Unsupported if the node does not support one of the fields.

    request(version) sends it with that X-API-Version, and get(path, version) sends a GET to the
    same node.
    """
    if not fields:
        return request(API_VERSION)
    is_api_route = path.startswith("/api/")
    load_balanced = False  # the URL also leads to a node that checks requests
    for _ in range(MAX_ATTEMPTS):
        response = status, headers, _body = request(f"{API_VERSION}; requires={','.join(fields)}")
        if headers[UNSUPPORTED_HEADER]:
            raise Unsupported(headers[UNSUPPORTED_HEADER].split(","))
        # A node that cannot check fields rejects requests under /api/, but serves reads of other
        # paths.
        if headers[CHECKS_HEADER] or status != (409 if is_api_route else 200):
            return response
        if load_balanced:
            continue
        existing_routes = set()
        for route in sorted(set(fields.values()) - {""}):
            probe_response = status, headers, _body = get(route, API_VERSION)
            if headers[CHECKS_HEADER]:
                load_balanced = True
                break
            if status >= 500:
                return probe_response
            if status == 405:
                existing_routes.add(route)
        else:
            if missing := [name for name, route in fields.items() if route not in existing_routes]:
                raise Unsupported(missing)
            return request(API_VERSION) if is_api_route else response
    raise Unsupported(fields)
