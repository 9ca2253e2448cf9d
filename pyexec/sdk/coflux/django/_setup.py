"""Prepares a process for the code of a Django project."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from types import ModuleType

import django
from django.conf import settings
from django.utils.module_loading import autodiscover_modules

from coflux.django import _databases, _outboxes, _settings, _transactions


def run() -> None:
    _defer_daphne()
    _settings.configure()
    django.setup()
    _databases.check_sqlite_files()
    autodiscover_modules("tasks")
    _define_relay()
    _databases.manage()


def _define_relay() -> None:
    if outboxes := _outboxes.options():
        from coflux._client import _outbox

        for options in outboxes:
            _transactions.check_database(options)
            _transactions.check_installed(options)
        every = min(options.relay_every for options in outboxes)
        # A workspace may have several projects, so the relay belongs to the package of the settings.
        # It then keeps its name, and whether it is paused, when other settings are selected.
        module = settings.SETTINGS_MODULE or __name__
        _outbox.make_relay(_outboxes.stores, module.rpartition(".")[0] or module, every)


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
