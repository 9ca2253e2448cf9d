"""Collects the assets and runs that a value refers to, so that retention keeps them.

Each kind of reference records itself whenever it is encoded or pickled. So it is found at any depth,
even inside a pickle that a user's __reduce__ makes.
"""

from __future__ import annotations

import contextvars

# Set while values are being serialized.
ids: contextvars.ContextVar[set[str] | None] = contextvars.ContextVar("coflux_held", default=None)


def record(reference_id: str) -> None:
    """Records an asset or its file, or the run of an execution, an input or a stream."""
    if (held := ids.get()) is not None:
        held.add(reference_id.partition(":")[0].partition("/")[0])
