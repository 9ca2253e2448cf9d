from django.db import models


class Order(models.Model):
    pass


class Shipment(models.Model):
    order = models.BigIntegerField()
