"""The Django project that web.py measures. SYSTEM selects what runs its jobs."""

import os

SYSTEM = os.environ["SYSTEM"]

SECRET_KEY = "benchmark"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "shop.views"
INSTALLED_APPS = ["shop", "coflux.django"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "127.0.0.1",
        "PORT": os.environ["POSTGRES_PORT"],
        "USER": "bench",
        "NAME": "postgres",
        "CONN_MAX_AGE": 600,
    }
}
TASKS = {
    "default": {
        "BACKEND": "coflux.django.Backend",
        "OPTIONS": {"outbox": "outbox" in SYSTEM},
    }
}
