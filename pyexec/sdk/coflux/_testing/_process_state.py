"""Process state for executions that run in threads: working directory and environment."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from coflux._base import _platform

_lock = threading.Lock()  # guards the next two variables
_ref_counts: dict[str, int] = {}  # the number of running executions with each secret
_originals: dict[str, str | None] = {}  # the values that the secrets have replaced


def enter_directory(path: str) -> bool:
    """Changes the working directory of this thread, and of the threads that it starts.

    Returns False if the system does not allow that, as under Docker's default seccomp profile.
    """
    if not _platform.unshare_directory():
        return False
    os.chdir(path)
    return True


def original_variable(name: str) -> str | None:
    """Returns the value of an environment variable, ignoring the secrets of executions."""
    with _lock:
        return _originals.get(name, os.environ.get(name))


@contextmanager
def secrets_in_environment(secrets: Mapping[str, str]) -> Iterator[None]:
    """Sets environment variables until the last execution that needs them has ended."""
    with _lock:
        for name, value in secrets.items():
            _originals.setdefault(name, os.environ.get(name))
            _ref_counts[name] = _ref_counts.get(name, 0) + 1
            os.environ[name] = value
    try:
        yield
    finally:
        with _lock:
            for name in secrets:
                _ref_counts[name] -= 1
                if _ref_counts[name] > 0:
                    continue
                if (original := _originals.pop(name)) is None:
                    os.environ.pop(name, None)
                else:
                    os.environ[name] = original
