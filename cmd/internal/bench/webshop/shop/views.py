from django.conf import settings
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path

from shop.models import Order
from shop.tasks import ship


@transaction.atomic
def place_order(request: HttpRequest) -> HttpResponse:
    order = Order.objects.create()
    if "outbox" in settings.SYSTEM:
        ship.enqueue(order.pk)
    elif settings.SYSTEM.startswith("coflux"):
        transaction.on_commit(lambda: ship.enqueue(order.pk))
    elif settings.SYSTEM.startswith("Celery"):
        transaction.on_commit(lambda: ship.delay(order.pk))
    return HttpResponse(status=202)


urlpatterns = [path("", place_order)]
