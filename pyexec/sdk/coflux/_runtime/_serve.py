"""python -m coflux execute: the life of an executor, which runs calls in sequence or concurrently."""

from __future__ import annotations

import os

from coflux import _errors
from coflux._channel import Channel
from coflux._execution import _context
from coflux._runtime import _version_guard
from coflux._runtime._executing import _execute, _preload
from coflux._runtime._filesystem import _missing_paths
from coflux._runtime._stopping import _interrupt, _shutdown


def main() -> int:
    """The entry point of an executor that was not forked."""
    _preload.watch_libraries()
    _missing_paths.install()
    _version_guard.install()
    _preload.load_if_shadowed()
    _interrupt.install()
    return serve(Channel.from_environment())


def serve(channel: Channel) -> int:
    """Runs executions and exits the process. Returns an exit status if none was received."""
    try:
        code = _execute.run(channel)
    except _errors.Interrupted:  # while the outcome was being sent
        os._exit(1)
    if code == _execute.SHARED:
        from coflux._runtime._shared_processes import _shared_process

        _shared_process.serve(channel)
    elif code is not None:
        return code
    _shutdown.exit_process(_context.entered())
    return 0
