"""How the transport refuses what a mesh lacks."""

from __future__ import annotations

from typing import NoReturn

from coflux._errors import CofluxError


class Unsupported(CofluxError, NotImplementedError):
    """The application has used a feature of Celery's brokers or workers that a mesh lacks."""


class UnsupportedAttribute(Unsupported, AttributeError):
    pass


class UnsupportedKey(Unsupported, KeyError):
    pass


def refuse(feature: str, alternative: str, kind: type[Unsupported] = Unsupported) -> NoReturn:
    raise kind(f"the mesh does not support {feature}: use {alternative}")
