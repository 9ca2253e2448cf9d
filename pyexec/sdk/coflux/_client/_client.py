"""Client: runs workflows from outside a run, such as web applications, notebooks and cron jobs."""

from __future__ import annotations

import copy
import datetime
import functools
import logging
import os
import time
import urllib.parse
from collections.abc import Callable, Iterable, Sequence
from typing import Any, overload

from coflux import _costs, _state, _tenants
from coflux._base import _toml
from coflux._base._generic import P, T
from coflux._client import (
    _as_data,
    _cost_report,
    _credentials,
    _django_tests,
    _errors,
    _outcome,
    _own_runs,
    _stub_cache,
    _threads,
    _values,
)
from coflux._client._awaiting import PendingOutcome
from coflux._client._runs import Run, RunPoller
from coflux._client._schedules import ScheduleMethods
from coflux._client._submit_many import Keys, SubmitMany
from coflux._client._transport import Call, Mesh, Refusal, parse
from coflux._client._uploads import Uploads
from coflux._execution import _context
from coflux._labels import encode_labels
from coflux._options import priority as _checked_priority
from coflux._signatures import _binding, _placeholders
from coflux._target import Target

_log = logging.getLogger("coflux")

# Takes the path, the body and the unencoded arguments of a submission, and returns its run ID.
Post = Callable[[str, dict[str, Any], Sequence[object]], str]


