"""A workflow of TestLedgerOfShop that gains a parameter while its runs are unfinished."""

from shop_variants import sell

from coflux import workflow


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place(order, cents, card="", address=""):
    return sell(order, cents, [card], address)
