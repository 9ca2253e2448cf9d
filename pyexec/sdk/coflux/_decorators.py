"""The decorators task, workflow and stub."""

from __future__ import annotations

__lazy_modules__ = ["coflux._definitions._arguments", "coflux._definitions._table"]

import os
import sys

from coflux import _schedules
from coflux._base import _package
from coflux._definitions._arguments import Arguments
from coflux._definitions._definition import ONCE_WINDOW as _ONCE_WINDOW
from coflux._definitions._table import OPTIONS
from coflux._execution import _context
from coflux._target import Target

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Mapping, Sequence
    from typing import Any, Literal, ParamSpec, Protocol, overload

    from coflux._base._generic import P, T, T_co
    from coflux._definitions._limits import Concurrency, Limits, Needs, Rates
    from coflux._options import Cache, Defer, Duration, Names, Retries, Streams, Tags
    from coflux._schedules import Schedule
    from coflux._triggers import Source

    class AsyncCall(Coroutine[Any, Any, T_co], Any):  # type: ignore[misc]
        """What an async target returns: a coroutine, or in synchronous code, the value itself."""

    # A function that returns Any matches every overload of a decorator. If their results differed,
    # mypy would no longer check the arguments of its calls, so only other checkers see AsyncCall.
    MYPY = False  # mypy treats this name as true

    class Decorator(Protocol):
        if not MYPY:

            @overload
            def __call__(
                self, fn: Callable[P, Coroutine[Any, Any, T]], /
            ) -> Target[P, T, AsyncCall[T]]: ...

        @overload
        def __call__(self, fn: Callable[P, Coroutine[Any, Any, T]], /) -> Target[P, T, Any]: ...
        @overload
        def __call__(self, fn: Callable[P, T], /) -> Target[P, T, T]: ...

    O = ParamSpec("O")  # noqa: E741  # the options

    class Decorators(Protocol[O]):
        if not MYPY:

            @overload
            def __call__(
                self, fn: Callable[P, Coroutine[Any, Any, T]], /
            ) -> Target[P, T, AsyncCall[T]]: ...

        @overload
        def __call__(self, fn: Callable[P, Coroutine[Any, Any, T]], /) -> Target[P, T, Any]: ...
        @overload
        def __call__(self, fn: Callable[P, T], /) -> Target[P, T, T]: ...  # type: ignore[overload-overlap]
        @overload
        def __call__(self, *args: O.args, **options: O.kwargs) -> Decorator: ...


_OPTION_NAMES: dict[str, tuple[str, ...]] = {}  # by decorator


def _optional_parentheses(factory: Callable[O, Decorator]) -> Decorators[O]:
    """Allows the decorator to be used with or without parentheses."""
    code: Any = getattr(factory, "__code__")
    valid_options = _OPTION_NAMES[factory.__name__] = code.co_varnames[: code.co_kwonlyargcount]

    def decorator(fn: Any = None, /, **options: Any) -> Any:
        for name in options:
            if name not in valid_options:
                raise TypeError(_unknown_option_message(factory.__name__, name))
            warn = OPTIONS[name].warn
            if warn and (problem := warn(options[name])):
                _warn_at_caller(f"@{factory.__name__}({name}={options[name]!r}) {problem}")
        decorate = _with_options(factory, factory.__name__, options)
        return decorate if fn is None else decorate(fn)

    for attribute in ("__module__", "__name__", "__qualname__", "__doc__"):
        setattr(decorator, attribute, getattr(factory, attribute))
    decorator.__wrapped__ = factory  # type: ignore[attr-defined]
    return decorator  # type: ignore[return-value]


def _warn_at_caller(text: str) -> None:
    """Adds a warning for discovery, with the location of the decorator."""
    frame = sys._getframe(2)
    text = f"{frame.f_globals.get('__name__')}, line {frame.f_lineno}: {text}"
    if text not in _context.setup_warnings:
        _context.setup_warnings.append(text)


