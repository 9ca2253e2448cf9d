"""Reads what the project's tasks have done."""

import pytest
from conftest import DATA
from harness import TIMEOUT, wait_for


def get(result):
    return result.get(timeout=TIMEOUT)


def fails(result, error, match=None):
    with pytest.raises(error, match=match):
        get(result)
    return result


def notes(*words):
    """Returns the rest of each note that starts with these words."""
    lines = (line.split() for line in (DATA / "notes").read_text().splitlines())
    return [" ".join(line[len(words) :]) for line in lines if line[: len(words)] == [*words]]


def noted(*words):
    return wait_for(lambda: notes(*words), f"the note {words}")


def release(result):
    (DATA / result.id).touch()