class Client(ScheduleMethods):
    """Starts workflows through any node of a mesh, and waits for them.

        client = coflux.Client("any-node")
        value = client.submit("shop.flows/ship", 7, who="Joe").result()

    Arguments that are None are read from COFLUX_HOST, COFLUX_WORKSPACE, COFLUX_PROJECT and
    COFLUX_TOKEN, then from coflux.toml, then from `coflux login`, as in the CLI. Threads,
    event loops and forked processes can share one client.

    A client and the mesh trust each other, because both unpickle the values that they receive. A
    token also identifies its mesh, so it is sent to no other server. Sending objects that JSON
    cannot represent requires the `worker` role, except for the models and dataclasses that
    submit() can send as data.

    address: one or more nodes, each as NAME, NAME:PORT or http://NAME:PORT. By default,
        localhost:7777. The client discovers the other nodes of the mesh, and fails over to them.
    workspace: the name of the workspace. The first submission creates it if necessary.
    project: the id of the project.
    token: the authentication token.
    patience: the timeout, in seconds, for reaching a node or a mesh that has a quorum. It is
        checked between attempts, so a node that hangs can hold a request for longer.
    timeout: how long a request may make no progress, in seconds, including its retries. It does not
        limit a transfer that makes progress, or the wait for a result.
    """

    def __init__(
        self,
        address: str | Sequence[str] | None = None,
        *,
        workspace: str | None = None,
        project: str | None = None,
        token: str | None = None,
        patience: float = 30.0,
        timeout: float | None = None,
    ) -> None:
        if timeout is not None and not timeout > 0:
            raise ValueError(f"timeout must be a positive number of seconds or None, not {timeout}")
        settings, logins = _settings(), _credentials.logins()
        hosts = address or settings.get("host")
        others: list[str] = []
        self._has_arguments = any((address, workspace, project, token))
        self._has_address = bool(hosts or logins.get("current"))
        if not hosts:
            current = (logins.get("contexts") or {}).get(logins.get("current")) or {}
            hosts, *others = _credentials.login_node_urls(current) or ["localhost:7777"]
        addresses = [
            entry.strip() for entry in (hosts.split(",") if isinstance(hosts, str) else hosts)
        ]
        nodes = [parse(entry, settings.get("secure")) for entry in addresses]
        headers = {}
        token = (
            token
            or settings.get("token")
            or _credentials.find_login(logins, str(nodes[0]), "://" in addresses[0]).get("token")
        )
        mesh_fingerprint = _credentials.token_fingerprint(token or "")
        if mesh_fingerprint and settings.get("secure") is None:
            # A mesh that needs a token uses HTTPS, except on loopback.
            nodes = [
                (
                    node
                    if "://" in entry or _credentials.is_loopback(node.host)
                    else node._replace(scheme="https")
                )
                for entry, node in zip(addresses, nodes)
            ]
        project = project or settings.get("project")
        if project is None and nodes[0].host.endswith(".localhost"):
            # The other nodes have different host names.
            project = nodes[0].host.removesuffix(".localhost")
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if project:
            headers["X-Project"] = project
        self._mesh = Mesh(nodes, headers, patience, mesh_fingerprint, map(parse, others), timeout)
        self._workspace = (
            workspace
            or settings.get("workspace")
            or _credentials.token_workspace(logins, token)
            or "default"
        )
        self._key: str | None = None
        self._retry: _outcome.Retry | None = None
        self._priority: int | None = None
        self._labels: dict[str, str] = {}
        self._refresh: list[str] | None = None
        self._poller = RunPoller(self)
        # The items of a submit_many() share these, through a copy of the client.
        self._uploads: Uploads | None = None
        self._known_parameters: dict[str, list[dict[str, Any]]] | None = None

    @overload
    def submit(self, workflow: Target[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Run[T]: ...
    @overload
    def submit(self, workflow: str, /, *args: Any, **kwargs: Any) -> Run[Any]: ...

    def submit(self, workflow: Any, /, *args: Any, **kwargs: Any) -> Run[Any]:
        """Starts a workflow and returns its run.

        Arguments are passed as in a call between tasks: they are not checked against annotations,
        or converted. For a parameter annotated with File, pass the path of a local file. If the
        token may not send pickles, a pydantic model or dataclass is sent as data, provided that its
        parameter is annotated with its class and the data restores it.

        It returns once a majority of the mesh has stored the run. The workflow starts only once,
        even if the request is retried. It raises LookupError if the workflow is not registered,
        TypeError if an argument is missing, is unexpected or cannot be sent, and ConnectionError if
        no node responds. If the mesh has refused the request or has not responded, the exception is
        also a ClientError, and if the run may start anyway, an OutcomeUnknown.

        workflow: "module/name", or the workflow itself. Overridden options, as in
            ship.with_retries(3), apply to the run. If the workflow takes *args, pass the workflow
            or a stub(), because a name does not show where *args begins. A workflow that is
            defined in a notebook or in the main script is sent with its code, as after connect(),
            and its run outlives this process.
        """
        habit = self._mesh.habit
        # In a node's processes, a socket that an import leaves open would prevent forking.
        pending = PendingOutcome() if habit.has_waited and "COFLUX_NODE" not in os.environ else None
        post = functools.partial(self._post_submission, pending=pending)
        run_id = self._submit(workflow, args, kwargs, post)
        habit.record_submission(run_id)
        return Run(self, run_id, pending)

    def _submit(
        self, workflow: Any, args: tuple[Any, ...], kwargs: dict[str, Any], post: Post
    ) -> str:
        """Encodes a submission, and returns what post returns for it."""
        _context.report_call(getattr(workflow, "name", workflow))
        module, name = _module_and_name(workflow)
        options: dict[str, object] = {}
        names: list[str] = []
        if isinstance(workflow, Target):
            options = _options(workflow)
            if module == "__main__":
                return self._submit_code(workflow, args, kwargs, post)
            args, kwargs = tuple(workflow.parameters.pack(name, args, kwargs)), {}
            if signature := _binding.caller_signature(workflow):
                options["signature"], names = signature, [*workflow.parameters.kinds]
        if self._priority is not None:
            options["priority"] = self._priority
        if self._refresh is not None:
            options["refresh"] = {"tasks": self._refresh}
        if self._labels:
            options["labels"] = self._labels
        if tenant := _tenants.current():
            options["tenant"] = tenant
        workspace = self._find_workspace(create=True)
        if any(map(_values.may_be_path, (*args, *kwargs.values()))):
            schemas = self._schemas(workspace, module, name)
            positional = _positional_schemas(schemas, names or [*schemas])
            args = (*map(_values.with_files, args, positional), *args[len(positional) :])
            kwargs = {
                key: _values.with_files(value, schemas.get(key, {}))
                for key, value in kwargs.items()
            }
        body = {
            **options,
            "workspaceId": workspace,
            "module": module,
            "target": name,
            "idempotencyKey": self._key,
        }
        given: dict[int | str, Any] = dict([*enumerate(args), *kwargs.items()])
        if not self._mesh.refuses_pickles:
            try:
                return self._submit_arguments(body, given, post)
            except _errors.ClientError as exc:
                if not _refuses_pickles(exc):
                    raise
                self._mesh.refuses_pickles = True
        problems = self._replace_with_data(workflow, body, given)
        try:
            return self._submit_arguments(body, given, post)
        except _errors.ClientError as exc:
            if problems and _refuses_pickles(exc):
                exc.args = (". ".join([exc.args[0], *problems]),)
            raise

    def _submit_arguments(
        self, body: dict[str, Any], given: dict[int | str, Any], post: Post
    ) -> str:
        """Sends a submission with its arguments, which are keyed by position or name."""
        workspace, source = body["workspaceId"], f"{body['target']}() was given"
        with _values.embedding():
            values, uploads = [*given.values()], self._uploads or Uploads(self)
            texts = _values.send_all(self._mesh, workspace, values, source, uploads)
        encoded = [(key, ["value", text]) for key, text in zip(given, texts)]
        body = {
            **body,
            "arguments": [value for key, value in encoded if isinstance(key, int)],
            "namedArguments": {key: value for key, value in encoded if isinstance(key, str)},
        }
        return post("/api/submit_workflow", body, values)

    def _replace_with_data(
        self, workflow: Target[..., Any] | str, body: dict[str, Any], given: dict[int | str, Any]
    ) -> list[str]:
        """Replaces the arguments that need no pickle, and returns why other models need one."""
        problems: list[str] = []
        registered = None
        for key, value in zip([*given], _placeholders.with_constants(given.values())):
            given[key] = value
            if (kind := _as_data.record_class(value)) is None:
                continue
            if isinstance(workflow, Target) and not workflow.stub:
                name = [*workflow.parameters.kinds][int(key)]
                annotation = _as_data.local_annotation(workflow, name)
            else:
                registered = registered or self._parameters(
                    body["workspaceId"], body["module"], body["target"]
                )
                parameter = next((p for i, p in enumerate(registered) if key in (i, p["name"])), {})
                name = parameter.get("name", key)
                annotation = _as_data.registered_annotation(parameter, kind)
            try:
                given[key] = _as_data.convert(value, annotation)
            except ValueError as exc:
                problems.append(f"The argument '{name}' cannot be sent as data, because {exc}")
        return problems

    def _post_submission(
        self,
        path: str,
        body: dict[str, Any],
        _: Sequence[object] = (),
        pending: PendingOutcome | None = None,
    ) -> str:
        """Sends a submission and returns its run ID. It logs the node's warning, if any."""
        reply = self._post_once(path, body, pending)
        if warning := reply.get("warning"):
            _log.warning("run %s: %s", reply["runId"], warning)
        return str(reply["runId"])

    def _submit_code(self, workflow: Target[..., Any], args: Any, kwargs: Any, post: Post) -> str:
        """Starts a workflow that no node serves, by sending its code."""
        from coflux._client import _packer

        name = workflow.name
        if workflow.stub:
            raise ValueError(f"the stub {name} must name a module that nodes serve, not __main__")
        if workflow.kind != "workflow" or workflow.refusal:
            raise ValueError(
                workflow.problem()
                if workflow.refusal
                else f"{name} is a task: mark it with @workflow, or call it after coflux.connect()"
            )
        try:
            packer = _packer.Packer(self)
        except ImportError as exc:
            raise ValueError(f"{name} is defined in this program, and {exc}") from None
        deployment = remote.deployment if (remote := _context.remote()) else None
        parameters = workflow.definition["parameters"]
        assert isinstance(parameters, list)
        values = [
            _values.with_files(value, spec.get("schema") or {})
            for value, spec in zip(workflow.parameters.pack(name, args, kwargs), parameters)
        ]
        arguments = packer.arguments(values, f"{name}() was given")
        options: dict[str, Any] = {"module": workflow.module, "target": name, "type": "workflow"}
        options.update(workflow.wire(is_sent=True))
        body = {
            **_packer.runtime(deployment),
            "workspaceId": self._find_workspace(create=True),
            "call": packer.call(workflow, options, arguments, deployment).document(1),
            "priority": workflow.options.priority if self._priority is None else self._priority,
            "labels": self._labels,
            "idempotencyKey": self._key,
        }
        if tenant := _tenants.current():
            body["tenant"] = tenant
        with _packer.explaining_refusals():
            return post("/api/submit_code", body, values)

    @overload
    async def asubmit(
        self, workflow: Target[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> Run[T]: ...
    @overload
    async def asubmit(self, workflow: str, /, *args: Any, **kwargs: Any) -> Run[Any]: ...

    async def asubmit(self, workflow: Any, /, *args: Any, **kwargs: Any) -> Run[Any]:
        """Like submit(), but does not block the event loop.

        workflow: as for submit().
        """
        return await _threads.to_thread(self.submit, workflow, *args, **kwargs)

    @overload
    def submit_many(
        self, workflow: Target[..., T], /, *iterables: Iterable[Any], keys: Keys = None
    ) -> list[Run[T]]: ...
    @overload
    def submit_many(
        self, workflow: str, /, *iterables: Iterable[Any], keys: Keys = None
    ) -> list[Run[Any]]: ...

    def submit_many(
        self, workflow: Any, /, *iterables: Iterable[Any], keys: Keys = None
    ) -> list[Run[Any]]:
        """Starts a run for each item, and returns the runs in order.

        It is like calling submit() for each item, but hundreds of runs share a request. They are
        queued in the order of their items.

        A refused item does not stop the others. If any item has no run in the end, it raises
        IncompleteSubmission, which has the runs that have started and the error of each other item.

        workflow: as for submit().
        iterables: the items. With several iterables, the workflow receives one item from each, as
            with map(). They are read as the runs are submitted.
        keys: a run key for each item, as for with_key(), or a function that takes the
            workflow's arguments and returns the key. An item whose key is None has none.
        """
        _module_and_name(workflow)
        return SubmitMany(self, workflow, iterables, keys).run()

    @overload
    async def asubmit_many(
        self, workflow: Target[..., T], /, *iterables: Iterable[Any], keys: Keys = None
    ) -> list[Run[T]]: ...
    @overload
    async def asubmit_many(
        self, workflow: str, /, *iterables: Iterable[Any], keys: Keys = None
    ) -> list[Run[Any]]: ...

    async def asubmit_many(
        self, workflow: Any, /, *iterables: Iterable[Any], keys: Keys = None
    ) -> list[Run[Any]]:
        """Like submit_many(), but does not block the event loop.

        Another thread reads the items. If the call is cancelled, that thread submits the items
        that it has already read, and stops.

        workflow: as for submit_many().
        iterables: as for submit_many().
        keys: as for submit_many().
        """
        _module_and_name(workflow)
        call = SubmitMany(self, workflow, iterables, keys)
        import asyncio

        try:
            return await asyncio.to_thread(call.run)
        except asyncio.CancelledError:
            call.is_cancelled = True
            raise

    def send_event(
        self, key: str, value: object = None, *, idempotency_key: str | None = None
    ) -> str:
        """Sends an event to the oldest waiter for its key, and returns the event's id.

        It returns once a majority of the mesh has stored the event. If the key has no waiter,
        the event is kept for 7 days. It is sent only once, even if the request is retried.

        key: the key that the receiver passes to wait_for_event().
        value: anything that can be passed to a workflow.
        idempotency_key: deduplicates events that have the same key and idempotency key within 7
            days. By default, the key set by with_key().
        """
        from coflux._events._api import check_key

        check_key(key)
        workspace = self._find_workspace(create=True)
        source = f"the event {key!r} was given"
        body = {
            "workspaceId": workspace,
            "key": key,
            "pythonValue": _values.send(self._mesh, workspace, value, source, Uploads(self))[1],
            "idempotencyKey": idempotency_key or self._key,
        }
        reply = self._post_once("/api/send_event", body)
        if warning := reply.get("warning"):
            _log.warning("%s", warning)
        return str(reply["eventId"])

    async def asend_event(
        self, key: str, value: object = None, *, idempotency_key: str | None = None
    ) -> str:
        """Like send_event(), but does not block the event loop.

        key: as for send_event().
        value: as for send_event().
        idempotency_key: as for send_event().
        """
        return await _threads.to_thread(
            self.send_event, key, value, idempotency_key=idempotency_key
        )

    def delete_events(self, key: str, *, prefix: bool = False) -> int:
        """Deletes the unconsumed events with a key, and returns their number.

        key: as for send_event().
        prefix: whether to match all keys that start with key.
        """
        from coflux._events._api import check_key

        check_key(key)
        body = {"workspaceId": self._find_workspace(), "key": key, "prefix": prefix}
        return int(self._post_once("/api/delete_events", body)["count"])

    def with_key(self, key: str) -> Client:
        """Returns a client with a run key.

        A workflow's submissions with that key within 24 hours share one run, even across processes.

        key: any string, for example the date of a report.
        """
        client = copy.copy(self)
        client._key = key
        return client

    def with_retry_key(self, key: str | None) -> Client:
        """Returns a client for repeating one call that has raised OutcomeUnknown or
        IncompleteSubmission.

        The change is applied only once, even if the retry comes from another process. Pass the
        same arguments: if the first attempt was applied, the new ones are ignored.

        key: the exception's `retry_key`, which is valid for ten minutes after the first attempt.
            None raises ValueError, because no retry is safe then.
        """
        client = copy.copy(self)
        client._retry = _outcome.Retry(key)
        return client

    def with_priority(self, priority: int) -> Client:
        """Returns a client that submits with a priority: `client.with_priority(8).submit(ship, 7)`.

        priority: from 0 to 9. Otherwise, runs have the priority of their workflow, which is 5 by
            default.
        """
        client = copy.copy(self)
        client._priority = _checked_priority(priority)
        return client

    def with_refresh(self, *tasks: Target[..., Any] | str) -> Client:
        """Returns a client whose runs ignore cached results and replace them:
        `client.with_refresh().submit(report, day)`.

        It applies only to workflows that nodes serve, not to code from a notebook or script.

        tasks: the tasks to recompute, along with the cached tasks and workflows that call them.
            Each is "name", "module/name" or the task itself. By default, all are recomputed.
        """
        names = [f"{t.module}/{t.name}" if isinstance(t, Target) else t for t in tasks]
        for name in names:
            if not isinstance(name, str):
                raise TypeError(f"with_refresh() takes tasks or their names, not {name!r}")
        client = copy.copy(self)
        client._refresh = names
        return client

    def with_labels(self, **labels: object) -> Client:
        """Returns a client that labels the runs it submits:
        `client.with_labels(customer=4711).submit(ship, 7)`.

        labels: names and values, as for label().
        """
        client = copy.copy(self)
        client._labels = {
            name: text for name, text in {**self._labels, **encode_labels(labels)}.items() if text
        }
        return client

    def run(self, run_id: str) -> Run[Any]:
        """Returns an existing run.

        Inside a run, `Client()` needs no address or token for the status and the result of a run in the
        same workspace. It raises LookupError at once if that has no such run.

        run_id: its id.
        """
        if _context.active() and not self._has_arguments:
            if (run := _own_runs.find(self, str(run_id))) is not None:
                return run
        return Run(self, str(run_id))  # another type would fail the poll for all runs

    def get_state(self, name: str, default: Any = None) -> Any:
        """Returns the committed value of a State, without waiting for its lock.

        name: the name of the state.
        default: what to return if it has no value.
        """
        _state.check_name(name)
        try:
            workspace = self._find_workspace()
        except LookupError:
            return default  # the first submission creates the workspace
        path = urllib.parse.quote(f"/topics/workspaces/{workspace}/state/{name}")
        current = self._request("GET", path)["current"]
        if current is None:
            return default
        content = current["content"]
        _values.warn_if_masked(content, "the state")
        return _values._value(self._mesh, content["value"], content.get("exact"))

    def set_state(self, name: str, value: object) -> None:
        """Sets the value of a State. It raises RuntimeError while a run holds the lock.

        name: the name of the state.
        value: the new value, as for State.set().
        """
        _state.check_name(name)
        workspace = self._find_workspace(create=True)
        _, encoded = _values.send(
            self._mesh, workspace, value, f"the state {name!r} was given", Uploads(self)
        )
        self._post_once(
            "/api/set_state", {"workspaceId": workspace, "name": name, "pythonValue": encoded}
        )

    def delete_state(self, name: str) -> None:
        """Deletes the value of a State, so that workflows get the default or the inherited value.

        It raises LookupError if there is no value, and RuntimeError while a run holds the lock.

        name: the name of the state.
        """
        self._post_once("/api/delete_state", {"workspaceId": self._find_workspace(), "name": name})

    def costs(
        self,
        by: str = "workflow",
        *,
        since: str | datetime.timedelta | datetime.date | None = None,
        workflow: str | None = None,
    ) -> list[_costs.Cost]:
        """Returns the resource usage of runs, sorted by CPU time, highest first.

        by: what to group by: "workflow", "task", "run", "person", "node", "label", or "label:NAME"
            for one label.
        since: only runs started within this period, such as "7d", or since this time. By default,
            the last 30 days.
        workflow: only runs of this workflow, by name or as "module/name".
        """
        return _cost_report.fetch(
            self,
            by,
            since=None if since is None else _cost_report.milliseconds(since),
            workflow=workflow,
        )

    def _run_url(self, run_id: str) -> str:
        query = urllib.parse.urlencode({"workspace": self._workspace})
        return f"{self._mesh.url}/#/run/{urllib.parse.quote(run_id)}?{query}"

    def _schemas(self, workspace: str, module: str, name: str) -> dict[str, dict[str, Any]]:
        """Returns the schemas of a workflow's parameters, in order."""
        return {
            parameter["name"]: parameter.get("schema") or {}
            for parameter in self._parameters(workspace, module, name)
        }

    def _parameters(self, workspace: str, module: str, name: str) -> list[dict[str, Any]]:
        """Returns the parameters with which a workflow is registered."""
        known = {} if self._known_parameters is None else self._known_parameters
        path = urllib.parse.quote(f"/topics/workspaces/{workspace}/workflows/{module}/{name}")
        if path not in known:
            try:
                known[path] = self._request("GET", path)["parameters"] or []
            except LookupError:
                return []  # the submission will report the error
        return known[path]

    def _request(self, method: str, path: str, body: Any = None, **options: Any) -> Any:
        """Calls Mesh.request, and gives API errors the built-in class for their cause."""
        try:
            return self._mesh.request(method, path, body, **options)
        except Refusal as refusal:
            raise self._error(refusal) from refusal

    def _error(self, refusal: Refusal) -> _errors.ClientError:
        if refusal.status < 500:
            # The workspace may have been archived and its name reused.
            self._mesh.workspace_id = ""
        error_type: type[Exception] = RuntimeError
        message = str(refusal)
        if refusal.code == "no_quorum":
            error_type = ConnectionError
            remedy = "a majority must be up; 'coflux nodes' shows which nodes are missing"
            if isinstance(refusal.details, dict) and refusal.details.get("fullDisks"):
                remedy = "free up disk space there, and the mesh resumes automatically"
            cause = refusal.message.removesuffix(f"; {_errors.MAY_BE_APPLIED}")
            message = f"{cause}: {remedy}"
        elif refusal.code == "not_found":
            error_type = LookupError
        elif isinstance(refusal.details, dict) and any(
            "rguments" in field for field in refusal.details
        ):
            error_type = TypeError
        error = refusal.as_error(error_type, message)
        error.__cause__ = refusal
        return error

    def _post_once(
        self, path: str, body: dict[str, Any], pending: PendingOutcome | None = None
    ) -> Any:
        """Sends an idempotent POST: the mesh deduplicates it by request id."""
        if _django_tests.lack_mesh():
            raise RuntimeError(
                "a Client cannot change a real mesh from Django's tests, whose database its nodes do"
                " not use. Use the pytest fixture coflux_mesh, or replace the client with a mock"
            )
        if retry := self._retry:
            retry.check_unused()
            reply = self._post_with_key(path, body, retry.key, pending)
            retry.succeeded = path != "/api/create_workspace"  # which precedes the actual write
            return reply
        started_at = time.time()
        try:
            key = _outcome.new_key(int(started_at * 1000))
            return self._post_with_key(path, body, key, pending)
        except RuntimeError as exc:
            mesh_time = _expired_at(exc)
            if (
                mesh_time is None
                or isinstance(exc, _errors.OutcomeUnknown)
                and time.time() - started_at > 60
            ):
                raise
            # A fresh id expired, so the clocks differ. Nothing was executed; retry with the mesh's
            # time.
            return self._post_with_key(path, body, _outcome.new_key(mesh_time), pending)

    def _post_with_key(
        self, path: str, body: dict[str, Any], key: str, pending: PendingOutcome | None = None
    ) -> Any:
        body["requestId"] = _outcome.request_id(key, path, body)
        try:
            is_retry = self._retry is not None
            return self._request("POST", path, body, unknown=is_retry, pending=pending)
        except _errors.OutcomeUnknown as exc:
            if _expired_at(exc) is None:
                exc.retry_key = key
            else:
                exc.args = ("the retry key has expired, so check the first attempt's outcome",)
            raise

    def _find_workspace(self, create: bool = False) -> str:
        """Returns the id of the workspace, and discovers the other nodes."""
        workspace_id = self._mesh.workspace_id  # another thread may reset it at any time
        if not workspace_id:
            workspace_id = self._existing_workspace()
            if not workspace_id and create:
                try:
                    workspace_id = self._post_once(
                        "/api/create_workspace", {"name": self._workspace}
                    )["id"]
                except RuntimeError:
                    workspace_id = (
                        self._existing_workspace()
                    )  # another client may have created it first
                    if not workspace_id:
                        raise
            if not workspace_id:
                raise _errors.not_found(f"workspace {self._workspace} does not exist")
            self._mesh.workspace_id = workspace_id
            self._mesh.discover_nodes()
        return workspace_id

    def _existing_workspace(self) -> str:
        workspaces = self._request("GET", "/topics/workspaces")
        return next(
            (
                key
                for key, workspace in workspaces.items()
                if workspace["name"] == self._workspace and workspace["state"] != "archived"
            ),
            "",
        )

    def _run_statuses(
        self, runs: Sequence[str], wait: float = 0, call: Call | None = None
    ) -> dict[str, Any]:
        body = {
            "workspaceId": self._find_workspace(),
            "runIds": runs,
            "timeoutMs": int(wait * 1000),
        }
        return self._request("POST", "/api/await_runs", body, wait=wait, call=call)["runs"]  # type: ignore[no-any-return]


def _module_and_name(workflow: object) -> tuple[str, str]:
    if isinstance(workflow, Target):
        return workflow.module, workflow.name
    if not isinstance(workflow, str) or "/" not in workflow:
        raise ValueError(f'{workflow!r} is not a valid workflow name: use "module/name"')
    module, _, name = workflow.rpartition("/")
    return module, name


def _positional_schemas(schemas: dict[str, Any], names: list[str]) -> list[dict[str, Any]]:
    """Returns the schema of each of the caller's parameters. A stub may have other names."""
    by_position = dict(zip(names, schemas.values()))
    return [schemas.get(name, by_position.get(name, {})) for name in names]


def _refuses_pickles(exc: _errors.ClientError) -> bool:
    # In released nodes, only the message tells this refusal from others.
    return exc.code == "forbidden" and "is a Python object" in str(exc)


def _options(workflow: Target[..., Any]) -> dict[str, object]:
    """Returns the options that override the registered ones, in the HTTP API's format."""
    options: dict[str, Any] = dict.fromkeys(workflow.changed)  # None disables an option
    for name, value in workflow.wire().items():
        if workflow.stub or name in workflow.changed:
            if name in ("cache", "defer", "retries"):
                value = {_camel(key): part for key, part in value.items()}  # type: ignore[attr-defined]
            options[_camel(name)] = value
    return options | _stub_cache.request_fields(workflow, options)


def _camel(name: str) -> str:
    first, *others = name.removesuffix("_ms").split("_")
    return first + "".join(map(str.capitalize, others))


# The keys of a configuration file. The last ones are used only by Coflux 0.11.
_SETTINGS = (
    "host", "project", "token", "workspace", "output", "secure", "modules", "worker", "blobs",
    "team", "log_level", "logs", "metrics", "server", "session",
)  # fmt: skip


def _settings() -> dict[str, Any]:
    """Returns the settings as the CLI reads them: the environment overrides the file."""
    settings: dict[str, Any] = {}
    path = os.environ.get("COFLUX_CONFIG") or "coflux.toml"
    if os.path.exists(path):
        with open(path, "rb") as file:
            settings = _toml.parse(path, file.read())
        for name in settings:
            if name.lower() not in _SETTINGS:
                raise ValueError(
                    f"{path} has an unknown key {name!r}: valid keys are {', '.join(_SETTINGS[:9])}"
                )
        settings = {name.lower(): value for name, value in settings.items()}
    for name in ("host", "workspace", "project", "token", "secure"):
        if os.environ.get(f"COFLUX_{name.upper()}"):
            settings[name] = os.environ[f"COFLUX_{name.upper()}"].strip("\ufeff\r\n")
    if "secure" in settings:
        secure = str(settings["secure"]).lower()
        if secure not in ("true", "false", "1", "0"):
            raise ValueError(f"COFLUX_SECURE is {secure!r}: it must be true or false")
        settings["secure"] = secure in ("true", "1")
    return settings


def _expired_at(exc: Exception) -> int | None:
    """Returns the mesh's time in milliseconds, if it has refused a request id as expired."""
    return exc.__cause__.expired_at if isinstance(exc.__cause__, Refusal) else None
