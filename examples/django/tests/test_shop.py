from datetime import timedelta

import pytest
from django.core.mail import EmailMessage
from django.db import transaction
from django.test import Client
from django.utils import timezone
from shop.models import Order
from shop.tasks import delete_expired_orders, notify

from coflux.pytest_plugin import Mesh

# Tasks have their own connections, so they see only committed rows.
pytestmark = pytest.mark.django_db(transaction=True)


def place_order(client: Client) -> str:
    return client.post("/orders", {"email": "ann@example.com"}).json()["order"]


def test_order_is_shipped(
    coflux_mesh: Mesh, client: Client, mailoutbox: list[EmailMessage]
) -> None:
    order = place_order(client)
    coflux_mesh.advance("2d")
    assert client.get(f"/orders/{order}").json() == {"status": "confirmed"}
    coflux_mesh.send_event(f"shipped:{order}", "P17")
    coflux_mesh.wait_until_idle()
    assert client.get(f"/orders/{order}").json() == {"status": "shipped"}
    assert [mail.subject for mail in mailoutbox] == [
        "We have received your order",
        "Your parcel P17 is on its way",
    ]


def test_order_expires(coflux_mesh: Mesh, client: Client) -> None:
    order = place_order(client)
    coflux_mesh.advance("8d")
    assert client.get(f"/orders/{order}").json() == {"status": "expired"}


def test_rollback_enqueues_nothing(coflux_mesh: Mesh, mailoutbox: list[EmailMessage]) -> None:
    order = Order.objects.create(email="ann@example.com")
    with transaction.atomic():
        notify.enqueue(str(order.id), "Hello")
        transaction.set_rollback(True)
    coflux_mesh.wait_until_idle()
    assert mailoutbox == []


def test_old_orders_are_deleted(coflux_mesh: Mesh) -> None:
    Order.objects.create(email="ann@example.com", status=Order.Status.EXPIRED)
    Order.objects.update(created_at=timezone.now() - timedelta(days=91))
    Order.objects.create(email="joe@example.com", status=Order.Status.EXPIRED)
    result = delete_expired_orders.enqueue()
    coflux_mesh.wait_until_idle()
    result.refresh()
    assert result.return_value == 1
