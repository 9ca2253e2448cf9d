"""Asks the kernel which connections the process has, and whether it has sent on them."""

from __future__ import annotations

import _socket
import os
import stat
from typing import Any

from coflux._base import _platform


def inode(fd: int) -> int:
    try:
        return os.fstat(fd).st_ino
    except OSError:
        return 0


def is_socket_pair(sock: Any) -> bool:
    try:
        return bool(
            sock.family == _socket.AF_UNIX and not (sock.getpeername() or sock.getsockname())
        )
    except OSError:
        return False


def descriptors() -> dict[int, os.stat_result]:
    found = {}
    for fd in map(int, os.listdir(_platform.DESCRIPTOR_DIRECTORY)):
        try:
            found[fd] = os.fstat(fd)
        except OSError:  # that of the listing
            continue
    return found


def open_connections() -> dict[int, bytes | None]:
    """Maps the inode of each socket that leads to another program to its _segments_sent."""
    found = {}
    timeout = _socket.getdefaulttimeout()
    _socket.setdefaulttimeout(None)  # it would make the descriptors non-blocking
    try:
        for fd, info in descriptors().items():
            if not stat.S_ISSOCK(info.st_mode):
                continue
            try:
                sock = _socket.socket(fileno=fd)
            except OSError:  # another thread has closed it
                continue
            if not is_socket_pair(sock):
                found[info.st_ino] = _segments_sent(sock)
            sock.detach()
    finally:
        _socket.setdefaulttimeout(timeout)
    return found


def _segments_sent(sock: Any) -> bytes | None:
    """Returns tcpi_data_segs_out, or None if the socket has no such counter."""
    try:
        return sock.getsockopt(_socket.IPPROTO_TCP, getattr(_socket, "TCP_INFO"), 160)[156:] or None
    except (OSError, AttributeError):
        return None
