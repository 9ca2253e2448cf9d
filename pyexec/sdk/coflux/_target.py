"""Targets: functions that run as separate executions when they are called from an execution.

Stored pickles refer to _imported, _changed and _blank, and to the attributes of Target, by name.
"""

from __future__ import annotations

__lazy_modules__ = ["coflux._definitions._arguments"]  # only programs with targets need the table

import sys

from coflux._base import _wire
from coflux._base._generic import C, Generic, P, T
from coflux._definitions import _registry
from coflux._definitions._arguments import cache_with_code, change, check_inline, encode
from coflux._definitions._definition import Definition
from coflux._execution import _context
from coflux._handles import Execution, hide_frames
from coflux._options import Options
from coflux._parameters import STUB_PREFIX, is_async, unwrapped

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence
    from types import FrameType
    from typing import Any, Literal, Protocol, TypeVar, overload

    from typing_extensions import Self

    from coflux._execution._interfaces import Submitter
    from coflux._options import Cache, Defer, Duration, Names, Retries, Streams, Tags

    A = TypeVar("A", contravariant=True)
    B = TypeVar("B", contravariant=True)
    R = TypeVar("R", covariant=True)

    # Targets that accept one and two positional arguments, for the signatures of map().
    class Unary(Protocol[A, R]):
        def submit(self, a: A, /) -> Execution[R]: ...

    class Binary(Protocol[A, B, R]):
        def submit(self, a: A, b: B, /) -> Execution[R]: ...

    # For a generic function, mypy infers Never as the type of the items. Any iterable matches this
    # protocol in that case, and none otherwise, because no other type is both a str and an int.
    class GenericItems(Protocol[A]):
        def __iter__(self) -> Iterator[Any]: ...
        def __format__(self, spec: A, /) -> str: ...  # type: ignore[override]
        def __reduce_ex__(self, protocol: A, /) -> Any: ...  # type: ignore[override]


# The attributes that a target reads from its function. Copies would change the digest of sent code.
_FORWARDED = ("__defaults__", "__kwdefaults__", "__annotate__", "__type_params__")


class _Annotations(dict[str, object]):
    """The annotations of Target, which give each instance those of its function instead."""

    def __get__(self, target: Any, owner: type | None = None) -> Any:
        return self if target is None else getattr(target.fn, "__annotations__", {})


