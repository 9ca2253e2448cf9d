"""How the transport refuses what a mesh lacks."""

from __future__ import annotations

from typing import NoReturn

from kombu.exceptions import OperationalError

from coflux._errors import CofluxError


class Unsupported(CofluxError, NotImplementedError):
    """The application has used a feature of Celery's brokers or workers that a mesh lacks."""


class UnsupportedAttribute(Unsupported, AttributeError):
    pass


class UnsupportedKey(Unsupported, KeyError):
    pass


class Unreachable(OperationalError, ConnectionError):  # type: ignore[misc]
    """A channel cannot be opened. Brokers raise either of these errors, so callers catch either."""


def refuse(feature: str, alternative: str, kind: type[Unsupported] = Unsupported) -> NoReturn:
    raise kind(f"the mesh does not support {feature}: use {alternative}")
