"""continue_as_new: restarts a workflow as a new run."""

from __future__ import annotations

from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

ONLY_IN_WORKFLOW = (
    "continue_as_new() can only be called in a workflow. In a task, use a loop or recurrent=True,"
    " or make the task a workflow"
)


class ContinueAsNew(BaseException):
    """Unwinds a workflow function. `except Exception` does not catch it."""

    def __init__(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        super().__init__("continue_as_new() was called outside of a workflow")
        self.call = args, kwargs

    def __repr__(self) -> str:
        args, kwargs = self.call
        texts = [*map(repr, args), *(f"{name}={value!r}" for name, value in kwargs.items())]
        return f"continue_as_new({', '.join(texts)})"


def continue_as_new(*args: Any, **kwargs: Any) -> NoReturn:
    """Ends this run, and starts the workflow again as a new run, with the current code.

    The new run has nothing to replay, so a long or endless loop stays cheap. The caller of the
    first run gets the result of the last one. State is committed as if the function had returned,
    events that it has not received remain queued, and unfinished calls keep running.

    Like sys.exit(), it raises an exception that `except Exception` does not catch.

    `finally` blocks run. It fails if you catch it and return, in a task, and in a workflow that is
    writing a stream. In plain Python, the function is called again.

    * The result is not cached. The runs in between complete with the handle of the next, and are
      archived as usual.
    * Each run has its own logs, but alerts and `finished()` triggers fire only for the last.
    * The next run gets the same options and labels, and fresh retries.
    * State is unlocked. Concurrency limits are released, even with `keep_limits=True`.
    * To wait for unfinished calls, pass their handles as arguments. At most 100 earlier runs may
      have such calls.
    * Only the latest run can be rerun or repaired, and the first run follows it.

    args: the positional arguments of the new run.
    kwargs: its keyword arguments.
    """
    if _context.active():
        context = _context.execution()
        _context.refuse_inline("continue as new")
        target = context.function.workflow
        if target is None:
            raise RuntimeError(ONLY_IN_WORKFLOW)
        if context.streams.open_count or context.link.finished:
            raise RuntimeError(
                f"{target.name} cannot call continue_as_new() while it writes a stream, or after it"
                " has returned. Write the stream in a task"
            )
        packed = target.parameters.pack(target.name, args, kwargs)
        context.function.next_arguments = _context.keeping_json(
            context.values.serialize_call, packed, "continue_as_new() was given", True
        )
    raise ContinueAsNew(args, kwargs)


def requested_by(exc: BaseException) -> ContinueAsNew | None:
    """Returns the request that an exception is, or that is all that a task group has raised."""
    group: Any = exc
    if type(exc).__name__ == "BaseExceptionGroup" and len(group.exceptions) == 1:
        return requested_by(group.exceptions[0])
    return exc if isinstance(exc, ContinueAsNew) else None


def caught_error(name: str) -> RuntimeError:
    """Returns the error for a function that has returned after calling continue_as_new()."""
    return RuntimeError(
        f"{name} has called continue_as_new(), and then returned. Call it in the workflow's own"
        " thread, and use `except Exception:` around it instead of `except:` or `except"
        " BaseException:`"
    )


async def await_locally(function: Callable[..., Any], coroutine: Any) -> Any:
    """Awaits a call of an async workflow outside of a run, and the calls that continue it."""
    while True:
        try:
            return await coroutine
        except BaseException as exc:
            if (request := requested_by(exc)) is None:
                raise
        coroutine = function(*request.call[0], **request.call[1])
