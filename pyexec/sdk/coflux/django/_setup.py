"""Prepares a process for the code of a Django project."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from types import ModuleType

import django
from django.conf import settings
from django.utils.module_loading import autodiscover_modules

from coflux.django import _databases, _settings


def run() -> None:
    _defer_daphne()
    _settings.configure()
    django.setup()
    _databases.check_sqlite_files()
    autodiscover_modules("tasks")
    if any("outbox" in b.get("OPTIONS", ()) for b in getattr(settings, "TASKS", {}).values()):
        _define_relay()
    _databases.manage()


def _define_relay() -> None:
    from coflux import _outbox
    from coflux.django import _store

    if configs := _store.configs():
        configs[0].require_outbox_app()
        every = min(config.relay_every for config in configs)
        # A workspace may have several projects, so the relay belongs to the package of the settings.
        # It then keeps its name, and whether it is paused, when other settings are selected.
        module = settings.SETTINGS_MODULE or __name__
        _outbox.make_relay(_store.configured, module.rpartition(".")[0] or module, every)


def _defer_daphne() -> None:
    """Postpones the import of daphne.server until it is used.

    Daphne's app imports it only for its side effect: an event loop, which forks cannot share.
    """
    name = "daphne.server"
    if name in sys.modules or importlib.util.find_spec("daphne") is None:
        return
    placeholder = ModuleType(name)

    def load(attribute: str) -> object:
        if attribute.startswith("_"):
            raise AttributeError(attribute)
        if sys.modules.get(name) is placeholder:
            del sys.modules[name]
        return getattr(importlib.import_module(name), attribute)

    vars(placeholder)["__getattr__"] = load
    sys.modules[name] = vars(importlib.import_module("daphne"))["server"] = placeholder
