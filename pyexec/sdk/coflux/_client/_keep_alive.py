"""Idle HTTP connections, which save the next write a TCP and a TLS handshake."""

from __future__ import annotations

import collections
import os
import socket
import time
import weakref

from coflux._client._http import Connection

# In seconds. It is shorter than the idle timeouts of nodes, proxies and firewalls.
MAX_IDLE_TIME = 20.0
MAX_IDLE_CONNECTIONS = 16

_Idle = tuple[object, Connection, float]  # with its node, and the time of its last use


class IdleConnections:
    """The idle connections of one client in one process. Its deque makes a lock unnecessary."""

    def __init__(self) -> None:
        self._idle: collections.deque[_Idle] = collections.deque()
        weakref.finalize(self, _close_all, self._idle)

    def take(self, node: object) -> Connection | None:
        """Returns the newest open connection to a node, and closes the newer ones that it skips."""
        while True:
            try:
                peer, connection, used_at = self._idle.pop()
            except IndexError:
                return None
            is_recent = time.monotonic() - used_at < MAX_IDLE_TIME
            if peer == node and is_recent and _is_open(connection.sock):
                return connection
            connection.close()

    def put(self, node: object, connection: Connection) -> None:
        """Keeps or closes a connection whose reply has been read."""
        # In a node's processes, a socket that an import leaves open would prevent forking.
        is_on_node = "COFLUX_NODE" in os.environ
        if connection.sock is None or is_on_node or len(self._idle) >= MAX_IDLE_CONNECTIONS:
            connection.close()
        else:
            self._idle.append((node, connection, time.monotonic()))


def _is_open(sock: socket.socket) -> bool:
    """Reports whether the peer has not closed a connection.

    A write to a closed one would have an unknown outcome, although no node has received it.
    """
    try:
        sock.setblocking(False)
        sock.recv(1)
    except OSError as exc:
        return isinstance(exc, BlockingIOError) or type(exc).__name__ == "SSLWantReadError"
    return False


def _close_all(idle: collections.deque[_Idle]) -> None:
    while idle:
        idle.pop()[1].close()
