import os
from pathlib import Path

BASE_DIR = Path(__file__).resolve().parent.parent

# Development uses SQLite. `coflux deploy` refuses that file, so production cannot fall back to it.
DEBUG = "DB_HOST" not in os.environ
if DEBUG:
    SECRET_KEY = "only for development"
    DATABASES = {
        "default": {
            "ENGINE": "django.db.backends.sqlite3",
            "NAME": BASE_DIR / "db.sqlite3",
            "OPTIONS": {"transaction_mode": "IMMEDIATE", "timeout": 20},
            "TEST": {"NAME": BASE_DIR / "test.sqlite3"},
        }
    }
    EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
else:
    SECRET_KEY = os.environ["DJANGO_SECRET_KEY"]
    DATABASES = {
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "HOST": os.environ["DB_HOST"],
            "NAME": "shop",
            "USER": "shop",
            "PASSWORD": os.environ["DB_PASSWORD"],
        }
    }
    ALLOWED_HOSTS = os.environ.get("ALLOWED_HOSTS", "").split()

INSTALLED_APPS = ["coflux.django", "shop"]
ROOT_URLCONF = "mysite.urls"

TASKS = {"default": {"BACKEND": "coflux.django.Backend", "OPTIONS": {"outbox": True}}}
