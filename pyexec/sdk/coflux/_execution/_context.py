"""The current execution: how the public API reaches the runtime without importing it."""

from __future__ import annotations

import contextvars
import os
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import AbstractContextManager
    from typing import Any

    from coflux._durable._history import History
    from coflux._durable._shared_loop import SharedLoop
    from coflux._execution._interfaces import (
        CallGroup,
        Clock,
        InlineStep,
        Local,
        Logger,
        Parts,
        Remote,
        Requester,
        Serializer,
        Submitter,
        Waiter,
    )

group_id: contextvars.ContextVar[int | None] = contextvars.ContextVar("coflux_group", default=None)

# How long a wait may take before the execution is suspended. None means forever.
suspense_timeout_ms: contextvars.ContextVar[int | None] = contextvars.ContextVar(
    "coflux_suspense_timeout", default=None
)

# Set while arguments are serialized whose JSON other programs may read, so it must be complete.
keeps_json: contextvars.ContextVar[bool] = contextvars.ContextVar("coflux_json", default=False)

# Set while consecutive calls share a process.
shared_loop: contextvars.ContextVar[SharedLoop | None] = contextvars.ContextVar(
    "coflux_shared_loop", default=None
)

# Set while the function of a task runs in its caller's process.
inline_step: contextvars.ContextVar[InlineStep | None] = contextvars.ContextVar(
    "coflux_inline_step", default=None
)

# Set while a node imports the user's modules. It receives the name of each target that they call.
on_import_call: Callable[[str], None] | None = None

# Set by 'coflux fix'. It returns [the recorded result] of a call, or [].
find_recorded_result: Callable[[Any, Any, Any, bool], list[Any]] | None = None

# Set while a test uses the fixture coflux_mesh.
has_test_mesh = False

# Imports and returns the class of the backend for joblib. coflux/__init__.py sets it.
load_joblib_backend: Callable[[], Callable[..., object]]

_current: Parts | None = None
# Replaces _current where executions share a process: with share_process, and under pytest.
_per_thread: contextvars.ContextVar[Parts | None] | None = None
_load_local: Callable[[], Local] | None = None

# Outside of a run, calls are sent to a mesh through `caller` while a call or a map is being
# submitted, and through `connection` after connect().
caller: contextvars.ContextVar[CallGroup | None] = contextvars.ContextVar(
    "coflux_caller", default=None
)
connection: Remote | None = None

# Context manager factories that the runtime enters around each call of a user's function, in the
# calling thread: steps, items of a batch, and trigger polls. The first one is the outermost.
call_hooks: list[Callable[[], AbstractContextManager[object]]] = []

# What the project's setup function or a decorator has found wrong. Discovery reports it.
setup_warnings: list[str] = []
# Functions that return more such warnings, once all modules are imported.
setup_checks: list[Callable[[], list[str]]] = []
# The setup may have the import forked even if that is unsafe, or add advice to the refusal.
force_fork = False
fork_advice = ""


class EndAttempt(BaseException):
    """Suspends the attempt for delay_ms, or cancels it if that is None. Its process may go on."""

    def __init__(self, delay_ms: int | None) -> None:
        self.delay_ms = delay_ms


class RequestInterrupted(Exception):
    """The node has refused a request, because the workflow has to clean up."""


def set_local_loader(load: Callable[[], Local]) -> None:
    """Registers the function that imports and returns the context for code outside of a run."""
    global _load_local
    _load_local = load


def local() -> Local:
    assert _load_local is not None  # coflux/__init__.py sets it
    return _load_local()


def use_threads(variable: contextvars.ContextVar[Any]) -> None:
    """Makes the current execution a property of each thread or task, which sets the variable itself."""
    global _per_thread
    _per_thread = variable


def enter(context: Parts) -> None:
    global _current
    if _per_thread is None or _per_thread.get() is not context:
        _current = context


def leave() -> None:
    global _current
    _current = None


def entered() -> Parts | None:
    return _current if _current is not None or _per_thread is None else _per_thread.get()


def active() -> bool:
    # A process forked by user code shares the descriptors but is not the execution.
    context = _current or entered()
    return context is not None and context.channel.pid == os.getpid()


