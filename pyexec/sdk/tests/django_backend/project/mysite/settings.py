import os
from pathlib import Path

import django

BASE_DIR = Path(__file__).resolve().parent.parent
SECRET_KEY = "test"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["coflux.django", "shop"]
if "TEST_NODE" in os.environ:  # elsewhere, it would only slow down the tests
    INSTALLED_APPS.insert(0, "daphne")
if django.VERSION < (6,):
    INSTALLED_APPS.append("django_tasks")

DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": BASE_DIR / "db.sqlite3"}}
if "SHOP_POSTGRES" in os.environ:
    DATABASES["default"] = {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": os.environ["SHOP_POSTGRES"],
        "NAME": "postgres",
        "USER": "postgres",
    }
DATABASES["lite"] = {
    "ENGINE": "django.db.backends.sqlite3",
    "NAME": os.environ["SHOP_SQLITE"],
    "OPTIONS": {"timeout": 60},
}


def backend(**options):
    return {
        "BACKEND": "coflux.django.Backend",
        "QUEUES": ["default", "mail", "video", "anywhere"],
        "OPTIONS": {"timeout": 60, "queue_tags": {"anywhere": {}}, **options},
    }


FORCE_SCRIPT_NAME = "/shop"
TASKS_PACKAGE = "django.tasks" if django.VERSION >= (6,) else "django_tasks"
TASKS = {
    "default": backend(defaults={"timeout": "10m"}),
    "immediate": {"BACKEND": f"{TASKS_PACKAGE}.backends.immediate.ImmediateBackend"},
    "impatient": backend(timeout=0.2),
    "outbox-default": backend(outbox=True, relay_every=1, timeout=2),
    "outbox-lite": backend(outbox="lite", relay_every=1, timeout=2),
}
