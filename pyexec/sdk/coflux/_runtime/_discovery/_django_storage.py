"""Finds Django storages whose files the web application would not see."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any


def warnings() -> list[str]:
    """Returns a warning for each such storage. It creates the storages, so only discovery calls it."""
    apps = getattr(sys.modules.get("django.apps"), "apps", None)
    if not getattr(apps, "ready", False):
        return []
    found: dict[str, str] = {}  # by location
    with suppress(Exception):  # the project's own code reports what is wrong with its settings
        for setting, storage in _storages(apps):
            path = os.fsdecode(storage.base_location or "") if _is_local(storage) else "/"
            if problem := _problem(path):
                found.setdefault(
                    path,
                    f"{setting} {problem}, so tasks and the web application do not see each other's"
                    " files. Set it to an absolute path outside of the project that both can reach,"
                    " or use a remote storage",
                )
    return list(found.values())


def _storages(apps: Any) -> Iterator[tuple[str, Any]]:
    """Yields the storages that the project may use, each with the setting that defines its path."""
    settings = sys.modules["django.conf"].settings
    module = __import__("django.core.files.storage", fromlist=["storages"])

    def name(storage: Any, fallback: str) -> str:
        is_default = _is_local(storage) and storage.base_location == settings.MEDIA_ROOT
        return "MEDIA_ROOT" if is_default else fallback

    for alias in getattr(settings, "STORAGES", ["default"]):
        try:
            storage = module.default_storage if alias == "default" else module.storages[alias]
            # Without MEDIA_ROOT, the project probably stores no files, unless a field does.
            if alias != "staticfiles" and _is_local(storage) and storage.base_location:
                yield name(storage, f'the location of STORAGES["{alias}"]'), storage
        except Exception:  # it is not on the local disk, or its first use will report the error
            continue
    for model in apps.get_models():
        for field in model._meta.fields:
            if (storage := getattr(field, "storage", None)) is not None:
                yield name(storage, f"the location of the storage of {field}"), storage


def _is_local(storage: Any) -> bool:
    try:
        return isinstance(storage, sys.modules["django.core.files.storage"].FileSystemStorage)
    except Exception:  # a lazy storage cannot be created
        return False


def _problem(path: str) -> str:
    if not os.path.isabs(path):
        state = f"is the relative path {path!r}" if path else "is not set"
        return f"{state}, and each call has its own working directory"
    if deployed := os.environ.get("COFLUX_DEPLOYED"):
        relative = os.path.relpath(os.path.realpath(path), os.path.realpath(deployed))
        if relative.split(os.sep)[0] != os.pardir:
            return f"is inside the deployed code ({relative}), which each deploy replaces"
        if os.path.realpath(path).startswith(os.path.dirname(os.path.realpath(deployed)) + os.sep):
            return "is derived from the location of the code, which is another one on a node"
    return ""
