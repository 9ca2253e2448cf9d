"""Prevents the code under test from reaching the user's mesh or bypassing the test mesh."""

from __future__ import annotations

import dataclasses
import os
import re
from collections.abc import Callable, Container, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest import mock

from coflux._client import _jobs
from coflux._client._client import Client
from coflux._client._runs import Run, RunPoller
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._target import Target


@contextmanager
def client_settings(url: str, token: str, workspace: str) -> Iterator[None]:
    """Replaces the settings that new clients read, including in subprocesses."""
    settings = {
        "COFLUX_HOST": url,
        "COFLUX_TOKEN": token,
        "COFLUX_WORKSPACE": workspace,
        "COFLUX_CONFIG": os.path.join(os.devnull, "coflux.toml"),  # a file that cannot exist
    }
    names = (*settings, "COFLUX_PROJECT", "COFLUX_SECURE")
    originals = {name: os.environ.pop(name, None) for name in names}
    os.environ.update(settings)
    try:
        yield
    finally:
        for name, value in originals.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value


@contextmanager
def redirecting_clients(
    test_client: Client, serve: Callable[[Target[..., Any]], None]
) -> Iterator[None]:
    """Makes every Client use the test client's connection, regardless of when it was created.

    serve: called with each workflow that a client schedules or submits, also as a job.
    """
    submit_job = _jobs.submit

    def serving(method: Callable[..., Any]) -> Callable[..., Any]:
        def serve_and_call(client: Client, workflow: Any, /, *args: Any, **kwargs: Any) -> Any:
            resolved = workflow
            if isinstance(workflow, str):
                module, _, name = workflow.rpartition("/")
                resolved = _registry.find(module, name)
            if isinstance(resolved, Target):
                serve(resolved)
            return method(client, workflow, *args, **kwargs)

        return serve_and_call

    def serve_and_submit_job(client: Client, job: _jobs.Job, key: str | None = None) -> str:
        if (workflow := _registry.find(job.module, job.target)) is not None:
            serve(workflow)
        return submit_job(
            client, dataclasses.replace(job, requires={}), key
        )  # the node has no tags

    def override(name: str, value: object) -> property:
        """Returns a property that shadows an attribute, and lets only __init__ set it."""

        def initialize(client: Client, initial: object) -> None:
            vars(client).setdefault(name, initial)

        def get(client: Client) -> object:
            return vars(client)[name] if type(client) is type(test_client) else value

        return property(get, initialize)

    connection = {
        "_mesh": test_client._mesh,
        "_workspace": test_client._workspace,
        "_poller": RunPoller(test_client),
    }
    with ExitStack() as stack:
        for name in ("submit", "set_schedule"):
            stack.enter_context(mock.patch.object(Client, name, serving(getattr(Client, name))))
        stack.enter_context(mock.patch.object(_jobs, "submit", serve_and_submit_job))
        for name, value in connection.items():
            stack.enter_context(mock.patch.object(Client, name, override(name, value), create=True))
        yield


@contextmanager
def recording_reads(record: Callable[[str], None]) -> Iterator[None]:
    """Calls record with the ID of each run whose outcome a client requests."""
    request = Client._request

    def recording(method: Callable[..., Any]) -> Callable[..., Any]:
        def record_and_call(run: Run[Any], /, *args: Any, **kwargs: Any) -> Any:
            record(run.id)
            return method(run, *args, **kwargs)

        return record_and_call

    def record_and_request(
        client: Client, method: str, path: str, *args: Any, **kwargs: Any
    ) -> Any:
        if match := re.search(r"/runs/(\w+)", path):  # as for the result of a Django task
            record(match[1])
        return request(client, method, path, *args, **kwargs)

    with ExitStack() as stack:
        for name in ("result", "exception", "follow"):
            stack.enter_context(mock.patch.object(Run, name, recording(getattr(Run, name))))
        status = property(recording(vars(Run)["status"].fget))
        stack.enter_context(mock.patch.object(Run, "status", status))
        stack.enter_context(mock.patch.object(Client, "_request", record_and_request))
        yield


@contextmanager
def refusing_direct_calls(replaced: Container[tuple[str, str]]) -> Iterator[None]:
    """Refuses local calls to workflows and replaced tasks, which would ignore the test's setup."""
    call_locally = Target._call_locally

    def check_and_call(target: Target[..., Any], args: Any, kwargs: Any) -> Any:
        needs_mesh = target.kind == "workflow" or (target.module, target.name) in replaced
        if needs_mesh and _context.entered() is None:
            raise RuntimeError(
                f"{target.name} was called directly, so it would not see the state, events, answers"
                f" and replacements of coflux_mesh: use coflux_mesh.run({target.name}, ...)"
            )
        return call_locally(target, args, kwargs)

    with mock.patch.object(Target, "_call_locally", check_and_call):
        yield
