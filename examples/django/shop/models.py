import uuid

from django.db import models


class Order(models.Model):
    class Status(models.TextChoices):
        PLACED = "placed"
        CONFIRMED = "confirmed"
        SHIPPED = "shipped"
        EXPIRED = "expired"

    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    email = models.EmailField()
    status = models.CharField(max_length=20, choices=Status, default=Status.PLACED)
    created_at = models.DateTimeField(auto_now_add=True)
