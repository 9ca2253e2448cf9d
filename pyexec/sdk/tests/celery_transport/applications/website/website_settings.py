import json
from importlib.metadata import version
from pathlib import Path

import sentry_sdk
import structlog
from sentry_sdk.integrations.celery import CeleryIntegration
from sentry_sdk.integrations.django import DjangoIntegration

CONFIG = json.loads(Path(__file__).with_name("config.json").read_text())
DATA = Path(CONFIG["data"])

SECRET_KEY = "test"
ALLOWED_HOSTS = ["testserver"]
TIME_ZONE = "UTC"
USE_I18N = False
ROOT_URLCONF = "_urls"
MIDDLEWARE = ["django_structlog.middlewares.RequestMiddleware"]
INSTALLED_APPS = ["django_celery_beat", "django_celery_results", "django_structlog", "health_check"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": DATA / "db",
        "OPTIONS": {"timeout": 60, "transaction_mode": "IMMEDIATE"},
    }
}

HAS_HEALTH_PLUGINS = version("django-health-check").startswith("3.")
if HAS_HEALTH_PLUGINS:
    INSTALLED_APPS.append("health_check.contrib.celery_ping")

CELERY_RESULT_BACKEND = "django-db"
CELERY_RESULT_EXTENDED = True
CELERY_TASK_ACKS_LATE = True
CELERY_TASK_ROUTES = {"website.book": {"queue": "ledger"}}
CELERY_BEAT_SCHEDULER = "django_celery_beat.schedulers:DatabaseScheduler"
CELERY_BEAT_MAX_LOOP_INTERVAL = 1
if "redis" in CONFIG:
    CELERY_BROKER_URL = CONFIG["redis"]
    CELERY_WORKER_PROC_ALIVE_TIMEOUT = 120
else:
    CELERY_BROKER_TRANSPORT = "coflux.celery:Transport"
    CELERY_BROKER_TRANSPORT_OPTIONS = {"beat": True, "queue_concurrency": {"ledger": 1}}

DJANGO_STRUCTLOG_CELERY_ENABLED = True
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"file": {"class": "logging.FileHandler", "filename": DATA / "events"}},
    "loggers": {"website": {"handlers": ["file"], "level": "INFO"}},
}
structlog.configure(
    processors=[structlog.contextvars.merge_contextvars, structlog.processors.JSONRenderer()],
    logger_factory=structlog.stdlib.LoggerFactory(),
)

sentry_sdk.init(
    CONFIG["sentry"],
    traces_sample_rate=1,
    integrations=[CeleryIntegration(), DjangoIntegration()],
    auto_enabling_integrations=False,
)
