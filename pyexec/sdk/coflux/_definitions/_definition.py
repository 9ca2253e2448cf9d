"""What a decorator has defined: a function and its options.

Stored pickles contain the names of these attributes. Those of an instance, in their order, are also
part of the cache keys of sent code, so a new attribute has its default on the class.
"""

from __future__ import annotations

from coflux._parameters import Parameters, is_generator_function

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from coflux._options import Options
    from coflux._triggers import Source


class _Default(str):
    """A default that can be told from an equal argument."""


ONCE_WINDOW = _Default("23h")  # many providers forget an idempotency key after a day


class Definition:
    """The part of a Target that its options set or depend on."""

    __name__: str
    __qualname__: str
    name: str
    module: str
    fn: Callable[..., Any]
    kind: str  # task | workflow
    parameters: Parameters
    options: Options
    stub: bool  # declares a function that is defined elsewhere
    limits: dict[str, int]  # resource limits of its processes
    shared: list[tuple[str, dict[str, object]]]  # named concurrency and rate limits
    needs: dict[str, int | float]  # the node resources that each execution reserves
    secrets: tuple[str, ...]  # names of the secrets set in its executions' environment
    schedule: dict[str, object] | None
    schedules: list[dict[str, Any]] | None = None  # set instead of schedule, for a list
    on: Source | None  # its trigger
    watch: dict[str, object] | None  # alerting options
    share: list[str]  # the groups that may start it at the desk
    strict: bool  # a durable run fails if its replay diverges
    keep_limits: bool | None = None  # whether it keeps its concurrency limits through long waits
    once = ""  # the template of the key that its effect has
    once_compare: tuple[str, ...] | None = None  # the parameters that calls with one key share
    once_window = 0  # how long it may send its idempotency key again, in milliseconds
    stops_callers = False  # on_unknown="stop"
    # The class has the values for stored pickles that lack these two attributes.
    has_old_defaults = True  # see _legacy/defaults.py
    has_free_retries = False  # RetryAfter uses none of its retries
    has_default_cleanup = False  # it may have nothing to clean up
    cleanup_ms = 0  # how long it may clean up after a cancellation or a timeout
    reuse: int  # max calls per process; 0 disables reuse
    shared_calls = 0  # max concurrent calls per process; 0 gives each its own
    inline = False  # a direct call in a durable run uses its caller's process
    process_group = ""  # targets with the same group reuse each other's processes
    # The format of its arguments, the function of its Celery or Django task, and the number of
    # arguments that the framework passes first.
    wrapped_task: tuple[str, Callable[..., Any], int] | None = None
    _manifest_fields: dict[str, object] | None = None  # what an integration adds to the manifest
    linger: float | None  # seconds that threads may run after the result; None is the node default
    refusal: str  # why it cannot run in its own process, with advice; "" if it can

    def _wrap(self, fn: Any, kind: str, name: str | None) -> None:
        if not callable(fn) and not isinstance(fn, classmethod):
            raise TypeError(f"only functions can be tasks and workflows, not {type(fn).__name__}")
        # Like functools.update_wrapper, whose import would cost every process a millisecond.
        vars(self).update(getattr(fn, "__dict__", {}))
        for attribute in ("__module__", "__name__", "__qualname__", "__doc__"):
            setattr(self, attribute, getattr(fn, attribute, None))
        self.__wrapped__ = fn
        self.fn = fn
        self.kind = kind
        self.name = name or self.__name__ or type(fn).__name__
        self.refusal = _unsupported_reason(fn, kind, self.name)
        self.parameters = Parameters(_any_signature if self.refusal else fn)

    def _clear_options(self) -> None:
        self.limits = {}
        self.shared = []
        self.needs = {}
        self.secrets = ()
        self.schedule = None
        self.on = None
        self.watch = None
        self.share = []
        self.linger = None
        self.reuse = 0
        self.strict = False
        self.has_old_defaults = False
        self.has_free_retries = True

    def _check_recurrence(self) -> None:
        if "recurrent" in self.options.flags and is_generator_function(self.fn):
            raise TypeError(
                f"{self.name}: a {self.kind} with yield cannot be recurrent, as its result is a"
                " stream and never None. Call suspend() at the end of the function"
            )


def _unsupported_reason(fn: Any, kind: str, name: str) -> str:
    inner = fn
    while inner is not None:
        if isinstance(inner, Definition):
            return (
                f"it is already a {inner.kind}. Remove one of the decorators @{kind} and"
                f" @{inner.kind}"
            )
        inner = getattr(inner, "__wrapped__", None)
    if isinstance(fn, classmethod):
        return "it is a class method. Write a function outside of the class"
    if isinstance(fn, type):
        return "it is a class. Write a function that creates the object and returns it"
    if name == "<lambda>" or not hasattr(fn, "__name__") and name == type(fn).__name__:
        return f'it has no name. Give it one with @{kind}(name="...")'
    try:
        Parameters(fn)
    except ValueError:
        return "its signature cannot be determined. Write a function that calls it"
    return ""


def _any_signature(*args: object, **kwargs: object) -> None:
    pass
