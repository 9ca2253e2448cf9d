"""A node with the deployed project, and PostgreSQL. The pytest process is the web application."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import django
import pytest
from django.core.management import call_command
from django.db import connections

HERE = Path(__file__).parent
sys.path[:0] = [str(HERE / "project"), str(HERE.parent / "connect")]

import harness  # noqa: E402

DIRECTORY = Path(tempfile.mkdtemp(prefix="coflux-django-"))
DIRECTORY.chmod(0o755)


def pytest_configure():
    os.environ.update(
        DJANGO_SETTINGS_MODULE="mysite.settings",
        SHOP_POSTGRES=str(DIRECTORY / "postgres"),
        SHOP_SQLITE=str(DIRECTORY / "lite.sqlite3"),
        XDG_CONFIG_HOME=str(DIRECTORY / "config"),
    )
    django.setup()
    del os.environ["DJANGO_SETTINGS_MODULE"]  # nodes must find it through manage.py


def pytest_unconfigure():
    shutil.rmtree(DIRECTORY)


@pytest.fixture(scope="session")
def databases():
    data = DIRECTORY / "postgres"
    data.mkdir()
    user = "nobody" if os.getuid() == 0 else None  # PostgreSQL refuses to run as root
    if user:
        shutil.chown(data, user)

    def run(program, *arguments):
        path = os.path.join(os.environ.get("COFLUX_TEST_POSTGRES", ""), program)
        subprocess.run([path, "-D", data, *arguments], user=user, cwd=data, check=True)

    run("initdb", "--no-sync", "--username=postgres", "--auth=trust")
    run("pg_ctl", "start", "-l", data / "log", "-o", f"-F -k {data} -c listen_addresses=''")
    try:
        for alias in connections:
            call_command("migrate", database=alias, run_syncdb=True, verbosity=0)
        yield
    finally:
        connections.close_all()
        run("pg_ctl", "stop", "--mode=immediate")


@pytest.fixture(scope="session")
def mesh(databases):
    (DIRECTORY / "mesh").mkdir()
    mesh = harness.Mesh(DIRECTORY / "mesh")
    try:
        mesh.add_nodes(1, flags=["--provides=queue:mail"])
        mesh.cli("deploy", str(HERE / "project"))
        output = mesh.cli("tokens", "create", "--name=web", "--role=submit")
        token = re.search(r"cflx_\S+", output)[0]
        os.environ.update(COFLUX_HOST=mesh.host, COFLUX_TOKEN=token)
        yield mesh
    finally:
        for node in mesh.nodes:
            node.kill()