def _with_options(factory: Callable[..., Decorator], kind: str, given: dict[str, Any]) -> Decorator:
    """Returns the decorator with the given options. kind is "task", "workflow" or "stub"."""
    if _package.OLD_DEFAULTS in os.environ:
        from coflux._legacy import defaults

        return defaults.decorator(factory, kind, given)  # type: ignore[no-any-return]
    return factory(**given)


_SAME_NODE_ERROR = (
    "same_node is only for tasks: a submitted workflow has no caller whose node it could share"
)


def _unknown_option_message(decorator: str, name: str) -> str:
    from coflux._base._foreign_names import option_hint

    if name == "same_node":
        return _SAME_NODE_ERROR
    other = "task" if decorator == "workflow" else "workflow"
    hint = option_hint(name, _OPTION_NAMES[decorator], _OPTION_NAMES[other], other)
    message = f"{decorator}() got an unexpected keyword argument {name!r}"
    return f"{message}: {hint}" if hint else message


@_optional_parentheses
def task(
    *,
    name: str | None = None,
    wait: bool | Names = False,
    cache: bool | Duration | Cache = False,
    retries: int | bool | Retries = 0,
    recurrent: bool = False,
    defer: bool | Defer = False,
    delay: Duration = 0,
    memo: bool | Names | None = None,
    requires: Tags | None = None,
    same_node: bool = False,
    timeout: Duration = 0,
    concurrency: Concurrency | None = None,
    keep_limits: bool | None = None,
    rate: Rates | None = None,
    needs: Needs | None = None,
    limits: Limits | None = None,
    linger: Duration | None = None,
    restart: bool = True,
    once: str | None = None,
    once_compare: Names | None = None,
    once_window: Duration | None = _ONCE_WINDOW,
    on_unknown: Literal["raise", "stop"] | None = None,
    lease: Duration = 0,
    secrets: Names = (),
    reuse_process: bool | int = False,
    share_process: int = 0,
    streams: Streams | None = None,
    inline: bool = False,
) -> Decorator:
    """Makes a function a task: a step that workflows and other tasks can call.

    Use it as `@task`, or with options: `@task(retries=3)`. In a run, each call gets its own
    process, on any node that serves the module.

    The function must be at the top level of a module, and can have any kind of parameters. Methods
    and classes are refused. If two have one name, only the last can be called, and the deploy
    warns.

    name: the name of the task; by default, the function's name.
    wait: parameters whose executions must have finished before the task starts; True means all of
        them.
    cache: reuse the result of an earlier call with equal arguments, if it is at most this old; True
        means any age. Changed code computes a new result.
    retries: how many times the task is retried after a failure; True means forever. The delay is
        5 to 10 seconds, and doubles up to 10 minutes. For finer control, pass Retries.
    recurrent: run the task again whenever it returns None.
    defer: if several calls are waiting to start, run only the newest one.
    delay: the time before the start, and between recurrences.
    memo: within a run, calls with equal arguments share one result. Names selects the arguments
        that must be equal; False overrides the workflow's setting.
    requires: tags that the node must provide.
    same_node: run the task on its caller's node, for example because the caller has left files
        there. It waits for a free slot on that node, and is lost if the node is lost before it
        starts.
    timeout: the time after which an attempt is terminated; 0 means no timeout.
    concurrency: named limits on the number of concurrent calls in the workspace:
        `{"warehouse": 3}`. All tasks and workflows that use a name share its limit.
        `{"customer:{customer_id}": 1}` is a separate limit for each value of the parameter
        customer_id.
    keep_limits: True keeps the concurrency limits while the task waits without a process, as in
        `suspense` or before a retry. Use it if a limit is a lock. False releases them, as does the
        default, but without a warning.
    rate: named rate limits on starts: `{"api": "10/m"}` or `{"api": "100/15m"}`, with s, m, h or d.
        Names work as for concurrency.
    needs: the resources that an execution reserves on its node, for example
        `{"gpu": 1, "memory": "8G"}`. It starts on a node where they are available. `{"gpu": 0.5}`
        shares a GPU with another execution. memory is also the memory limit, unless limits
        overrides it.
    limits: resource limits for each process of the task, for example
        `{"memory": "2G", "cpu": 60, "files": 1024}`. cpu is seconds of CPU time.
    linger: how long threads and exit handlers may continue after the function has returned, at
        least 5 seconds and at most until the timeout. By default, the node's --linger applies.
    restart: whether a durable workflow calls the task again when its node or process is lost. With
        False, the workflow gets ExecutionAbandoned or ExecutionCrashed, and retries do not apply to
        the loss.
    once: the key of an effect that must never repeat, such as `"charge:{order_id}"`, where order_id
        is a parameter. It is unique in the workspace. A later call with the same key waits for the
        first one or gets its result, and fails if its function or its arguments differ.
    once_compare: the parameters whose arguments must be equal in that later call; by default, all.
    once_window: how long after its first try a task with once= may send its idempotency key again.
        Choose less than the time for which the receiver remembers that key. After that, the
        outcome is unknown. None means no limit.
    on_unknown: what happens to the callers of a task with once= whose outcome is unknown. By
        default ("stop") they fail at once, so that no handler or clean-up acts on a guess. With
        "raise", they get an exception, which they must reconcile.
    lease: how long the task may continue while its node is disconnected, before it is killed and
        abandoned. 0 means ten seconds if another attempt would follow, otherwise an hour, and the
        task is only paused at first. In its first five seconds, a task always has ten seconds.
    secrets: names of secrets to provide to the function in os.environ. 'coflux secrets set' stores
        them in the mesh.
    reuse_process: run consecutive calls in the same process, which is much faster for short calls,
        and preserves module state: connections, models, caches, and also leaks. A number is the
        maximum number of calls per process; True means 10,000. A process exits after a failed call.
    share_process: run up to this many calls of an `async def` function concurrently in one process
        and event loop, which uses one slot. It is for calls that mostly wait, as for a web API.
    streams: the buffer size and idle timeout of its streams, for example `Streams(buffer=50)`.
    inline: in a durable run, run a direct call in its caller's process, which is fastest for many
        small steps. It takes no other option than retries, and cannot call tasks, ask or sleep
        durably. With submit() or map(), and in other runs, it is an ordinary task.
    """
    return _decorator("task", None, locals())  # the parameters, so add no variable before this


