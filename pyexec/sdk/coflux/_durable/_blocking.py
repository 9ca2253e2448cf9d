"""Reports when a strict replay can only wait for the replies to its submissions.

The node holds back a new call until the recorded ones have been made. If it holds all that the
function waits for, it stops the run right away, instead of after a timeout.
"""

from __future__ import annotations

from _thread import allocate_lock, get_ident
from contextlib import contextmanager

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator

    from coflux._execution._interfaces import Process
    from coflux._execution._parts import Link


class Blocking:
    """What the threads and coroutines of one execution wait for.

    threads: the number of other threads that existed before the function started.
    """

    def __init__(self, link: Link, process: Process, threads: int) -> None:
        self._link = link
        self._process = process
        self._threads = threads
        self._lock = allocate_lock()
        self._by_thread: dict[int, int] = {}  # request numbers; 0 for an idle thread
        self._awaited: list[int] = []
        self._reported: list[int] = []

    @contextmanager
    def waiting(self, number: int = 0) -> Iterator[None]:
        """Marks this thread as waiting for a reply, or with 0, for one of the other threads."""
        with self._lock:
            self._by_thread[get_ident()] = number
            is_everyone = len(self._by_thread) > self._process.thread_count() - self._threads
            numbers = [*filter(None, self._by_thread.values())] if is_everyone else []
        try:
            self._report(numbers)
            yield
        finally:
            with self._lock:
                self._by_thread.pop(get_ident(), None)

    def leave(self) -> None:
        """Notes that this thread is about to end."""
        with self.waiting():
            pass

    @contextmanager
    def awaiting(self, number: int) -> Iterator[None]:
        """Marks the running coroutine as waiting for a reply."""
        self._awaited.append(number)
        try:
            yield
        finally:
            self._awaited.remove(number)

    def is_all_awaited(self, waits: int) -> bool:
        """Reports whether an event loop's waits are all for replies, and no other thread is running."""
        reader = 1  # the thread that reads replies for the loop
        return (
            waits == len(self._awaited) and self._process.thread_count() <= self._threads + reader
        )

    def report_awaited(self) -> None:
        """Reports the replies that an idle event loop waits for."""
        self._report([*self._awaited])

    def _report(self, numbers: list[int]) -> None:
        report = [
            self._link.channel.next_request,
            *numbers,
        ]  # a later call has voided the last one
        if numbers and report != self._reported and self._link.is_connected():
            self._reported = report
            self._link.notify("checkpoint_update", {"blocked_on": numbers})
