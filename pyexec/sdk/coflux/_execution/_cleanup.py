"""Raises a cancellation or a timeout at the workflow's current wait.

The scheduler has already cancelled the workflow's calls, and starts only new ones that are marked
as clean-up calls. See rule 18 in scheduler/RULES.md.
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import TYPE_CHECKING, Any

from coflux._durable._stack import current_frames, frame_location, stack
from coflux._errors import Interrupted
from coflux._execution import _callers, _context
from coflux._execution._point import LINES, Point, sleep_name, without_attempt

if TYPE_CHECKING:
    from asyncio import Future

    from coflux._base._messages import Key, Outcome
    from coflux._durable._event_order import Wait
    from coflux._execution._interfaces import InlineStep, Parts

_WARNING = 4
# The iterations of an event loop in which a cancellation can reach nested tasks.
_PROPAGATION_STEPS = 100

_SWALLOWED = (
    "the workflow has caught the interruption and resumed its work, so it was ended. Use"
    " `except Exception:` instead of `except:`, or put a clean-up loop in `with shield():`"
)
_EARLIER_THREAD = (
    "A call was not started, because its thread predates the clean-up. If it is part of the"
    " clean-up, use `with coflux.shield():` in the thread's own function."
)
_BROKEN_SHIELD = (
    "A shield() block did not finish: either asyncio has cancelled its task, or it has waited for a"
    " thread that needs its own shield()."
)
_INTERRUPTED_EXIT = (
    "The workflow was interrupted while it was leaving a `with` block, so that teardown is"
    " incomplete. Put it in `with coflux.shield():`."
)


class Cleanup:
    """The waits of a workflow with the cleanup option. It must be created on the main thread."""

    def __init__(
        self, context: Parts, timeout_ms: int, history: dict[str, Any], is_default: bool = False
    ) -> None:
        self._context, self.timeout_ms, self._is_default = context, timeout_ms, is_default
        self.point = Point(context.replay, context.process, history)
        self.callers = _callers.Callers()
        self.is_running = False  # the function has started, and has not ended
        self._location: list[str] = []  # the stack at which the function was interrupted
        self._parked: dict[Future[None], str] = {}  # the names of waits that have no outcome
        self._warnings: set[str] = set()
        self._start_lock = threading.Lock()
        self._steps_deadline = 0.0  # until when it waits for inline steps, on the monotonic clock
        self._notification = context.link.start("await_interruption", {})
        if context.job.cleanup_ms or not is_default:  # it may be interrupted, or refused
            self._refresh()
        else:  # the leader records the option before any call, so the function need not wait
            context.link.start("cleanup", {"timeout_ms": timeout_ms, "default": True})

    @property
    def interruption(self) -> dict[str, Any] | None:
        """The protocol.Interruption, or None if there has been none."""
        reply: dict[str, Any] | None = self._context.channel.peek(self._notification)
        return reply

    def _refresh(self, started: bool = False) -> bool:
        """Fetches the interruption, and reports whether the cancelled calls have stopped."""
        params: dict[str, object] = {"timeout_ms": self.timeout_ms, "started": started}
        if self._is_default and started:
            params["default"] = True
        return bool(self._context.link.request("cleanup", params)["ready"])

    def run(self, function: Callable[..., Any], *args: Any) -> Any:
        """Calls the workflow. Raising the interruption is the normal end of its clean-up."""
        try:
            self.is_running = True
            return function(*args)
        except BaseException as exc:
            if not (self.callers.any_interrupted and _callers.is_interruption(exc)):
                raise
            return None
        finally:
            self.is_running = False

    async def run_coroutine(self, main: Coroutine[Any, Any, Any]) -> Any:
        """Awaits an async workflow, and then its tasks that are still cleaning up."""
        import asyncio

        self.callers.main_task = asyncio.current_task()
        try:
            return await main
        finally:
            while pending := [task for task in self.callers.cleaning_tasks if not task.done()]:
                await asyncio.wait(pending)

    def is_cleaning_up(self) -> bool:
        """Reports whether the caller is cleaning up. Ends a function that has resumed its work."""
        if not self.callers.is_cleaning_up():
            return False
        if self._location and self._location == _describe(stack()) and self.callers.is_main():
            if not (_callers.is_unwinding() or self.callers.is_shielded() or _is_in_exit(stack())):
                error = self._context.values.describe_error(RuntimeError(_SWALLOWED))
                self._context.ending.end("execution_error", {"error": error}, 0)
                self._context.process.exit()
        return True

    def is_cleanup_call(self) -> bool:
        """Like is_cleaning_up(), but warns about a call that may have been meant as one."""
        cleaning = self.is_cleaning_up()
        if not cleaning and self.callers.main_interrupted and not self.callers.on_main_thread():
            self._warn(_EARLIER_THREAD)
        return cleaning

    def _warn(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self._context.link.notify("checkpoint_update", {"warnings": [text]})

    @contextmanager
    def shield(self) -> Iterator[None]:
        """Implements coflux.shield."""
        try:
            with self.callers.shield():
                yield
        except BaseException as exc:
            if _callers.is_interruption(exc):
                self._warn(_BROKEN_SHIELD)
            raise

    # Blocking waits.

    def select(
        self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool
    ) -> tuple[int, Outcome] | None:
        """Implements Waits.select."""
        select = self._context.waits.plain_select
        if self.is_cleaning_up():
            return select(keys, None if suspend else timeout_ms, suspend, cancel_remaining)
        try:
            selected = select(keys, timeout_ms, suspend, cancel_remaining, True)
            if selected is None:
                return None
        except _context.RequestInterrupted:
            selected = select(keys, 0, False, cancel_remaining)
        if self._is_too_late(keys, selected):
            raise self.interrupt(keys[0][1])
        return selected

    def _is_too_late(self, keys: list[Key], selected: tuple[int, Outcome] | None) -> bool:
        if selected is None or any(self.point.is_recorded(name) for _, name in keys):
            return True
        index, outcome = selected
        if outcome["status"] == "cancelled" and self.interruption is None:
            self._refresh()  # the outcome may have overtaken the notification
        if (interruption := self.interruption) is None:
            return False
        return self.point.hides_outcome(keys[index], outcome, interruption["at"])

    def after_sleep(self, end: float) -> None:
        if self._ends_sleep(end):
            raise self.interrupt(sleep_name(end))

    def _ends_sleep(self, end: float) -> bool:
        if (interruption := self.interruption) is None or not self.is_running:
            return False
        return not self.is_cleaning_up() and self.point.ends_sleep(end, interruption["at"])

    def hides_stream_end(self, name: str, end: dict[str, Any]) -> bool:
        """Reports whether a stream has ended because of the interruption."""
        if end.get("reason") != "cancelled" or self.is_cleaning_up():
            return False
        self._refresh()
        return self.interruption is not None and self.point.hides_failure(name)

    def before_restart(self) -> None:
        """Prevents suspend() after an interruption, because it would discard the position."""
        if self.is_cleaning_up():
            raise RuntimeError("a workflow cannot suspend while it cleans up: use coflux.sleep()")
        if self.interruption:
            raise self.interrupt("suspend")

    def interrupt(self, name: str) -> BaseException:
        """Returns the exception that interrupts the calling thread or task at the named wait."""
        task, is_main = _callers.current_task(), self.callers.is_main()
        reason = self._start([name], stack(), is_main)
        if task is None:
            return Interrupted(reason)
        import asyncio

        if self.callers.on_main_thread():
            task.get_loop().call_soon(self.cancel_main)
        return asyncio.CancelledError(reason)

    def _start(self, names: list[str], frames: list[FrameType], is_main: bool) -> str:
        """Records the interrupted waits, waits for the cancelled calls, and returns the reason."""
        self.point.record(names, is_main)
        if _is_in_exit(frames):
            self._warn(_INTERRUPTED_EXIT)
        with self._start_lock:
            if not self.callers.any_interrupted:
                delay_ms = 10
                while self._has_other_threads_in_steps() or not self._refresh(started=True):
                    self._context.link.request("select", {"handles": [], "timeout_ms": delay_ms})
                    delay_ms = min(2 * delay_ms, 1000)
                self._log_start(frames)
            self.callers.mark_interrupted(is_main)
        if is_main:
            self._location = _describe(frames)
            self._release_parked(_PROPAGATION_STEPS)
        assert self.interruption is not None
        return str(self.interruption["reason"])

    def _stop_inline_steps(self) -> list[InlineStep]:
        """Cancels the inline steps that precede the clean-up, and returns those to wait for.

        As for other calls, the wait takes at most half of the clean-up's time.
        """
        steps = [step for step in [*(self._context.inline.steps or ())] if not step.is_cleanup]
        for step in steps:
            step.cancel()
        now = self._context.process.clock.monotonic()
        self._steps_deadline = self._steps_deadline or now + self.timeout_ms / 2000
        return steps if now < self._steps_deadline else []

    def _has_other_threads_in_steps(self) -> bool:
        return any(step.thread != threading.get_ident() for step in self._stop_inline_steps())

    def _log_start(self, frames: list[FrameType]) -> None:
        text = "Cleaning up: the workflow is interrupted"
        for frame in frames:
            if str(frame.f_globals.get("__name__")).partition(".")[0] in sys.stdlib_module_names:
                continue
            text += f" at {os.path.basename(frame.f_code.co_filename)}, line {frame.f_lineno}"
            break
        self._context.logs.log(_WARNING, text, {})

    # Waits in an event loop. They are parked until the main task has been cancelled, so that the
    # cancellation reaches each task once, and in asyncio's usual order.

    async def fetch(self, key: Key, timeout_ms: int | None, wait: Wait | None) -> bool:
        """Awaits an outcome and caches it. Returns False if the execution is being suspended."""
        context = self._context
        if context.waits.cached_outcome(key) is None:
            number = context.waits.start_select([key], timeout_ms, True, False, True)
            await context.link.reply_future(number)
            try:
                if (reply := context.link.finish(number)) is None:
                    return False
                context.waits.cache_outcome([key], reply)
            except _context.RequestInterrupted:
                pass
        if self._is_too_late([key], context.waits.plain_select([key], 0, False)):
            await self.park(key[1], wait)
        return True

    async def after_async_sleep(self, end: float, wait: Wait | None) -> None:
        if self._ends_sleep(end):
            await self.park(sleep_name(end), wait)

    async def park(self, name: str, wait: Wait | None) -> None:
        """Ends a wait that has no outcome with CancelledError."""
        import asyncio

        if self.callers.on_main_thread() and not self.callers.main_interrupted:
            released = asyncio.Future[None]()  # the loop's own futures must not be hashed
            self._parked[released] = name
            if wait is None:
                released.get_loop().call_soon(self.cancel_main)
            else:
                wait.park()
            try:
                await released
            finally:
                del self._parked[released]
        if wait is not None:
            await wait.turn()
        raise self.interrupt(name)

    def has_replayed(self) -> bool:
        """Reports whether the loop is known to have reached the point of the interruption."""
        recorded, parked = self.point.recorded, set(map(without_attempt, self._parked.values()))
        return self.point.has_caught_up() or bool(recorded) and recorded <= parked

    def cancel_main(self) -> None:
        """Interrupts the function from a callback of its event loop, once."""
        if self.callers.main_interrupted or self.callers.shields:
            return
        if self.callers.main_task is not None and self._stop_inline_steps():
            return  # they need the loop to unwind, and the watcher calls this again
        task, frames = self.callers.main_task, self.main_frames()
        reason = self._start([*self._parked.values()] or [line_name(frames)], frames, True)
        if task is None:  # the function has started the loop itself
            raise Interrupted(reason)
        task.cancel(reason)

    def _release_parked(self, after_steps: int) -> None:
        """Interrupts the tasks that the cancellation of the main task has not reached."""
        for future in self._parked:
            if after_steps:
                future.get_loop().call_soon(self._release_parked, after_steps - 1)
                return
            if not future.done():
                future.set_result(None)

    def main_frames(self) -> list[FrameType]:
        """Returns the frames of the workflow function, the innermost first."""
        if self.callers.main_task is None:
            return stack(current_frames().get(self._context.process.main_thread))
        frames = []
        coroutine: Any = self.callers.main_task.get_coro()
        while (frame := getattr(coroutine, "cr_frame", None)) is not None:
            if not is_internal(frame):
                frames.append(frame)
            coroutine = coroutine.cr_await
        return frames[::-1]


def is_internal(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("coflux._")


def line_name(frames: list[FrameType]) -> str:
    """Names an interruption outside of a wait, by the active lines of the outermost frame's file."""
    lines = [frame.f_lineno for frame in frames if frame.f_globals is frames[-1].f_globals]
    return f"{LINES} {lines}"


def _is_in_exit(frames: list[FrameType]) -> bool:
    """Reports whether a context manager is exiting. Task groups and pools only wait there."""
    return any(
        frame.f_code.co_name in ("__exit__", "__aexit__")
        and not str(frame.f_globals.get("__name__")).startswith(("asyncio.", "concurrent."))
        for frame in frames
    )


def _describe(frames: list[FrameType]) -> list[str]:
    return [frame_location(frame) for frame in frames]