@_optional_parentheses
def workflow(
    *,
    name: str | None = None,
    wait: bool | Names = False,
    cache: bool | Duration | Cache = False,
    retries: int | bool | Retries = 0,
    recurrent: bool = False,
    defer: bool | Defer = False,
    delay: Duration = 0,
    memo: bool | None = None,
    requires: Tags | None = None,
    timeout: Duration = 0,
    cleanup: Duration | None = None,
    concurrency: Concurrency | None = None,
    keep_limits: bool | None = None,
    rate: Rates | None = None,
    needs: Needs | None = None,
    limits: Limits | None = None,
    linger: Duration | None = None,
    durable: bool = False,
    strict: bool | None = None,
    once: str | None = None,
    once_compare: Names | None = None,
    lease: Duration = 0,
    priority: int | None = None,
    expires: Duration | None = None,
    secrets: Names = (),
    streams: Streams | None = None,
    schedule: str | Schedule | Sequence[str | Schedule] | None = None,
    every: Duration | None = None,
    timezone: str | None = None,
    calendar: str | None = None,
    free_day: str | None = None,
    overlap: Literal["skip", "queue", "cancel", "allow"] | None = None,
    catch_up: Duration | None = None,
    jitter: Duration | None = None,
    on: Source | None = None,
    late_after: Duration | None = None,
    deadline: Duration | None = None,
    on_failure: str | None = None,
    share: Names = (),
    reuse_process: bool | int = False,
    share_process: int = 0,
) -> Decorator:
    """Makes a function a workflow: an entry point that can be submitted as a run.

    Use it as `@workflow`, or with options: `@workflow(durable=True)`. A call from a task or another
    workflow starts a separate run.

    name: the name of the workflow; by default, the function's name. To be submitted, it must
        contain only letters, digits, _ and -.
    wait: parameters whose executions must have finished before the workflow starts; True means all
        of them.
    cache: reuse the result of an earlier call with equal arguments, if it is at most this old; True
        means any age.
    retries: how many times the workflow is retried after a failure, as for a task.
    recurrent: run the workflow again whenever it returns None.
    defer: if several runs are waiting to start, run only the newest one.
    delay: the time before the start, and between recurrences.
    memo: whether calls with equal arguments share one result in the run, unless a task overrides
        it.
    requires: tags that the node must provide.
    timeout: the time after which an attempt is terminated; 0 means no timeout.
    cleanup: how long the workflow may call tasks after a cancellation or a timeout, such as "5m".
        Its current wait raises Interrupted, or CancelledError in an async function, so its
        `except` and `finally` blocks can undo its work. With 0, such calls are refused. The default
        is "5m" for a durable workflow without reuse_process or yield, and otherwise 0.
    concurrency: named limits on the number of concurrent calls, as for a task.
    keep_limits: True keeps the concurrency limits while the workflow waits without a process, as in
        a long sleep, a wait for an event, or before a retry. Use it if a limit is a lock. False
        releases them. The default is True for a durable workflow that has a limit of 1.
    rate: named rate limits on starts, as for a task.
    needs: the resources that an execution reserves on its node, as for a task.
    limits: resource limits for each process, as for a task.
    linger: how long threads and exit handlers may continue after the function has returned, as for
        a task.
    durable: when the node or process of the workflow is lost, call it again on another node. Its
        calls then return the results from before the loss, so completed steps do not run again. The
        run fails after three consecutive losses with no step completed in between. This applies to
        everything it calls, except tasks with restart=False.
    strict: whether a replay must make its earlier calls again before it starts a new one or
        returns. Otherwise, the run stops. Failures that the workflow has handled also stay failures
        when it is retried or rerun. It is the default of a durable workflow, and True implies
        durable=True. With False, a replay may repeat effects, so use it only if there are none.
    once: a key that only one run can have, as for a task. If that run has failed, a later one
        resumes it. It implies strict=True.
    once_compare: the parameters that are compared for once=, as for a task.
    lease: how long the workflow may continue while its node is disconnected, as for a task.
    priority: from 0 to 9; the default is 5. Runs with a higher priority start first, and so do
        their steps. A submission or a schedule can override it. A workflow that is called from a
        run inherits that run's priority.
    expires: how long after its planned time a run may still start, such as "10m". Otherwise, it is
        cancelled without running. It does not limit a run that has started, or its retries.
    secrets: names of secrets to provide to the function in os.environ, as for a task.
    streams: the buffer size and idle timeout of its streams, as for a task.
    schedule: when to start the workflow automatically, as a cron expression: "0 2 * * *" or
        "@daily", or in working days: "last working day at 18:00". For several schedules, pass a
        list of these strings, or of Schedule objects, which can have names and arguments.
    every: a fixed interval to use instead of a schedule, such as "15m".
    timezone: the time zone of the schedule, or of the trigger's `expect=`, for example
        "Europe/Berlin"; the default is UTC.
    calendar: the name of a calendar ('coflux calendars set'), which restricts the schedule, or the
        trigger's `expect=`, to working days.
    free_day: what to do when a start falls on a non-working day: "skip" it (the default), or start
        on the working day "before" or "after".
    overlap: what happens if the previous run has not finished: "skip" this one (the default),
        "queue" it, "cancel" the previous one, or "allow" both.
    catch_up: after an outage, the latest missed start is run if it is at most this old. The
        default is one hour; "all" runs every missed start.
    jitter: the maximum delay added to a start, so that schedules do not all start in the same
        second.
    on: the trigger that starts the workflow: `new_files(...)`, `new_mail(...)`, `new_rows(...)`,
        `finished(...)`, or a function with `@trigger`. The first parameter receives the event.
    late_after: how long after its planned time a run must have started. Otherwise, 'not-started'
        alerts fire.
    deadline: how long after its planned time a run must have finished. Otherwise, 'not-finished'
        alerts fire. A time of day such as "07:00" is in the schedule's zone, and also fires if the
        run has failed or has not started.
    on_failure: the workflow that is run when a run has failed after all retries: its name, or
        "module/name". Its argument is the notification that alerts send, a dict whose "events"
        list one or more failed runs with their arguments.
    share: the user groups that may start the workflow at the desk (self-service forms). A token
        with the role desk:office is in the group "office". "office:latest" lets that group view the
        latest scheduled result instead.
    reuse_process: run consecutive calls in the same process, as for a task.
    share_process: run up to this many calls concurrently in one process, as for a task. Not allowed
        for durable workflows.
    """
    options = dict(locals())  # the parameters, so this must be the first statement
    if memo is not None and not isinstance(memo, bool):
        raise TypeError(f"a workflow's memo must be True or False, not {memo!r}")
    options["strict"] = once is not None or (durable if strict is None else strict)
    options["durable"] = durable or options["strict"]
    calendar_settings: dict[str, object] = {}
    if on is not None:
        from coflux import _triggers

        if _triggers.has_expect_option(on):
            calendar_settings = _schedules.calendar_settings(timezone, calendar, free_day)
            if schedule is None and every is None:
                timezone = calendar = free_day = None
    options["schedule"] = _schedules.parse(
        schedule,
        every,
        timezone=timezone,
        overlap=overlap,
        catch_up=catch_up,
        jitter=jitter,
        calendar=calendar,
        free_day=free_day,
    )
    decorator = _decorator("workflow", None, options)
    return decorator if on is None else _triggers.with_trigger(on, decorator, calendar_settings)


