import os

from harness import wait_for
from shop.models import Note

try:
    from django import tasks
    from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
except ImportError:
    import django_tasks as tasks
    from django_tasks.exceptions import InvalidTaskError as InvalidTask
    from django_tasks.exceptions import TaskResultDoesNotExist

__all__ = ["InvalidTask", "TaskResultDoesNotExist", "tasks"]


def unique():
    return os.urandom(8).hex()


def reach(result, *statuses):
    """Waits until a result has one of the statuses, and returns it."""
    wait_for(lambda: result.refresh() or result.status in statuses, f"{result.id} to be {statuses}")
    return result


def finish(result):
    return reach(result, "SUCCESSFUL", "FAILED")


def value(result):
    assert finish(result).status == "SUCCESSFUL", result.errors[-1].traceback
    return result.return_value


def notes(text):
    return Note.objects.filter(text=text).count()


def runs(mesh, search, workflow="note"):
    query = f"workspaceId={mesh._workspace()}&limit=500&workflow={workflow}&search={search}"
    return mesh.get(f"/api/runs?{query}")["runs"]
