import os

from django.conf import settings

from shop.models import Shipment

if settings.SYSTEM.startswith("Celery"):
    import celery

    app = celery.Celery("shop", broker=os.environ["REDIS_URL"])
    if "CELERY_DB_REUSE_MAX" in settings.SYSTEM:
        app.conf["CELERY_DB_REUSE_MAX"] = 10_000
    task = app.task
else:
    from django.tasks import task


@task
def ship(order: int) -> None:
    Shipment.objects.create(order=order)