def remote() -> Remote | None:
    """Returns the object that sends calls to a mesh outside of a run, or None for local calls."""
    found = caller.get() or connection
    return found if found is not None and found.pid == os.getpid() else None


def logger() -> Logger:
    """Returns the part for logging, which also works in processes forked by user code."""
    context = entered()
    return local() if context is None else context.logs


def running() -> Parts | None:
    """Returns the current execution if active() is true, and otherwise None."""
    context = _current or entered()
    return context if context is not None and context.channel.pid == os.getpid() else None


def link() -> Requester:
    """Returns the part that sends requests, or its stand-in outside of a run."""
    context = _current or entered()
    if context is None or context.channel.pid != os.getpid():
        return local()
    return context.link


def waits() -> Waiter:
    """Returns the part that waits for handles, or its stand-in outside of a run."""
    context = _current or entered()
    if context is None or context.channel.pid != os.getpid():
        return local()
    return context.waits


def values() -> Serializer:
    """Returns the part that serializes values, or its stand-in outside of a run."""
    context = _current or entered()
    if context is None or context.channel.pid != os.getpid():
        return local()
    return context.values


def history() -> History | None:
    """Returns the history, in a step of a durable run."""
    context = _current or entered()
    if context is None or context.channel.pid != os.getpid():
        return None
    return context.replay.history


def execution() -> Parts:
    """Returns the current execution, where active() is known to be true."""
    context = _current or entered()
    if context is None or context.channel.pid != os.getpid():
        raise RuntimeError("this process is not, or no longer, running a task or workflow")
    return context


def submitter() -> Submitter:
    """Returns the current execution, or the context of a connected program's call or map."""
    context = _current or entered()
    if context is None or context.channel.pid != os.getpid():
        return caller.get() or execution()
    return context


def running_inline() -> InlineStep | None:
    """Returns the inline step that this thread or coroutine belongs to, if that is known."""
    context = entered()
    return None if context is None else inline_step.get() or context.inline.sole_step


def thread_starter() -> InlineStep | None:
    """Returns the running inline step that has started this thread, or None.

    A pool's thread may also work for the caller. That is known only if it has the caller's variables.
    """
    threading = sys.modules.get("threading")
    if threading is None or inline_step in contextvars.copy_context():
        return None
    step: InlineStep | None = vars(threading.current_thread()).get("_coflux_step")
    return step if step is not None and step.is_running else None


def refuse_inline(action: str) -> None:
    """Raises an error in an inline step, for something that belongs to its caller's history."""
    context = entered()
    if context is None or context.inline.steps is None:
        return
    if (step := running_inline() or thread_starter()) is not None:
        raise step.refusal(action)


def report_call(name: str) -> None:
    """Reports a call that is made outside of a run."""
    if on_import_call is not None:
        on_import_call(name)


def keeping_json(serialize: Callable[..., list[Any]], *args: object) -> list[Any]:
    """Calls a function while keeps_json is set."""
    token = keeps_json.set(True)
    try:
        return serialize(*args)
    finally:
        keeps_json.reset(token)


def with_hooks(function: Callable[..., Any], *args: Any) -> Any:
    """Calls a function inside of the call hooks."""
    from contextlib import ExitStack

    with ExitStack() as stack:
        for hook in list(call_hooks):
            stack.enter_context(hook())
        return function(*args)


def clock() -> Clock:
    """Returns the source of the current time."""
    context = entered()
    return time if context is None else context.process.clock


def in_event_loop() -> bool:
    """Reports whether this thread is running an event loop, without importing asyncio."""
    asyncio = sys.modules.get("asyncio")
    try:
        return asyncio is not None and asyncio.get_running_loop() is not None
    except RuntimeError:
        return False


def variables_for_call() -> contextvars.Context:
    """Returns a copy of the context variables, for a call that must not affect the next one."""
    variables = contextvars.copy_context()
    if (decimal := sys.modules.get("_decimal")) is not None:  # its context is changed in place
        variables.run(decimal.setcontext, decimal.getcontext().copy())
    return variables
