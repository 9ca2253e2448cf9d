"""coflux_mesh in the test suite of a Django project."""

import re
import subprocess
import sys

import pytest
from harness import SDK, TIMEOUT, base_environment, program
from recipes import copy_blocks

ACCOUNTS = """
import threading, time
from coflux import task, workflow
from django.contrib.auth.models import User

@workflow
def username(pk):
    return User.objects.get(pk=pk).username

@workflow(retries=3)
def sign_up(name):
    try:
        User.objects.create(username=name)
    except Exception:
        pass

@workflow
async def sign_up_async(name):
    await User.objects.acreate(username=name)

@workflow
def sign_up_in_thread(name):
    thread = threading.Thread(target=lambda: User.objects.create(username=name))
    thread.start()
    thread.join()

writing = threading.Event()

@workflow
def sign_up_forever():
    for number in range(10**9):
        User.objects.create(username=f"user{number}")
        writing.set()
        time.sleep(0.001)

@task
def count(_):
    return User.objects.count()

@workflow
def count_often():
    return sum(count(number) for number in range(120))  # more than PostgreSQL's max_connections

@workflow
def add(a, b):
    return a + b
"""

JOBS = """
from django.contrib.auth.models import User
from coflux.django._api import tasks  # django.tasks, or its backport before Django 6

@tasks.task
def welcome(pk):
    greet.using(queue_name="mail").enqueue(pk)
    return User.objects.get(pk=pk).username

@tasks.task(queue_name="mail")
async def greet(pk):
    await User.objects.filter(pk=pk).aupdate(first_name="greeted")
"""

TESTS = """
import datetime
import accounts, jobs, pytest
from django.contrib.auth.models import User
from django.db import transaction
from django.test import TestCase

WRITERS = [accounts.sign_up, accounts.sign_up_async, accounts.sign_up_in_thread]
ADVICE = r"sign_up.* uses the database 'default'.*django_db\\(transaction=True\\)"

@pytest.fixture(autouse=True)
def no_leaks(django_db_setup, django_db_blocker):
    with django_db_blocker.unblock():
        assert not User.objects.exists()

@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("writer", WRITERS)
def test_writes(coflux_mesh, writer):
    coflux_mesh.run(writer, "joe")
    assert User.objects.get().username == "joe"

@pytest.mark.django_db
@pytest.mark.parametrize("writer", WRITERS)
def test_refused_in_a_transaction(coflux_mesh, writer):
    with pytest.raises(AssertionError, match=ADVICE):
        coflux_mesh.run(writer, "joe")

class InTestCase(TestCase):
    @pytest.fixture(autouse=True)
    def use_mesh(self, coflux_mesh):
        self.mesh = coflux_mesh

    def test_refused(self):
        with self.assertRaisesRegex(AssertionError, ADVICE):
            self.mesh.run(accounts.sign_up, "joe")

@pytest.mark.django_db
def test_task_without_queries(coflux_mesh):
    assert coflux_mesh.run(accounts.add, User.objects.create(username="joe").pk, 0) > 0

def test_run_outlives_the_test(coflux_mesh, transactional_db):
    coflux_mesh.submit(accounts.sign_up_forever)
    assert accounts.writing.wait(60)

@pytest.mark.django_db(transaction=True)
def test_many_calls(coflux_mesh):
    assert coflux_mesh.run(accounts.count_often) == 0

@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("backend", ["default", "outbox"])
def test_backend(coflux_mesh, backend):
    user = User.objects.create(username="joe")
    with transaction.atomic():
        result = jobs.welcome.using(backend=backend).enqueue(user.pk)
    coflux_mesh.wait_until_idle()
    result.refresh()
    assert (result.return_value, User.objects.get().first_name) == ("joe", "greeted")

@pytest.mark.django_db(transaction=True)
def test_backend_run_after(coflux_mesh):
    later = jobs.greet.using(run_after=coflux_mesh.now() + datetime.timedelta(hours=1))
    later.enqueue(User.objects.create(username="joe").pk)
    coflux_mesh.advance("59m")
    assert User.objects.get().first_name == ""
    coflux_mesh.advance("2m")
    assert User.objects.get().first_name == "greeted"

@pytest.mark.django_db
def test_backend_refused_in_a_transaction(coflux_mesh):
    jobs.greet.enqueue(1)
    with pytest.raises(AssertionError, match="greet uses the database"):
        coflux_mesh.wait_until_idle()

@pytest.mark.django_db
def test_outbox_refused_in_a_transaction(coflux_mesh):
    with pytest.raises(AssertionError, match="would never start"):
        jobs.greet.using(backend="outbox").enqueue(1)

@pytest.mark.django_db(transaction=True)
def test_last():
    pass
"""


@pytest.mark.parametrize("engine", ["sqlite3", "postgresql"])
def test_isolation(engine, project, request):
    database = {"ENGINE": f"django.db.backends.{engine}", "NAME": "shop"}
    if engine == "postgresql":
        database.update(HOST=request.getfixturevalue("postgres"), USER="test")
    project.write(
        "settings.py",
        f"""
        SECRET_KEY = "test"
        INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "coflux.django"]
        BACKEND = {{"BACKEND": "coflux.django.Backend", "QUEUES": ["default", "mail"]}}
        TASKS = {{"default": BACKEND, "outbox": {{**BACKEND, "OPTIONS": {{"outbox": True}}}}}}
        DATABASES = {{"default": {database!r}}}
        """,
    )
    project.write("accounts.py", ACCOUNTS)
    project.write("jobs.py", JOBS)
    project.write("test_suite.py", TESTS)
    copy_blocks(project, "testing.md", "test_accounts.py")
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "coflux.pytest_plugin", "--ds", "settings"],
        cwd=project.directory,
        env={
            **base_environment(),
            "PYTHONPATH": str(SDK),
            "COFLUX_PYTEST_NODE": program("coflux-node"),
        },
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
    )
    # A test database that cannot be dropped is a warning.
    assert re.search(r"^17 passed in ", result.stdout, re.M), result.stdout + result.stderr