class Target(Definition, Generic[P, T, C]):
    """A task or workflow: the object that the decorators return.

    Call it like the function. In a run, the call becomes a step, and returns the step's result or
    raises its exception. Outside of a run, the function simply runs in the process that calls it,
    unless that process has called connect().

    Calls that run in the caller's process differ from those in a run:

    * Retries, caches, timeouts and `concurrency=` have no effect. An option that is set with
      `with_delay()` or a similar method is ignored with a warning.
    * `task.map(items)` runs items sequentially in the caller's thread, so `breakpoint()` works.
      `task.submit(...)` uses threads.
    * A task receives the caller's objects instead of copies, and shares its process. In a run, it
      does not see what the caller has changed in module variables, `os.environ` or a random seed,
      and a `threading.Lock` does not exclude other calls: use `concurrency={"name": 1}`.
    * `sys.exit()` in a task ends the program. In a run, it ends only the task, whose result is
      `None`.
    * Nothing is replayed: after `suspend()`, a durable workflow repeats all its calls.
    * Secrets come from your shell's environment.
    """

    fn: Callable[P, T]
    original: Target[P, T] | None  # set on copies made by with_...
    changed: tuple[str, ...]  # the options that with_... has set
    defined_in_run = False  # it was defined by a running task or workflow

    if not TYPE_CHECKING:
        __annotations__ = _Annotations(__annotations__)

    def __init__(
        self,
        fn: Callable[P, T],
        kind: str,
        name: str | None,
        module: str | None,
        options: dict[str, Any],
    ) -> None:
        self._wrap(fn, kind, name)
        self.stub = module is not None
        self.module, importable = (module, False) if module else _registry.defining_module(fn)
        self.original = None
        self.changed = ()
        self._clear_options()
        defaults = Options(tuple(self.parameters.kinds))
        given = change(defaults, {} if self.refusal else options)
        self.options = self._complete_cache(given)
        self._check_recurrence()
        if importable:
            _registry.define(self)
        elif _context.active():
            self.defined_in_run = True
        elif self.stub:
            _registry.stubs[fn.__module__, self.module, self.name] = self

    @property
    def definition(self) -> dict[str, object]:
        """The target's manifest entry."""
        from coflux._definitions import _manifest

        return _manifest.describe_target(self)

    def wire(self, is_sent: bool = False) -> dict[str, object]:
        """Returns the enabled options in the format of submissions and manifests.

        is_sent: the call carries its code, whose digest is already part of a cache key. A second
            hash would differ between the client and the nodes.
        """
        options = encode(self.options)
        cache = self.options.cache
        if cache is not None and cache.code and (self.stub or not is_sent):
            options["cache"] = cache_with_code(self)
        return options

    def _complete_cache(self, options: Options) -> Options:
        """Decides whether a cache depends on the code. For a stub, only the mesh knows that code."""
        cache = options.cache
        if cache is None or cache.code is not None or self.stub:
            return options
        is_shared = bool(cache.namespace)  # with other code
        return change(options, {"cache": cache._with_code(not is_shared)})

    def _unpack(self, packed: Sequence[Any]) -> tuple[Sequence[Any], dict[str, Any]]:
        """Returns the args and kwargs with which a packed call runs the function."""
        if self.parameters.simple and not self.parameters.defaults:
            return packed, {}
        return self._resolve_placeholders(*self.parameters.unpack(self.name, packed))

    def _resolve_placeholders(self, args: Any, kwargs: Any) -> tuple[Any, Any]:
        if not self.parameters.has_placeholders():
            return args, kwargs
        from coflux._signatures import _placeholders

        return _placeholders.resolve(self.name, self.fn, self.parameters, args, kwargs)

    def submit(self, *args: P.args, **kwargs: P.kwargs) -> Execution[T]:
        """Starts a call and returns its handle immediately.

        Outside of a run and without connect(), the function runs in a thread of this process, and
        an exception that is never retrieved is logged. A workflow can then be submitted only by
        another workflow or task: Client.submit() starts a run.
        """
        if not _context.active():
            _context.report_call(self.name)
            if (remote := _context.remote()) is not None:
                sent: Execution[T] = remote.submit(self, args, kwargs)
                return sent
            from coflux._local import _local

            _local.check_submission(self)
            _local.warn_about_options(self, is_submission=True)
            call: Any = self
            return _local.LocalExecution(self.module, self.name, lambda: call(*args, **kwargs))
        return self._submit(args, kwargs)

    def _submit(self, args: Any, kwargs: Any, **extra: Any) -> Execution[T]:
        context = _context.submitter()
        problem = self.problem()
        if problem:
            raise TypeError(problem)
        label = f"{self.name}() was given"
        packed = self.parameters.pack(self.name, args, kwargs)
        isolation = None if "inline" in extra else context.isolation
        if isolation is not None:
            isolation.before_call(self, packed, extra.get("part"))
        canonical = self._needs_canonical_key(context)
        if self.stub or self.kind == "workflow":
            for_stub = self.stub and context.calls.serialize_for_stub
            serialize = for_stub or context.values.serialize_call
            arguments = _context.keeping_json(serialize, packed, label, canonical)
        else:
            arguments = context.values.serialize_call(packed, label, canonical)
        if _wire.has_generators:
            from coflux._calls import _passed_generators

            _passed_generators.check(self, [(args, kwargs)], extra.get("part"))
        handle = self._send(context, arguments, **extra)
        if isolation is not None:
            isolation.watch_call(handle, self, [packed], extra.get("part"))
        return handle

    def _submit_direct(self, args: Any, kwargs: Any, **extra: Any) -> Execution[T]:
        """Submits a call whose caller waits for it at once."""
        if self.inline and _context.active() and _context.execution().inline.submit is not None:
            extra["inline"] = True
        return self._submit(args, kwargs, **extra) if extra else self.submit(*args, **kwargs)

    def _submit_batch(
        self, calls: list[tuple[Any, ...]], settings: dict[str, object], part: dict[str, object]
    ) -> Execution[Any]:
        """Submits a batch of calls as one step. Only map() uses this."""
        context = _context.submitter()
        if context.isolation is not None:
            context.isolation.before_call(self, calls[0], part)
            context.isolation.check_passed(self, [calls], part)
        if settings.get("single"):
            packed: list[Any] = [value for (value,) in calls]
        else:
            packed = [self.parameters.pack(self.name, args, {}) for args in calls]
        (serialized,) = context.values.serialize_call(
            [packed], f"{self.name}() was given", self._needs_canonical_key(context)
        )
        if part["index"] == 0 and "name" not in part and _context.active():
            from coflux._calls import _identity

            first = packed[:1] if settings.get("single") else packed[0]
            part["hash"] = _identity.hash_values(
                _context.execution().values, first, context.replay.durable_run
            )
        arguments = [serialized, context.values.serialize(settings)]
        if _wire.has_generators:
            from coflux._calls import _passed_generators

            _passed_generators.check(self, ((args, {}) for args in calls), part)
        handle = self._send(context, arguments, items=len(calls), part=part)
        if context.isolation is not None:
            items = (self.parameters.pack(self.name, args, {}) for args in calls)
            context.isolation.watch_call(handle, self, items, part)
        return handle

    def _needs_canonical_key(self, context: Submitter) -> bool:
        """Reports whether the engine may match the call against other calls by its arguments.

        This is always true for a workflow, which may be registered with a cache.
        """
        options = self.options
        return bool(
            context.replay.durable_run
            or context.calls.memo
            or options.cache
            or options.memo
            or options.defer
            or self.kind == "workflow"
        )

    def _send(self, context: Submitter, arguments: list[Any], **extra: object) -> Execution[Any]:
        signature = self.parameters.signature
        params: dict[str, object] = {
            "module": self.module,
            "target": self.name,
            "type": self.kind,
            "arguments": arguments,
            "signature": STUB_PREFIX + signature if self.stub else signature,
            **extra,
        }
        if "part" in params and "items" not in params and _context.active():
            from coflux._calls import _identity

            part: Any = params["part"]
            part["hash"] = part.get("hash") or _identity.hash_arguments(arguments)
        group_id = _context.group_id.get()
        if group_id is not None:
            params["group_id"] = group_id
        if self.kind == "workflow":  # omitted options default to the registered ones
            params.update(dict.fromkeys(self.changed))
        send = context.calls.send
        params.update(self.wire(is_sent=send is not None))
        for argument in arguments:
            if "migrated" in argument:
                from coflux._serialization import _migrated_calls

                is_recorded = context.replay.durable_run or context.calls.memo or self.options.memo
                _migrated_calls.separate_cache_key(
                    params, bool(is_recorded), _context.execution().job.layouts
                )
                break
        if send is not None:
            sent: Execution[Any] = send(self, params)
            return sent
        if self.once:
            params["keyed"] = True  # a replay.CallHints
        execution = _context.execution()
        if "inline" in extra and execution.inline.submit is not None:
            submission = execution.inline.submit(self, params)
        else:
            submission = execution.calls.submit(params)
        return Execution(None, self.module, self.name, _submission=submission)

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> C:
        awaited = is_async(self.fn) and _is_awaited(sys._getframe(1))
        value: Any
        context = _context.running()
        if context is not None or _context.remote() is not None:
            if awaited:
                # A bad call raises immediately, as in plain Python.
                self.parameters.pack(self.name, args, kwargs)
                value = self._create_coroutine(args, kwargs, sys._getframe(1))
            else:
                history = None if context is None else context.replay.history
                if history is not None and history.would_block():
                    handle = self._submit_direct(args, kwargs, blocks=True)
                else:
                    handle = self._submit_direct(args, kwargs)
                try:
                    value = handle.result()
                except Exception as exc:
                    hide_frames(exc)
                    raise
        elif awaited and (found := self._recorded_result(args, kwargs, True)):
            value = found[0]
        elif awaited:
            from coflux import _continuation
            from coflux._local import _local

            _context.report_call(self.name)
            _local.warn_about_options(self)

            def start(*args: Any, **kwargs: Any) -> Any:
                args, kwargs = self._resolve_placeholders(args, kwargs)
                value = self.fn(*args, **kwargs)
                return _local.await_call(value) if hasattr(type(value), "cr_await") else value

            value = start(*args, **kwargs)
            if self.kind == "workflow" and hasattr(type(value), "cr_await"):
                value = _continuation.await_locally(start, value)
        else:
            value = self._call_locally(args, kwargs)
        return value  # type: ignore[no-any-return]

    if TYPE_CHECKING:

        @overload
        def map(
            self: Unary[A, R],
            a: Iterable[A] | GenericItems[A],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: Literal[False] = False,
        ) -> list[R]: ...
        @overload
        def map(
            self: Unary[A, R],
            a: Iterable[A] | GenericItems[A],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: bool,
        ) -> list[R | Exception]: ...
        @overload
        def map(
            self: Binary[A, B, R],
            a: Iterable[A] | GenericItems[A],
            b: Iterable[B] | GenericItems[B],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: Literal[False] = False,
        ) -> list[R]: ...
        @overload
        def map(
            self: Binary[A, B, R],
            a: Iterable[A] | GenericItems[A],
            b: Iterable[B] | GenericItems[B],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: bool,
        ) -> list[R | Exception]: ...
        @overload
        def map(
            self,
            a: Iterable[Any],
            b: Iterable[Any],
            c: Iterable[Any],
            /,
            *more: Iterable[Any],
            chunksize: int | None = None,
            return_exceptions: Literal[False] = False,
        ) -> list[T]: ...
        @overload
        def map(
            self,
            a: Iterable[Any],
            b: Iterable[Any],
            c: Iterable[Any],
            /,
            *more: Iterable[Any],
            chunksize: int | None = None,
            return_exceptions: bool,
        ) -> list[T | Exception]: ...

    def map(
        self,
        *iterables: Iterable[Any],
        chunksize: int | None = None,
        return_exceptions: bool = False,
    ) -> list[Any]:
        """Calls the target for each item in parallel, and returns the results in order.

        With several iterables, the function receives one item from each. It is an error if one ends
        while another has a length and items left. Pass a constant as `itertools.repeat(value)`.

        Each item gets its own step and process, up to 64 items. If there are more and they are
        fast, they are batched, with about one second of work per step.

        The items in a batch share a process. Each has its own working directory, but sees earlier
        changes to module variables. Async items also share an event loop, so a top-level
        `httpx.AsyncClient` works. If one leaves asyncio tasks running, they are cancelled, and the
        later items get their own steps.

        Workflows, stubs and tasks with `yield` are never batched. Neither are tasks with an option
        that applies per call: a cache, memoization, a rate limit, a CPU time limit, `wait`,
        `defer`, `delay`, `recurrent`, `once`, `share_process`, or a `concurrency` that refers to a
        parameter. Other limits apply to the whole step.

        chunksize: the number of items per step. With 1, every item gets its own process,
            regardless of the item count.
        return_exceptions: whether to return exceptions as results. Otherwise, map() raises the
            first one.
        """
        from coflux._parallel import _map

        token = _wire.unchanged.set({} if _map.runs_no_user_code(iterables) else None)
        try:
            return list(
                self.imap(*iterables, chunksize=chunksize, return_exceptions=return_exceptions)
            )
        except Exception as exc:
            hide_frames(exc)
            raise
        finally:
            _wire.unchanged.reset(token)

    if TYPE_CHECKING:

        @overload
        def imap(
            self: Unary[A, R],
            a: Iterable[A] | GenericItems[A],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: Literal[False] = False,
        ) -> Iterator[R]: ...
        @overload
        def imap(
            self: Unary[A, R],
            a: Iterable[A] | GenericItems[A],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: bool,
        ) -> Iterator[R | Exception]: ...
        @overload
        def imap(
            self: Binary[A, B, R],
            a: Iterable[A] | GenericItems[A],
            b: Iterable[B] | GenericItems[B],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: Literal[False] = False,
        ) -> Iterator[R]: ...
        @overload
        def imap(
            self: Binary[A, B, R],
            a: Iterable[A] | GenericItems[A],
            b: Iterable[B] | GenericItems[B],
            /,
            *,
            chunksize: int | None = None,
            return_exceptions: bool,
        ) -> Iterator[R | Exception]: ...
        @overload
        def imap(
            self,
            a: Iterable[Any],
            b: Iterable[Any],
            c: Iterable[Any],
            /,
            *more: Iterable[Any],
            chunksize: int | None = None,
            return_exceptions: Literal[False] = False,
        ) -> Iterator[T]: ...
        @overload
        def imap(
            self,
            a: Iterable[Any],
            b: Iterable[Any],
            c: Iterable[Any],
            /,
            *more: Iterable[Any],
            chunksize: int | None = None,
            return_exceptions: bool,
        ) -> Iterator[T | Exception]: ...

    def imap(
        self,
        *iterables: Iterable[Any],
        chunksize: int | None = None,
        return_exceptions: bool = False,
    ) -> Iterator[Any]:
        """Like map(), but yields each result as soon as it and all earlier ones are available.

        It consumes the items lazily, so they may come from an infinite generator or a stream.
        Unfinished calls are cancelled when the loop exits.

        A workflow that returns `task.imap(...)` delivers the results as a stream.

        chunksize: same as in map().
        return_exceptions: same as in map().
        """
        from coflux._calls import _progress
        from coflux._parallel import _iterables

        options = {"chunksize": chunksize is not None, "return_exceptions": return_exceptions}
        _iterables.check_options(self.name, self.parameters, len(iterables), options)
        iterables = _iterables.checked(self.name, iterables)
        total = _progress.map_total(iterables)
        results = self._start_map(iterables, total, chunksize, return_exceptions)
        return _progress.register_imap(results, total)

    def _start_map(
        self,
        iterables: tuple[Iterable[Any], ...],
        total: int | None,
        chunksize: int | None,
        return_exceptions: bool,
    ) -> Iterator[Any]:
        from coflux._parallel import _map

        if _context.active():
            _context.refuse_inline("call a task or workflow")
            return _map.ParallelMap(self, iterables, chunksize, return_exceptions).results(total)
        _context.report_call(self.name)
        if (remote := _context.remote()) is not None:
            return remote.imap(self, iterables, chunksize, return_exceptions)
        _map.check(self, chunksize)
        _map.suggest_connect(self.name)
        return self._map_locally(zip(*iterables), return_exceptions)

    def _map_locally(
        self, calls: Iterable[tuple[Any, ...]], return_exceptions: bool
    ) -> Iterator[T]:
        """Runs map() in the caller's thread, for debuggers and thread-bound connections."""
        from coflux._durable._shared_loop import SharedLoop

        own = SharedLoop()

        def call(args: tuple[Any, ...]) -> Any:
            token = _context.shared_loop.set(_context.shared_loop.get() or own)
            try:
                return self._call_locally(args, {})
            finally:
                _context.shared_loop.reset(token)

        try:
            for args in calls:
                try:
                    yield call(args)
                except Exception as exc:
                    if not return_exceptions:
                        raise
                    yield exc  # type: ignore[misc]
        finally:
            own.close()

    def _recorded_result(self, args: Any, kwargs: Any, awaited: bool) -> Any:
        """Returns [recorded result] under 'coflux fix', if there is one."""
        find = _context.find_recorded_result
        return find and find(self, args, kwargs, awaited)

    def _call_locally(self, args: Any, kwargs: Any) -> Any:
        """Runs a call outside of a run."""
        _context.report_call(self.name)
        if _context.in_event_loop() and is_async(self.fn):
            return self.submit(*args, **kwargs).result()  # run it in another thread's event loop
        if found := self._recorded_result(args, kwargs, False):
            return found[0]
        from coflux import _continuation
        from coflux._local import _invoke, _local

        _local.warn_about_options(self)

        def call() -> Any:
            return _invoke.run(self.fn, *self._resolve_placeholders(args, kwargs))

        try:
            while True:
                value = _local.call(call, self.kind == "workflow")
                if not isinstance(value, _continuation.ContinueAsNew):
                    return value
                args, kwargs = value.call
        except Exception as exc:
            _local.add_usage_note(exc)
            _local.add_secret_note(exc, self.secrets)
            if self.options.retries is not None and self.module == "__main__":
                _local.add_retries_note(exc, self.name)
            raise

    def _create_coroutine(self, args: Any, kwargs: Any, caller: FrameType) -> Any:
        """Returns the coroutine of a call. The execution fails if it never starts."""
        if not _context.active():
            return self._call_async(args, kwargs, None)
        from coflux._calls import _unawaited

        _context.refuse_inline("call a task or workflow")
        context = _context.execution()
        if context.function.is_workflow:
            from coflux._calls import _abandoned

            _abandoned.watch(context.pending)
        calls = context.pending.async_calls = context.pending.async_calls or _unawaited.Calls()
        call = calls.add(self.name, caller)
        call.coroutine = self._call_async(args, kwargs, lambda: calls.start(call))
        return call.coroutine

    async def _call_async(self, args: Any, kwargs: Any, on_start: Callable[[], None] | None) -> T:
        """Calls an async target.

        Like a coroutine, it starts when awaited and is cancelled with its task.
        """
        import asyncio

        if on_start is not None:
            on_start()
        handle = self._submit_direct(args, kwargs)
        try:
            return await handle
        except asyncio.CancelledError:
            handle.cancel()
            raise
        except Exception as exc:
            hide_frames(exc)
            raise

    def __set_name__(self, owner: type, name: str) -> None:
        is_method = self.__qualname__ == f"{owner.__qualname__}.{self.__name__}"
        if is_method and not self.refusal and not isinstance(self.fn, staticmethod):
            self.refusal = (
                "it is a method, and changes to its object would be lost with that process. Write"
                " a function outside of the class that takes its inputs as arguments and returns"
                " its result"
            )

    def __get__(self, instance: object, owner: type | None = None) -> Target[P, T, C]:
        if instance is None or not self.refusal:
            return self
        method: Any = type(self.submit)  # outside of a run it binds like any method
        return method(self, instance)  # type: ignore[no-any-return]

    def __reduce__(self) -> tuple[object, ...] | str:
        """Pickles the target by reference, like a function."""
        if self.original is not None:
            return _changed, (self.original, self.options, self.changed)
        if self.module == "__main__" and "cloudpickle" in sys._getframe(1).f_globals.get(
            "__name__", ""
        ):
            # joblib's processes do not import the script.
            return _blank, (), dict(vars(self))
        if self.stub or self.module == "__main__" and not self.refusal:
            # Pickled by name, like the script's functions.
            return self.__qualname__
        problem = self.problem()
        if problem:
            raise TypeError(problem)
        return _imported, (self.module, self.name)

    def __repr__(self) -> str:
        return f"<{self.kind} {self.module}/{self.name}>"

    if not TYPE_CHECKING:  # type checkers would accept any attribute

        def __getattr__(self, name):
            if name == "__globals__":  # it has the names that the annotations use
                return unwrapped(self.fn).__globals__
            # With the code of a coroutine or a generator, inspect would report the target as one. A
            # decorator above it would then return a coroutine, which a synchronous caller never runs.
            if name == "__code__" and not self.fn.__code__.co_flags & 0x2A0:
                return self.fn.__code__
            if name in _FORWARDED:
                return getattr(self.fn, name)
            if name == "__get_pydantic_core_schema__":  # a method would also apply to the class
                return lambda source, handler: handler.generate_schema(_as_function(self))
            if not name.startswith("_") and "kind" in vars(self):
                from coflux._base._foreign_names import method_hint

                if hint := method_hint(self.kind, vars(self).get("name"), name):
                    raise AttributeError(hint)
            return object.__getattribute__(self, name)  # raises the usual error

    def with_cache(self, cache: bool | Duration | Cache) -> Self:
        """Returns a copy with a different cache: `build.with_cache(3600)(part)`.

        cache: same as in `@task`.
        """
        return self._with_defaults(cache=cache)

    def with_retries(self, retries: int | bool | Retries) -> Self:
        """Returns a copy with different retries: `build.with_retries(3)(part)`.

        retries: same as in `@task`.
        """
        return self._with_defaults(retries=retries)

    def with_defer(self, defer: bool | Defer) -> Self:
        """Returns a copy with a different defer option.

        defer: same as in `@task`.
        """
        return self._with(defer=defer)

    def with_memo(self, memo: bool | Names) -> Self:
        """Returns a copy with a different memo option.

        memo: same as in `@task`.
        """
        return self._with(memo=memo)

    def with_delay(self, delay: Duration) -> Self:
        """Returns a copy with a different delay.

        delay: same as in `@task`.
        """
        return self._with(delay=delay)

    def with_timeout(self, timeout: Duration) -> Self:
        """Returns a copy with a different timeout: `build.with_timeout(60)(part)`.

        timeout: same as in `@task`.
        """
        return self._with(timeout=timeout)

    def with_requires(self, requires: Tags | None) -> Self:
        """Returns a copy with different required tags.

        requires: same as in `@task`. None means that it may run anywhere.
        """
        return self._with(requires=requires)

    def with_streams(self, streams: Streams) -> Self:
        """Returns a copy with different stream settings:
        `readings.with_streams(Streams(buffer=50))("roof")`.

        streams: same as in `@task`.
        """
        if streams is None:
            raise TypeError("with_streams() requires a Streams() object")
        return self._with(streams=streams)

    def _with_defaults(self, **changes: object) -> Self:
        if self.has_old_defaults:
            from coflux._legacy import defaults

            changes.update(defaults.call_options(changes))
        return self._with(**changes)

    def _with(self, **changes: object) -> Self:
        if self.inline:
            check_inline(changes)
        options = self._complete_cache(change(self.options, changes))
        return _changed(self.original or self, options, (*self.changed, *changes))  # type: ignore[return-value]

    def problem(self) -> str:
        """Returns why other processes cannot run the target, with advice, or "" if they can."""
        if (context := _context.entered()) is not None:
            context.calls.serve(self)
        found = _registry.find(self.module, self.name)
        if self.refusal:
            reason = self.refusal
        elif self.stub or found is not None and found.fn is self.fn:
            return ""
        elif context is None and _context.remote() is not None:
            return ""  # its code is sent with the call
        elif found is None:
            reason = (
                "it was defined after its module was imported, so other processes cannot find it."
                " Define it at the top level of the module"
            )
        else:
            reason = (
                f"another {found.kind} has the same name{_registry.location(found.fn)}."
                f' Give each a unique name, for example with @{self.kind}(name="{self.name}_2")'
            )
        return (
            f"the {self.kind} {self.module}/{self.name}{_registry.location(self.fn)}"
            f" cannot run in its own process: {reason}"
        )


def _changed(original: Target[P, T], options: Options, changed: tuple[str, ...]) -> Target[P, T]:
    copy: Target[P, T] = Target.__new__(Target)
    vars(copy).update(vars(original), original=original, options=options, changed=changed)
    return copy


def _as_function(target: Target[..., Any]) -> Callable[..., Any]:
    """Returns a plain function that calls a target."""
    import functools

    return functools.wraps(target.fn)(lambda *args, **kwargs: target(*args, **kwargs))


def _blank() -> Target[..., Any]:
    return Target.__new__(Target)


def _imported(module: str, name: str) -> Target[..., Any]:
    __import__(module)
    return _registry._importable[module, name]


def _is_awaited(frame: FrameType) -> bool:
    """Reports whether the call site of an async target expects a coroutine instead of the value."""
    if "asyncio" not in sys.modules:
        return False
    from coflux._calls import _async_calls

    if not _context.in_event_loop():
        return _async_calls.passes_to_asyncio(frame)
    local = sys.modules.get("coflux._local._local")
    return (
        _context.active()
        or local is None
        or not _async_calls.is_sync_caller(frame, local.call.__code__)
    )
