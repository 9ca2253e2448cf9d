from datetime import timedelta

from django.core.mail import send_mail
from django.tasks import task
from django.utils import timezone

import coflux
from coflux.django import options
from shop.models import Order


@task
@options(durable=True)
def fulfill(order_id: str) -> str:
    """Confirms an order, and waits up to a week for the warehouse to ship it."""
    set_status(order_id, Order.Status.CONFIRMED.value)
    notify.enqueue(order_id, "We have received your order")
    try:
        parcel = coflux.wait_for_event(f"shipped:{order_id}", timeout="7d")
    except TimeoutError:
        set_status(order_id, Order.Status.EXPIRED.value)
        notify.enqueue(order_id, "We could not ship your order")
        return "expired"
    set_status(order_id, Order.Status.SHIPPED.value)
    notify.enqueue(order_id, f"Your parcel {parcel} is on its way")
    return "shipped"


@coflux.task(retries=10)
def set_status(order_id: str, status: str) -> None:
    """A step of fulfill(). Its result is recorded, so it is not repeated when the run resumes."""
    Order.objects.filter(id=order_id).update(status=status)


@task
@options(retries=coflux.Retries(8, when=OSError), timeout="1m", rate={"mail": "10/s"})
def notify(order_id: str, subject: str) -> None:
    order = Order.objects.get(id=order_id)
    send_mail(subject, f"Order {order.id}", "shop@example.com", [order.email])


@task
@options(schedule="0 3 * * *", timezone="Europe/Berlin", retries=2)
def delete_expired_orders() -> int:
    """Deletes the expired orders that are older than 90 days, and returns their number."""
    cutoff = timezone.now() - timedelta(days=90)
    count, _ = Order.objects.filter(status=Order.Status.EXPIRED, created_at__lt=cutoff).delete()
    return count
