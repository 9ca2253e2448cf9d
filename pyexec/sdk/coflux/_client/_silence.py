"""Gets a request away from a node that has gone silent, long before its timeout.

There are two ways out. A small request is copied to another node, within a budget, and the first
success wins. Any request that is safe to repeat leaves a lost node, which is one that ignores a
probe while another node responds. A slow node is not lost, so overload is not amplified.

The requesting thread reads its own socket, and calls Watch.check while that is silent. Only then
are threads started, and no thread touches the socket of another.
"""

from __future__ import annotations

import contextlib
import contextvars
import threading
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from coflux._client._per_process import PerProcess

if TYPE_CHECKING:
    from coflux._client._compat import Response
    from coflux._client._transport import Call, Node

    Send = Callable[[Node, Call], Response]

# In seconds: how long a node may be silent, and the time between later checks, without and with a
# copy in flight. An election takes less than SILENCE.
SILENCE, CHECK_INTERVAL, COPY_CHECK_INTERVAL = 1.5, 0.25, 0.01

# The replies that pay for one copy, and the max number of copies that can be saved up.
REPLIES_PER_COPY, MAX_SAVED_COPIES = 10, 10


class Liveness:
    """What the requests of a client know about silent nodes, and their budget for copies."""

    def __init__(self, responds: Callable[[Node], bool], avoid: Callable[[Node], None]) -> None:
        self._responds, self.avoid = responds, avoid
        self._lock = PerProcess(threading.Lock)
        self._earned, self._spent = REPLIES_PER_COPY, 0  # in replies; the first copy is free
        self._next_probe: dict[Node, float] = {}
        self._lost_at: dict[Node, float] = {}

    def record_reply(self, node: Node) -> None:
        self._earned += 1  # without the lock, because a lost update only delays a copy
        self._next_probe[node] = time.monotonic() + SILENCE

    def pay_for_copy(self) -> bool:
        """Takes a copy from the budget, and reports whether there was one."""
        with self._lock.get():
            self._spent = max(self._spent, self._earned - MAX_SAVED_COPIES * REPLIES_PER_COPY)
            if self._earned - self._spent < REPLIES_PER_COPY:
                return False
            self._spent += REPLIES_PER_COPY
            return True

    def was_lost(self, node: Node, since: float) -> bool:
        return node in self._lost_at and self._lost_at[node] >= since

    def probe_if_due(self, node: Node, others: Sequence[Node]) -> None:
        """Probes a node in the background. All requests share the probe."""
        with self._lock.get():
            now = time.monotonic()
            if now < self._next_probe.get(node, now):
                return
            # This is a time and not a flag, because a forked process would never clear a flag.
            self._next_probe[node] = now + SILENCE * (2 + len(others))
        start_thread(lambda: self._probe(node, others))

    def _probe(self, node: Node, others: Sequence[Node]) -> None:
        if not self._responds(node) and any(map(self._responds, others)):
            self.avoid(node)
            self._lost_at[node] = time.monotonic()
        self._next_probe[node] = time.monotonic() + SILENCE


class Watch:
    """Watches one attempt of a request that is safe to repeat."""

    copy: Copy | None = None

    def __init__(
        self, liveness: Liveness, node: Node, nodes: Sequence[Node], call: Call, send: Send | None
    ) -> None:
        """send makes another attempt. It is None if slowness is no reason for a copy."""
        self._liveness, self._node, self._nodes = liveness, node, nodes
        self._call, self._send = call, send
        self._started_at = time.monotonic()

    def check(self) -> float:
        """Returns the seconds until the next check, or raises TimeoutError to end the attempt."""
        is_overtaken = self.copy is not None and self.copy.has_succeeded
        is_lost = self._liveness.was_lost(self._node, self._started_at)
        if is_overtaken or is_lost or self._call.aborted:
            raise TimeoutError
        others = [node for node in self._nodes if node != self._node]
        if self.copy is None and self._send and others and self._liveness.pay_for_copy():
            self.copy = Copy(self._liveness, others, self._nodes, type(self._call)(), self._send)
        self._liveness.probe_if_due(self._node, others)
        is_racing = self.copy is not None and not self.copy.finished.is_set()
        return COPY_CHECK_INTERVAL if is_racing else CHECK_INTERVAL

    def run(self, send: Send) -> tuple[Node, Response]:
        """Makes the attempt. Returns or raises its outcome, unless a copy succeeds instead.

        A refusal does not end the race, because the other request may still be applied.
        """
        self._call.on_silence = self.check
        try:
            response = send(self._node, self._call)
            if response[0] < 300:
                return self._node, response
            return self._await_copy() or (self._node, response)
        except Exception:
            if not self._call.aborted and (success := self._await_copy()):
                return success
            raise
        finally:
            self._call.on_silence = None
            if self.copy is not None:
                self.copy.call.aborted = True  # its thread closes the connection

    def _await_copy(self) -> tuple[Node, Response] | None:
        if (copy := self.copy) is None:
            return None
        copy.finished.wait()
        if copy.response is None or not copy.has_succeeded:
            return None
        self._liveness.avoid(self._node)
        return copy.node, copy.response


class Copy:
    """Sends a request in the background, to the first of the targets that accepts a connection."""

    def __init__(
        self,
        liveness: Liveness,
        targets: Sequence[Node],
        nodes: Sequence[Node],
        call: Call,
        send: Send,
    ) -> None:
        self.node, self.call = targets[0], call
        self._targets = targets
        self.response: Response | None = None
        self.finished = threading.Event()
        if start_thread(lambda: self._run(liveness, nodes, send)) is None:
            self.finished.set()

    @property
    def has_succeeded(self) -> bool:
        return self.response is not None and self.response[0] < 300

    def _run(self, liveness: Liveness, nodes: Sequence[Node], send: Send) -> None:
        try:
            for node in self._targets:
                self.node = node
                # The original attempt reports errors, and then fails over as usual.
                with contextlib.suppress(Exception):
                    watch = Watch(liveness, node, nodes, self.call, None)
                    _, self.response = watch.run(send)
                if self.call.connected or self.call.aborted:
                    return
        finally:
            self.finished.set()


def start_thread(function: Callable[[], None]) -> threading.Thread | None:
    """Calls a function with the caller's trace context. Returns None if no thread can start."""
    context = contextvars.copy_context()
    thread = threading.Thread(target=context.run, args=[function], name="coflux-client")
    thread.daemon = True
    try:
        thread.start()
    except RuntimeError:  # the interpreter is exiting, or the process has too many threads
        return None
    return thread
