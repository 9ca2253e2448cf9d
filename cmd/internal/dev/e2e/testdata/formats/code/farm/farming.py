"""Work for the pool in the data of format 6 and later. This file never changes."""

from coflux import workflow


@workflow(requires={"farm": True})
def harvest(moment: str) -> str:
    return f"harvested {moment}"
