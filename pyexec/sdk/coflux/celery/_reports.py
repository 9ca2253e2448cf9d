"""Reads the mesh's reports on the application, and purges its queues.

A task asks its node, about its own workspace. Any other process uses HTTP and its token.
"""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Callable, Iterable
from typing import Any

from coflux._execution import _context
from coflux.celery import _messages
from coflux.celery._errors import Unsupported
from coflux.celery._options import Options


@dataclasses.dataclass
class Report:
    """All pages of an apitype.CeleryReport."""

    workers: list[dict[str, Any]]
    tasks: list[dict[str, Any]]
    count: int


def check_connection(options: Options) -> None:
    """Raises unless the mesh has a quorum and accepts the token."""
    if "COFLUX_NODE" not in os.environ:  # a node's processes have no URL, and need none
        options.client()._existing_workspace()


def inspect(options: Options, subject: str, queues: Iterable[str] = ()) -> Report:
    tags = {_messages.label(queue): tags for queue, tags in options.tags.items()}
    query = {"subject": subject, "queues": [*map(_messages.label, queues)], "queueTags": tags}

    def post(body: dict[str, Any]) -> Any:
        return options.client()._request("POST", "/api/inspect_celery", body)

    return _all_pages(options, "inspect_celery", post, query)


def purge(options: Options, queue: str) -> int:
    def post(body: dict[str, Any]) -> Any:
        return options.client()._post_once("/api/purge_celery_queue", body)

    return _all_pages(options, "purge_queue", post, {"queue": _messages.label(queue)}).count


def _all_pages(
    options: Options, method: str, post: Callable[[dict[str, Any]], Any], query: dict[str, Any]
) -> Report:
    if _context.entered() is not None and not _context.active():
        raise Unsupported(
            "a process that a task has forked cannot reach the mesh: use the task's own process"
        )
    report = Report([], [], 0)
    while True:
        if _context.active():
            page = _context.execution().link.request(method, query)
        else:
            page = _page_over_http(options, post, query)
        report.workers += page["workers"]
        report.tasks += page["tasks"]
        report.count += page["count"]
        if "next" not in page:
            return report
        query = {**query, "cursor": page["next"]}


def _page_over_http(
    options: Options, post: Callable[[dict[str, Any]], Any], query: dict[str, Any]
) -> Any:
    return post({**query, "workspaceId": options.client()._find_workspace()})