def stub(
    module: str,
    *,
    name: str | None = None,
    type: str = "task",
    wait: bool | Names = False,
    cache: bool | Duration | Cache = False,
    retries: int | bool | Retries = 0,
    recurrent: bool = False,
    defer: bool | Defer = False,
    delay: Duration = 0,
    memo: bool | Names | None = None,
    restart: bool = True,
    same_node: bool = False,
) -> Decorator:
    """Declares a task or workflow of another module, which need not be installed here.

    The decorated function declares the parameters. Its body runs only outside of a run, for example
    in tests. A task is called with the stub's options, not with its own. A workflow is called with
    its registered options, except for those given here.

    module: the module that defines it, for example "shop.flows".
    name: its name in that module, if different from the function's name.
    type: "task" or "workflow".
    wait: as for a task.
    cache: as for a task.
    retries: as for a task.
    recurrent: as for a task.
    defer: as for a task.
    delay: as for a task.
    memo: as for a task.
    restart: as for a task.
    same_node: as for a task. Not allowed for workflows.
    """
    options = dict(locals())  # the parameters, so this must be the first statement
    del options["module"], options["type"]
    if not isinstance(module, str):
        raise TypeError(f"stub needs the name of the target's module, not {module!r}")
    if type not in ("task", "workflow"):
        raise ValueError(f"the type of a stub must be 'task' or 'workflow', not {type!r}")
    if same_node and type == "workflow":
        raise TypeError(_SAME_NODE_ERROR)
    return _with_options(lambda **given: _decorator(type, module, given), "stub", options)


def _decorator(kind: str, module: str | None, options: Mapping[str, Any]) -> Decorator:
    """Returns the decorator for the options of task, workflow or stub."""
    name = options["name"]
    arguments = Arguments(kind, options)

    def decorate(fn: Any) -> Any:
        target: Target[..., Any] = Target(fn, kind, name, module, arguments.call_options)
        arguments.store(target)
        return target

    return decorate
