"""Code that is deployed, and that no node has on its own disk."""

from coflux import workflow


@workflow()
def version() -> str:
    return "the deployed one"
