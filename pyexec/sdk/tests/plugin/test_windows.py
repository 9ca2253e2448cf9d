"""On Windows, the fixture refers to WSL before it imports what Windows lacks."""

import sys

import pytest


@pytest.fixture
def windows(monkeypatch):
    monkeypatch.setattr(sys, "platform", "win32")
    monkeypatch.setitem(sys.modules, "coflux._testing._mesh", None)


def test_fixture_names_wsl(windows, request):
    with pytest.raises(pytest.fail.Exception, match="WSL"):
        request.getfixturevalue("coflux_mesh")


def test_import_of_its_class_names_wsl(windows):
    with pytest.raises(ImportError, match="WSL"):
        from coflux.pytest_plugin import Mesh  # noqa: F401
