from uuid import UUID

from django import forms
from django.db import transaction
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.views.decorators.http import require_GET, require_POST

from shop.models import Order
from shop.tasks import fulfill


class OrderForm(forms.ModelForm):
    class Meta:
        model = Order
        fields = ["email"]


@require_POST
def place_order(request: HttpRequest) -> JsonResponse:
    form = OrderForm(request.POST)
    if not form.is_valid():
        return JsonResponse(form.errors, status=400)
    with transaction.atomic():  # the order and its job are committed together, or not at all
        order = form.save()
        fulfill.enqueue(str(order.id))
    return JsonResponse({"order": order.id}, status=201)


@require_GET
def show_order(request: HttpRequest, order_id: UUID) -> JsonResponse:
    return JsonResponse({"status": get_object_or_404(Order, id=order_id).status})
