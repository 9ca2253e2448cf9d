"""shield: protects a teardown from a cancellation or a timeout."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from coflux import _context


@contextmanager
def shield() -> Iterator[None]:
    """Lets the block of `with shield():` finish, even if the workflow is cancelled or times out.

    Its calls are clean-up calls: only the end of the clean-up time or a forced cancellation stops
    them. The interruption is raised at the first wait after the block. The workflow needs the
    `cleanup` option.
    """
    cleanup = _context.current().cleanup if _context.active() else None
    if cleanup is None and _context.active():
        raise RuntimeError(
            'shield() can only be used in a @workflow(cleanup="5m"), not in a task or another workflow'
        )
    with nullcontext() if cleanup is None else cleanup.shield():
        yield
