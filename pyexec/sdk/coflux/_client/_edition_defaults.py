"""Lets the mesh complete the options of a submission, if the workflow is registered with an edition.

A client may not know the edition: it may have only a stub, or the modules without pyproject.toml.
ApplyEdition in node/code/definition is the other half.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from coflux._target import Target


def request_fields(target: Target[..., Any], sent: Mapping[str, object]) -> dict[str, list[str]]:
    """Returns the request fields that name what the user has left open in the options to send."""
    retries, cache, names = target.options.retries, target.options.cache, []
    if retries and sent.get("retries") is not None and retries.backoff in ((0, 0), (1, 60)):
        if not retries._was_given("backoff") and not retries._was_given("exponential"):
            names.append("backoff")
    if cache and sent.get("cache") and not cache.code and not cache._was_given("code"):
        names.append("code")
    return {"editionDefaults": names} if names and target.kind == "workflow" else {}
