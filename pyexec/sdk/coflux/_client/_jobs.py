"""Jobs: calls of workflows with JSON arguments, which a client or an execution starts as runs.

A job's run is the same whoever starts it. It inherits only its tenant from an execution, and is not
cancelled with it. Starting one needs only the submit role.
"""

from __future__ import annotations

import dataclasses
import json
import os
import time
import warnings
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from coflux import _target, _tenants
from coflux._definitions import _registry
from coflux._execution import _context, _trace_context
from coflux._signatures import _binding

if TYPE_CHECKING:
    from coflux._client._client import Client

# Larger arguments are uploaded first. A request may have 1 MiB, and escaping can double their size.
MAX_INLINE_BYTES = 256 << 10

# A stored job has its signature, trace context and tenant in these labels. That format is in
# users' databases, so it stays, including the mesh's limits for labels.
_SIGNATURE_LABEL, _TRACE_LABEL = "coflux.signature", "coflux.trace"
_TENANT_LABEL = "coflux.tenant"
_MAX_LABELS, _MAX_LABEL_BYTES = 32, 200


@dataclasses.dataclass(frozen=True)
class Job:
    """What to run. Outboxes store its JSON, so fields are never renamed or removed."""

    module: str
    target: str
    arguments: list[Any]  # one for each parameter, as Parameters.pack() returns them
    priority: int | None = None  # None keeps the registered priority
    requires: dict[str, list[str]] | None = None  # None keeps the registered tags
    at: int = 0  # the earliest start, in epoch milliseconds
    labels: dict[str, str] = dataclasses.field(default_factory=dict)
    trace: str = dataclasses.field(default_factory=_trace_context.current, compare=False)
    signature: str = ""  # for which the arguments were given; "" passes them by position
    tenant: str = dataclasses.field(default_factory=_tenants.current)

    @classmethod
    def of(
        cls, workflow: _target.Target[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> Job:
        """Returns the job for a call. It raises TypeError if the arguments do not match."""
        if workflow.kind != "workflow":
            raise TypeError(f"{workflow.name} is a task: mark it with @workflow to enqueue it")
        arguments = workflow.parameters.pack(workflow.name, args, kwargs)
        signature = _binding.caller_signature(workflow)
        arguments = as_json(workflow.name, arguments)
        return cls(workflow.module, workflow.name, arguments, signature=signature)

    @classmethod
    def loads(cls, text: str) -> Job:
        fields = json.loads(text)
        labels = fields.get("labels", {})
        signature, trace = _pop_signature(labels), labels.pop(_TRACE_LABEL, "")
        tenant = labels.pop(_TENANT_LABEL, "")
        return cls(**fields, signature=signature, trace=trace, tenant=tenant)

    def dumps(self) -> str:
        labels = dict(self.labels)
        fields = {**vars(self), "labels": labels}
        if tenant := fields.pop("tenant"):
            labels[_TENANT_LABEL] = tenant
        parts = _signature_labels(fields.pop("signature"))
        if len(labels) + len(parts) <= _MAX_LABELS:
            labels.update(parts)
        elif parts:
            warnings.warn(
                f"{self.name} is stored without the names of its arguments, so they are passed by"
                f" position even after a deploy: use at most {_MAX_LABELS - len(parts)} labels",
                stacklevel=3,
            )
        if (trace := fields.pop("trace")) and len(labels) < _MAX_LABELS:
            labels[_TRACE_LABEL] = _shorten(trace)
        return json.dumps(fields)

    def is_json(self) -> bool:
        """Reports whether its arguments are JSON. Other objects need the worker role."""
        return all(
            argument is None or isinstance(argument, (str, int, float, list, dict))
            for argument in self.arguments
        )

    @property
    def name(self) -> str:
        return f"{self.module}/{self.target}"


def _signature_label(index: int) -> str:
    return f"{_SIGNATURE_LABEL}.{index}" if index else _SIGNATURE_LABEL


def _signature_labels(signature: str) -> dict[str, str]:
    """Splits a signature into labels."""
    size = _MAX_LABEL_BYTES if signature.isascii() else _MAX_LABEL_BYTES // 4
    starts = range(0, len(signature), size)
    return {_signature_label(i): signature[start : start + size] for i, start in enumerate(starts)}


def _pop_signature(labels: dict[str, str]) -> str:
    parts: list[str] = []
    while part := labels.pop(_signature_label(len(parts)), ""):
        parts.append(part)
    return "".join(parts)


def _shorten(trace: str) -> str:
    """Fits a trace context into a label. It keeps each entry of the tracestate that has room."""
    kept, _, state = trace.partition(" ")
    separator = " "
    for entry in map(str.strip, state.split(",")):
        if entry and len(longer := kept + separator + entry) <= _MAX_LABEL_BYTES:
            kept, separator = longer, ","
    return kept


def now_ms() -> int:
    return time.time_ns() // 10**6


def new_id() -> str:
    """Returns 32 unique hex digits. The first 12 are the current time."""
    return f"{now_ms():012x}{os.urandom(10).hex()}"


def ordered_id() -> str:
    """Like new_id(), but the IDs of one millisecond are in order too."""
    milliseconds, nanoseconds = divmod(time.time_ns(), 1_000_000)
    return f"{milliseconds:012x}{nanoseconds // 16:04x}{os.urandom(8).hex()}"


def as_json(function: str, value: Any) -> Any:
    """Returns a copy of a function's arguments, as they are after a round trip through JSON."""
    try:
        return json.loads(json.dumps(value, allow_nan=False))
    except (TypeError, ValueError) as exc:
        raise TypeError(f"{function}() was given an argument that is not JSON: {exc}") from None


def submit(client: Client, job: Job, key: str | None = None) -> str:
    """Starts a job with one HTTP request, and returns its run ID. It raises as Client.submit().

    key: an idempotency key.
    """
    body = request_body(client, job, key)
    with _trace_context.using(job.trace):
        return client._post_submission("/api/submit_workflow", body)


def request_body(client: Client, job: Job, key: str | None = None) -> dict[str, Any]:
    """Returns the body of a job's submission. It uploads large arguments."""
    workspace = client._find_workspace(create=True)
    arguments = [["json", json.dumps(a)] for a in job.arguments] if job.is_json() else None
    if arguments is None or sum(len(text) for _, text in arguments) > MAX_INLINE_BYTES:
        from coflux._client import _values

        source = f"{job.target}() was given"
        texts = _values.send_all(client._mesh, workspace, job.arguments, source)
        arguments = [["value", text] for text in texts]
    body: dict[str, Any] = {
        "workspaceId": workspace,
        "module": job.module,
        "target": job.target,
        "arguments": arguments,
        "namedArguments": {},  # makes the node refuse a workflow that is not registered
        "idempotencyKey": key,
    }
    options = {
        "priority": job.priority,
        "requires": job.requires,
        "at": job.at or None,
        "labels": job.labels or None,
        "signature": job.signature or None,
        "tenant": job.tenant or None,
    }
    body.update({name: value for name, value in options.items() if value is not None})
    return body


def start(job: Job, key: str | None = None, key_since_run: bool = False) -> str:
    """Starts a job from the current execution, in its workspace, and returns its run ID.

    It raises LookupError if no run has the idempotency key and the workflow is not registered.

    key_since_run: ignores a use of the key from before the current run was created.
    """
    return _await_start(_request_start(job, key, key_since_run))


def start_many(jobs: Sequence[tuple[Job, str | None]]) -> list[Exception | None]:
    """Starts jobs with their keys in order, and returns the error of each, as start() raises it.

    It sends all requests before it waits for a reply, so they share commits.
    """
    errors: list[Exception | None] = [None] * len(jobs)
    requests = {}
    for index, (job, key) in enumerate(jobs):
        try:
            requests[index] = _request_start(job, key, False)
        except (TypeError, ValueError) as exc:
            errors[index] = exc
    for index, request in requests.items():
        try:
            _await_start(request)
        except (LookupError, RuntimeError) as exc:
            errors[index] = exc
    return errors


def _request_start(job: Job, key: str | None, key_since_run: bool) -> int:
    context = _context.execution()
    if (workflow := _registry.find(job.module, job.target)) is not None:
        context.calls.serve(workflow)
    source = f"{job.target}() was given"
    arguments = _context.keeping_json(context.values.serialize_call, job.arguments, source, False)
    keys = {
        "key": key or f"job {new_id()}",
        "transient": key is None,
        "key_since_run": key_since_run,
    }
    return context.link.start("start_run", {**vars(job), "arguments": arguments, **keys})


def _await_start(request: int) -> str:
    try:
        reply = _context.execution().link.finish(request)
    except RuntimeError as exc:
        code, _, message = str(exc).partition(": ")
        if code == "not_found":
            raise LookupError(message) from None
        raise
    return str(reply["run_id"])


def send(client: Callable[[], Client], job: Job, key: str | None) -> str:
    """Starts a job from the current execution, or else with the client, and returns its run ID."""
    return start(job, key) if _context.active() else submit(client(), job, key)


def check_not_forked(name: str) -> None:
    """Raises in a process that a task has forked, which cannot reach its run's workspace."""
    if _context.entered() is not None and not _context.active():
        raise RuntimeError(
            f"{name} cannot be enqueued in a process that a task has forked: enqueue it in the"
            " task's own process"
        )


def current_workspace() -> str:
    """Returns the name of the current execution's workspace."""
    name: str = _context.link().request("workspace", {})["name"]
    return name
