"""Mesh, the value of the coflux_mesh fixture, and its runs."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from datetime import datetime, timezone
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from unittest import mock
from zoneinfo import ZoneInfo

from coflux._client import _values
from coflux._client._client import Client
from coflux._client._runs import Run, RunPoller
from coflux._errors import NondeterminismError
from coflux._options import milliseconds
from coflux._prompt import Prompt
from coflux._state import State
from coflux._target import Target
from coflux._testing import _moved_clock, _process_state, _questions, _redirection, _targets
from coflux._testing._clock import real_time
from coflux._testing._errors import ReplayError, StuckError
from coflux._testing._node import Node
from coflux._testing._session import GRACE_PERIOD, Session, Snapshot

if TYPE_CHECKING:
    from coflux._options import Duration

T = TypeVar("T")

_UNSET: Any = object()
_ROLES = ("read", "submit", "worker", "operate", "admin")
__tracebackhide__ = True  # pytest omits the frames of this module


class MeshRun(Generic[T]):
    """A run that a test has submitted."""

    def __init__(self, mesh: Mesh, run: Run[T], name: str) -> None:
        self._mesh, self._run, self._name = mesh, run, name
        self._outcome: dict[str, Any] | None = None
        self.id = run.id

    def result(self) -> T:
        """Waits for the run to finish, and returns its result or raises its exception.

        Time skips ahead whenever the mesh is idle. Raises StuckError if the run cannot finish.
        """
        client = self._mesh._client
        self._mesh._read.add(self.id)
        if self._outcome is None:
            self._mesh._wait_for(self)
            self._outcome = self._run._fetch_status()
        if (error := _values.failure(client._mesh, self._outcome)) is not None:
            if isinstance(error, NondeterminismError):
                self._mesh._session.raise_divergence()  # it names the line
            raise error from self._mesh._session.original_error(error) or error.__cause__
        value: T = _values.receive(client._mesh, self._outcome, client._find_workspace())
        return value

    def done(self) -> bool:
        """Returns whether the run has finished, once the mesh is idle. Does not skip time."""
        self._mesh._polled.add(self.id)
        self._mesh.wait_until_idle()
        return self._run._fetch_status()["result"] is not None

    def cancel(self, *, force: bool = False) -> bool:
        """Cancels the run and everything it has called. Returns False if it already finished.

        force: same as in Run.cancel().
        """
        return self._run.cancel(force=force)

    def __repr__(self) -> str:
        return f"<MeshRun {self.id} {self._name}>"


class Mesh:
    """The value of the `coflux_mesh` fixture: an empty workspace on a temporary node.

    The node makes all decisions, and the functions run in threads of the test's process.

    A wait fails with StuckError after `max_skips` time skips (2,000), after that many attempts of
    one step, or after `timeout` seconds of real time (60). A test may change both attributes.
    """

    max_skips: int = 2000
    timeout: float = 60.0

    def __init__(self, node: Node, fatal: tuple[type[BaseException], ...]) -> None:
        self._node = node
        self._runs: list[MeshRun[Any]] = []
        self._read: set[str] = set()  # the runs and steps whose failures the test has seen
        self._polled: set[str] = set()  # the runs whose done() the test has called
        with ExitStack() as stack:
            workspace = node.call("begin")
            stack.callback(node.call, "end")
            stack.enter_context(
                _redirection.client_settings(node.url, node.token, workspace["workspace"])
            )
            self._client = _Client(workspace["workspace_id"])
            self._admin = _Client(workspace["workspace_id"])  # set_role() does not affect it
            self._session = Session(node, self._admin, fatal)
            # These outlive the executions, which may use a client while they are unwound.
            stack.enter_context(_redirection.redirecting_clients(self._client, self._session.serve))
            stack.enter_context(
                _redirection.refusing_direct_calls(self._session.targets.replacements)
            )
            stack.enter_context(_redirection.recording_reads(self._read.add))
            stack.callback(self._session.close)
            self._cleanup = stack.pop_all()

    def run(
        self,
        workflow: Target[..., T],
        /,
        *args: Any,
        at: datetime | str | None = None,
        **kwargs: Any,
    ) -> T:
        """Runs a workflow or a task to completion, and returns its result or raises its exception.

        workflow: the workflow or task. The other arguments are passed to it.
        at: the run's scheduled_time(), as a datetime or in ISO 8601. Without a time zone, it is in
            the time zone of the workflow's schedule, or in UTC. The clock advances to that time.
            For the first run of a test, the clock can also move backward.
        """
        return self.submit(workflow, *args, at=at, **kwargs).result()

    def submit(
        self,
        workflow: Target[..., T],
        /,
        *args: Any,
        at: datetime | str | None = None,
        **kwargs: Any,
    ) -> MeshRun[T]:
        """Starts a run and returns immediately. No time is skipped until the test waits.

        workflow: as for run().
        at: as for run().
        """
        _targets.name_of(workflow, "submit")
        name = workflow.name
        scheduled_at = None if at is None else self._schedule(workflow, at)
        self._session.targets.extend_mocks()
        for target in (workflow, *args, *kwargs.values()):
            if isinstance(target, Target):
                self._session.serve(target)
        if problem := workflow.problem():
            raise TypeError(problem)
        if workflow.kind == "task":
            workflow, args, kwargs = self._wrap_in_workflow(workflow, args, kwargs), (), {}
        run = MeshRun(self, self._client.start(workflow, args, kwargs, scheduled_at), name)
        self._runs.append(run)
        return run

    def check_replay(
        self,
        workflow: Target[..., T],
        /,
        *args: Any,
        at: datetime | str | None = None,
        **kwargs: Any,
    ) -> T:
        """Like run(), but interrupts and resumes a durable workflow after each step.

        It raises ReplayError if a replay repeats, drops or changes a call, or the outcome differs.
        There is only one run, so tasks run, and mocks, answers and events are used, as often as in
        run().

        workflow: a durable workflow. The durable workflows that it calls are checked too.
        at: as for run().
        """
        _targets.name_of(workflow, "check_replay")
        if workflow.kind != "workflow" or not workflow.wire().get("durable"):
            file, line = _targets.definition_site(workflow)
            raise ReplayError(
                f"{workflow.name} ({file}:{line}) would not be resumed after a crash, and a retry"
                " would repeat its calls: declare it with @workflow(durable=True)"
            )
        self._session.checks_replay = True
        try:
            with _moved_clock.patch():
                return self.run(workflow, *args, at=at, **kwargs)
        finally:
            self._session.checks_replay = False
            self._session.raise_divergence()  # a divergence is the root cause of any other error

    def replace(
        self,
        target: Target[..., Any],
        function: Callable[..., Any] | None = None,
        /,
        *,
        return_value: Any = _UNSET,
        side_effect: Any = None,
    ) -> mock.Mock:
        """Replaces the function of a task, workflow or stub, and returns the replacement Mock.

        The options, such as retries and cache, still apply. So do submit() and map().

        target: the task, workflow or stub.
        function: the function to call instead.
        return_value: the result of every call. If no replacement is given, calls return None.
        side_effect: as for a Mock: an exception, a function, or a list with one result or
            exception for each attempt.
        """
        name = _targets.name_of(target, "replace")
        if (function is not None) + (return_value is not _UNSET) + (side_effect is not None) > 1:
            raise TypeError("replace() takes only one of a function, return_value and side_effect")
        if function is not None and not callable(function):
            raise TypeError(f"{function!r} is not a function: pass it as return_value=")
        replacement = self._session.targets.replacements[name] = mock.Mock(
            name=target.name,
            return_value=None if return_value is _UNSET else return_value,
            side_effect=side_effect if function is None else function,
        )
        return replacement

    def calls(self, target: Target[..., Any]) -> int:
        """Returns how many times a task or workflow, or its replacement, has run in this test.

        Retries and the items of a map count. Cache hits and the replays of a workflow do not.

        target: the task or workflow.
        """
        return self._session.targets.calls[_targets.name_of(target, "calls")]

    def answer(
        self,
        prompt: Prompt[Any] | str,
        value: object = _UNSET,
        /,
        *,
        side_effect: Iterable[object] | Callable[..., object] | None = None,
    ) -> None:
        """Answers a prompt's open questions, and any that are asked later in the test.

        prompt: the Prompt, or its template or title.
        value: the answer to each question. InputDismissed declines it.
        side_effect: instead of value, a list with one answer for each question, or a function that
            takes the placeholders as keyword arguments and returns the answer.
        """
        if (value is _UNSET) == (side_effect is None):
            raise TypeError("answer() takes either a value or side_effect")
        self._session.questions.answer(
            prompt, (lambda _: value) if side_effect is None else _questions.responder(side_effect)
        )

    def send_event(
        self, key: str, value: object = None, *, idempotency_key: str | None = None
    ) -> None:
        """Sends an event. If nothing is waiting for it yet, it is kept for 7 days of test time.

        It does not wait for a run to react. For that, call wait_until_idle().

        key: the key that the workflow waits for.
        value: anything that can be passed to a workflow.
        idempotency_key: as for Client.send_event().
        """
        self._client.send_event(key, value, idempotency_key=idempotency_key)

    def set_state(self, state: State[T] | str, value: T) -> None:
        """Sets the value of a State.

        state: the State or its name.
        value: the new value.
        """
        self._admin.set_state(state if isinstance(state, str) else state.name, value)

    def get_state(self, state: State[T] | str) -> T:
        """Returns the committed value of a State, or its default. For a name, the default is None.

        state: the State or its name.
        """
        name, default = (state, None) if isinstance(state, str) else (state.name, state.default)
        value: T = self._admin.get_state(name, default)
        return value

    def set_secret(self, name: str, value: str) -> None:
        """Sets a secret for the tasks and workflows that declare it.

        name: the name of the environment variable.
        value: at least 8 characters.
        """
        self._session.set_secret(name, value)

    def set_role(self, role: str) -> None:
        """Gives the rest of the test a token with a role, so that it is refused what production is.

        It applies to every Client, and to run(), submit(), check_replay(), send_event() and
        cancel(). The fixture's other methods keep all permissions.

        role: "read", "submit", "worker", "operate" or "admin". A test starts as "admin".
        """
        if role not in _ROLES:
            raise ValueError(f"{role!r} is not a role: use one of {', '.join(_ROLES)}")
        if role not in self._node.tokens:
            body = {"name": f"pytest-{role}", "role": role}
            self._node.tokens[role] = self._admin._request("POST", "/api/create_token", body)[
                "token"
            ]
        token = os.environ["COFLUX_TOKEN"] = self._node.tokens[role]
        self._client._mesh._headers["Authorization"] = f"Bearer {token}"
        self._client._mesh.refuses_pickles = False

    def unread_failures(self) -> list[str]:
        """Returns the failures that nothing has read, and so keeps them from failing the test.

        These are the failed calls whose errors no step has received, and the failed runs whose
        result or status the test has not requested. Each is a line such as "send: ValueError: no
        address", and is returned once. It first waits until the mesh is idle.
        """
        self.wait_until_idle()
        return self._take_unread()

    def _take_unread(self) -> list[str]:
        failures = self._node.call("failures", self._client._find_workspace())
        for call, text in list(self._session.stored_errors.items()):
            failures.append({"step": call.rpartition(":")[0], "text": text, "pending": ""})
        watched = self._read | self._polled
        unread = [
            failure
            for failure in failures
            if failure["step"] not in self._read and failure["pending"] not in watched
        ]
        self._read.update(failure["step"] for failure in unread)
        return [failure["text"] for failure in unread]

    def _finish_test(self) -> list[str]:
        """Returns the unread failures, after a grace period for the calls that are still running."""
        deadline = real_time() + GRACE_PERIOD
        for state in self._session.watch([]):
            if state.is_idle or real_time() > deadline:
                break
        return self._take_unread()

    def now(self) -> datetime:
        """Returns the time that coflux.now() would return in a run."""
        return datetime.fromtimestamp(self._session.clock.time(), timezone.utc)

    def wait_until_idle(self) -> None:
        """Waits until every run has finished or is waiting, without skipping time."""
        self.advance(0)

    def advance(self, duration: Duration) -> None:
        """Advances the clock, runs everything that becomes due, and waits until the mesh is idle.

        duration: such as 30 or "3d".
        """
        clock = self._session.clock
        remaining, end = milliseconds("duration", duration) / 1000, None
        for state, skip in self._watch([]):
            if not state.is_idle:
                continue
            end = end or clock.monotonic() + remaining
            remaining = end - clock.monotonic()
            if remaining <= 0 and (state.next_timer is None or state.next_timer > 0):
                return
            skip(remaining if state.next_timer is None else min(remaining, state.next_timer))

    def _wait_for(self, run: MeshRun[Any]) -> None:
        finished_at = None
        for state, skip in self._watch([run]):
            if state.finished:
                # Give calls that the run did not wait for a grace period to finish.
                finished_at = finished_at or real_time()
                if state.is_idle or real_time() - finished_at > GRACE_PERIOD:
                    return
            elif state.is_idle and state.next_timer is not None:
                skip(state.next_timer)
            elif state.is_idle and not state.may_wake:
                raise self._session.stuck_error(f"{run._name} can never finish", [run.id])

    def _watch(
        self, runs: list[MeshRun[Any]]
    ) -> Iterator[tuple[Snapshot, Callable[[float], None]]]:
        """Yields snapshots with a function that skips time. Raises failures and limit errors."""
        session, skips = self._session, 0
        session.attempts = 0
        elapsed, last = 0.0, real_time()

        def skip(seconds: float) -> None:
            nonlocal skips
            skips += 1
            session.skip(seconds)

        def limit_error(limit: str, attribute: str) -> StuckError:
            return session.stuck_error(
                f"{runs[0]._name if runs else 'the mesh'} is still running after {limit}",
                [run.id for run in runs or self._runs],
                f"If it is not in an endless loop, increase coflux_mesh.{attribute}.",
            )

        for state in session.watch([run.id for run in runs]):
            self._raise_failure()
            now = real_time()
            if not session.clock.paused and "pydevd" not in sys.modules:  # the IDE debugger
                elapsed += now - last
            last = now
            if not state.finished:
                if skips > self.max_skips:
                    raise limit_error(f"{self.max_skips} time skips", "max_skips")
                if session.attempts > self.max_skips:
                    raise limit_error(f"{self.max_skips} attempts of a step", "max_skips")
                if elapsed > self.timeout:
                    raise limit_error(f"{self.timeout:g} s of real time", "timeout")
            yield state, skip

    def _raise_failure(self) -> None:
        """Raises the test failure that an execution has reported, if any."""
        if (failure := self._session.take_failure()) is not None:
            for run in self._runs:
                if run._outcome is None:
                    run.cancel(force=True)  # the execution that has failed cannot clean up
            self._session.abandon_steps()
            raise failure

    def _schedule(self, workflow: Target[..., Any], at: datetime | str) -> int:
        """Moves the clock to a run's scheduled time, and returns that time in milliseconds."""
        if isinstance(at, str):
            at = datetime.fromisoformat(at.replace("Z", "+00:00"))
        elif not isinstance(at, datetime):
            raise TypeError(f"at must be a datetime or a string such as '2026-01-31', not {at!r}")
        schedules = workflow.schedules or [workflow.schedule or {}]
        zone, *others = {str(schedule.get("timezone") or "") for schedule in schedules}
        if others:
            if not isinstance(at.tzinfo, ZoneInfo):
                raise ValueError(
                    f"the schedules of {workflow.name} have different time zones: choose one with"
                    " at=datetime(..., tzinfo=ZoneInfo(...))"
                )
            zone = at.tzinfo.key
        if at.tzinfo is None:
            at = at.replace(tzinfo=ZoneInfo(zone) if zone else timezone.utc)
        if at.timestamp() <= 0:
            raise ValueError(f"at must be after the start of 1970, not {at}")
        clock = self._session.clock
        if at.timestamp() > clock.time():
            self.advance(at.timestamp() - clock.time() + 0.002)  # the node rounds to milliseconds
        elif not self._runs:
            clock.set(at.timestamp())
        scheduled_at = int(at.timestamp() * 1000)
        self._session.zones[scheduled_at] = zone
        return scheduled_at

    def _wrap_in_workflow(
        self, task: Target[..., T], args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Target[..., T]:
        """Returns a workflow that calls a task."""
        task.parameters.pack(task.name, args, kwargs)
        directory = os.getcwd()

        def call() -> T:
            _process_state.enter_directory(directory)  # a relative File is one of the test's
            return task.submit(*args, **kwargs).result()

        caller = _targets.make_target(call, "workflow", f"run_{task.name}_{len(self._runs) + 1}")
        self._session.targets.serve(caller)
        return caller

    def _close(self) -> None:
        self._cleanup.close()
        if (failure := self._session.take_failure()) is not None:
            raise failure


class _NoPoller(RunPoller):
    """Does not poll, because Mesh waits for its runs itself."""

    def add(self, run: Run[Any]) -> None:
        pass

    add_later = retain = add


class _Client(Client):
    """A client for the test's workspace."""

    def __init__(self, workspace_id: str) -> None:
        super().__init__()
        self._mesh.workspace_id = self._known_workspace_id = workspace_id
        self._poller = _NoPoller(self)
        self._scheduled_at: int | None = None

    def start(
        self, workflow: Target[..., T], args: Any, kwargs: Any, scheduled_at: int | None
    ) -> Run[T]:
        self._scheduled_at = scheduled_at
        return self.submit(workflow.with_requires(None), *args, **kwargs)

    def _find_workspace(self, create: bool = False) -> str:
        return self._known_workspace_id

    def _post_once(self, path: str, body: dict[str, Any], pending: object = None) -> Any:
        if path == "/api/submit_workflow" and self._scheduled_at is not None:
            body["at"] = self._scheduled_at
        return super()._post_once(path, body)
