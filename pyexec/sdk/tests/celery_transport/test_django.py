"""A Django project with Celery's tasks and Django's, which share one outbox."""

import textwrap

import harness
import pytest
from conftest import Mesh

FILES = {
    "pyproject.toml": """
        [tool.coflux]
        setup = "coflux.celery:setup"
        packages = false
        """,
    "site_/__init__.py": "from .celery import app as celery_app",
    "site_/celery.py": """
        import os
        from celery import Celery

        os.environ.setdefault("DJANGO_SETTINGS_MODULE", "site_.settings")
        app = Celery("site_")
        app.config_from_object("django.conf:settings", namespace="CELERY")
        app.autodiscover_tasks()
        """,
    "site_/settings.py": """
        import os

        SECRET_KEY = "test"
        INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "django_tasks"]
        INSTALLED_APPS += ["coflux.django", "groups"]
        DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": os.environ["DB"]}}
        TASKS = {"default": {"BACKEND": "coflux.django.Backend", "OPTIONS": {"outbox": True}}}
        CELERY_BROKER_TRANSPORT = "coflux.celery:Transport"
        CELERY_BROKER_TRANSPORT_OPTIONS = {"outbox": True, "relay_every": 1, "priorities": "redis"}
        CELERY_BROKER_TRANSPORT_OPTIONS["queue_concurrency"] = {"ledger": 1}
        CELERY_ACCEPT_CONTENT = ["json", "pickle"]
        if os.environ.get("ONLY_CELERY"):
            del TASKS
        """,
    "groups/__init__.py": "",
    "groups/tasks.py": """
        from celery import shared_task
        from django.contrib.auth.models import Group
        from django.db import transaction
        from django_tasks import task

        @shared_task
        def create(name):
            Group.objects.create(name=name)

        @shared_task
        def through_django(name):
            through_celery.enqueue(name)

        @shared_task(bind=True)
        def replace_atomically(self, name):
            with transaction.atomic():
                return self.replace(create.si(name + " 1") | create.si(name))

        @shared_task(bind=True)
        def move_atomically(self, name):
            with transaction.atomic():
                if not self.request.retries:
                    raise self.retry(priority=3, countdown=0)
            create(name)

        @task
        def through_celery(name):
            create.delay(name)
        """,
}

PRELUDE = """
import time, django, site_
django.setup()
from django.contrib.auth.models import Group
from django.core.management import call_command
from django.db import transaction
from coflux.django.models import OutboxJob
from groups.tasks import *

def created(name):
    while not Group.objects.filter(name=name).exists():
        time.sleep(0.05)
"""


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    directory = tmp_path_factory.mktemp("django")
    project, mesh = harness.Project(directory / "project"), Mesh(directory)
    database = str(directory / "db.sqlite3")
    for name, source in FILES.items():
        project.write(name, source)

    def run(source, **variables):
        source = PRELUDE + textwrap.dedent(source)
        return project.run(mesh, source, env={"DB": database, **variables}).stdout

    try:
        mesh.add_nodes(1)
        mesh.cli("env", "set", "CELERY_APP", "site_")
        mesh.cli("env", "set", "DB", database)
        mesh.cli("deploy", str(project.directory))
        run("call_command('migrate')")
        yield run
    finally:
        project.close()
        mesh.stop()


def test_both_kinds_of_tasks(run):
    run("through_django.delay('both'); created('both')")


def test_only_a_commit_sends_a_task(run):
    run("""
        with transaction.atomic():
            create.delay("rolled back")
            transaction.set_rollback(True)
        with transaction.atomic():
            create.delay("committed")
            create.delay_on_commit("on commit")
            assert OutboxJob.objects.count() == 1
        created("committed"), created("on commit")
        assert not Group.objects.filter(name="rolled back").exists()
        """)


@pytest.mark.parametrize("task", ["replace_atomically", "move_atomically"])
def test_a_task_does_not_roll_back_its_successor(run, task):
    run(f"{task}.delay({task!r}); created({task!r})")


def test_async_code_can_send(run):
    run("""
        import asyncio

        async def view():
            create.delay("async")

        asyncio.run(view())
        created("async")
        """)


def test_the_relay_sends_what_the_application_could_not(run):
    script = """
        with transaction.atomic():
            create.delay("relayed")
        call_command("coflux_outbox")
        """
    assert "groups.tasks/create" in run(script, COFLUX_HOST="127.0.0.1:1", ONLY_CELERY="1")
    run("created('relayed')")


def test_a_serial_queue_keeps_its_order_through_an_outage(run):
    run("""
        from unittest import mock
        from coflux._client import _jobs, _outbox

        def send(numbers):
            for number in numbers:
                create.apply_async([f"entry {number}"], queue="ledger")

        with mock.patch.object(_jobs, "send", side_effect=ConnectionError):
            with mock.patch.object(_outbox, "PAUSE", 0.5), transaction.atomic():
                send(range(25))
            send(range(25, 28))
        time.sleep(0.5)
        send(range(28, 31))
        created("entry 30")
        names = [g.name for g in Group.objects.filter(name__startswith="entry").order_by("id")]
        assert names == [f"entry {number}" for number in range(31)], names
        """)


def test_the_outbox_refuses_pickle(run):
    script = """
        try:
            create.apply_async(["pickled"], serializer="pickle")
        except Exception as error:
            print(error)
        """
    assert "the outbox cannot hold groups.tasks.create" in run(script)
