"""Workflows for layouts_test.go."""

import collections
import os

import numpy
import pandas
from coflux import task, workflow

SIZE = 2 << 20

Login = collections.namedtuple("Login", "token data")


class Box:
    def __init__(self, content):
        self.content = content

    def __repr__(self):
        return "Box"


def samples():
    """Returns values that have parts."""
    box = Box(b"x" * SIZE)
    array = numpy.arange(SIZE // 8)
    return [[box, box], array, pandas.DataFrame({"a": array}), Login("", {"b": array.copy()})]


def sample():
    return samples()[1]


def is_intact(value):
    if isinstance(value, list):
        return value[0] is value[1] and value[0].content == b"x" * SIZE
    if isinstance(value, Login):
        value = value.data["b"]
    return bool((numpy.ravel(value) == numpy.arange(SIZE // 8)).all())


@workflow()
def make():
    return sample()


@task()
def train(model, optimizer):
    assert model == 7
    return optimizer.content.content


@workflow(durable=True)
def broken():
    model = Box("old")
    return train(model, Box(model))


@task()
def log_in(login, box):
    print(login[0])
    return len(login[0]) > 8 and login[1] is box and (not box.content or is_intact(box.content[0]))


@workflow(secrets="TOKEN")
def with_secret():
    token, small, large = os.environ["TOKEN"], Box([]), Box([sample()])
    assert log_in([token, small], small)
    assert log_in([token, small, small], small)  # pickled as a whole
    assert log_in(Login(token, large), large)
    assert log_in(Login(token * 500, large), large)  # its lossless pickle is not inline
    return [token, Box(sample())]
