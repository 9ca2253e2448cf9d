"""Fixtures for the tests with web servers, databases and other libraries. .ci/web runs them."""

from __future__ import annotations

import glob
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import Mesh, Project, wait_for
from recipes import running_mesh


@pytest.fixture(scope="session")
def shared_mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    with running_mesh(tmp_path_factory.mktemp("mesh")) as mesh:
        yield mesh


@pytest.fixture
def mesh(shared_mesh: Mesh, monkeypatch: pytest.MonkeyPatch) -> Mesh:
    """A node that all tests share, with the packages of this interpreter."""
    monkeypatch.setenv("COFLUX_HOST", shared_mesh.host)
    return shared_mesh


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    project = Project(tmp_path)
    yield project
    project.close()


@pytest.fixture(scope="session")
def postgres() -> Iterator[str]:
    """The directory of the Unix socket of a PostgreSQL server. It does not listen on TCP."""
    programs = max(glob.glob("/usr/lib/postgresql/*/bin"))
    user = "nobody" if os.getuid() == 0 else None  # it refuses to run as root
    with tempfile.TemporaryDirectory() as directory:
        if user:
            shutil.chown(directory, user)
        data = ["-D", f"{directory}/data"]
        initdb = [f"{programs}/initdb", *data, "-U", "test", "-A", "trust", "-E", "UTF8", "-N"]
        subprocess.run(initdb, user=user, cwd=directory, check=True, stdout=subprocess.DEVNULL)
        command = [f"{programs}/postgres", *data, "-F", "-k", directory, "-h", ""]
        with subprocess.Popen(command, user=user, cwd=directory) as server:
            try:
                is_ready = [
                    f"{programs}/pg_isready",
                    "-qh",
                    directory,
                    "-U",
                    "test",
                    "-d",
                    "postgres",
                ]
                wait_for(lambda: subprocess.call(is_ready) == 0, "PostgreSQL to start")
                yield directory
            finally:
                server.send_signal(signal.SIGQUIT)
