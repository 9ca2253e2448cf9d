import os

import django

SECRET_KEY = "test"
INSTALLED_APPS = ["coflux.django", "webshop", *(["django_tasks"] if django.VERSION < (6,) else [])]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": os.path.join(os.environ["PROMISE"], "django.db"),
        "OPTIONS": {"timeout": 60},
    }
}
TASKS = {
    "default": {
        "BACKEND": "coflux.django.Backend",
        "OPTIONS": {"outbox": True, "relay_every": 3600, "timeout": 10},
    }
}
