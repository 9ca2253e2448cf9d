"""Serializes values without an execution."""

from coflux._values import _codec


def serialize(value, directory, **options):
    return _codec.serialize_all((value,), directory, **options)[0]
