"""Charges a card and ships the order, or refunds it. It is safe to submit an order again."""

import services

from coflux import EffectRefused, Retries, current, forget_undone, task, workflow

# Only a response tells whether a request has had its effect, so there is no limit on the attempts.
# They end after 23 hours, before the services may forget an idempotency key.
UNTIL_ANSWERED = Retries(backoff=(1, 60), when=services.Unavailable)


@task(once="charge:{order}", once_compare=["cents"], retries=UNTIL_ANSWERED)
def charge(order: str, cents: int, card: str) -> str:
    return services.post("charge", current().idempotency_key, order=order, cents=cents, card=card)


@task(once="ship:{order}", retries=UNTIL_ANSWERED)
def ship(order: str, payment: str, address: str) -> str:
    key = current().idempotency_key
    return services.post("ship", key, order=order, payment=payment, address=address)


@task(once="refund:{payment}", retries=UNTIL_ANSWERED)
def refund(order: str, payment: str) -> None:
    if services.is_shipped(payment):  # by a later run, while this one was cancelled
        return
    # First, so that no other run counts the order as paid, even if this task is interrupted.
    forget_undone(f"charge:{order}")
    services.post("refund", current().idempotency_key, order=order, payment=payment)


# The runs of one order take turns, so that one does not refund while another ships.
@workflow(durable=True, concurrency={"order:{order}": 1})
def place(order: str, cents: int, card: str, address: str) -> str:
    payment = charge(order, cents, card)
    try:
        return ship(order, payment, address)
    except EffectRefused:
        refund(order, payment)
        raise
