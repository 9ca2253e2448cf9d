"""Pays small refunds immediately, and asks for approval of large ones.

    coflux dev --nodes 3 --path examples --run approval refund Joe 250

Answer in the terminal, or in the web UI of any node. The workflow holds no slot while it waits,
even for days.
"""

from coflux import InputDismissed, Prompt, task, workflow

approve = Prompt(
    "Refund **{amount} €** to {customer}?",
    bool,
    title="Refund",
    actions=("Decide", "Forward"),
)


@task(retries=3)
def pay(customer: str, amount: int):
    return f"{customer} gets {amount} €"


@workflow(durable=True)
def refund(customer: str, amount: int):
    try:
        approved = amount <= 100 or approve(amount=amount, customer=customer)
    except InputDismissed:
        return "forwarded to the head office"
    return pay(customer, amount) if approved else f"{customer} gets nothing"
