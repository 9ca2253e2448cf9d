"""Runs blocking calls for the async methods. Importing asyncio is slow, so that waits until then."""

from __future__ import annotations

from collections.abc import Callable

from coflux._base._generic import P, T


async def to_thread(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    import asyncio

    return await asyncio.to_thread(function, *args, **kwargs)
