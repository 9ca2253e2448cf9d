"""Recognizes Django's test environment, whose jobs must not reach a real mesh."""

from __future__ import annotations

import sys

from coflux._execution import _context


def lack_mesh() -> bool:
    """Reports whether Django's tests are running in this process, without the fixture coflux_mesh."""
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    if not hasattr(state, "saved_data") or _context.active():  # set by setup_test_environment()
        return False
    return not _context.has_test_mesh
