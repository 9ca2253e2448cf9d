import os
from typing import Any

import django
from django.db import transaction

if django.VERSION < (6,):
    from django_tasks import task
else:
    from django.tasks import task


@task(takes_context=True)
def welcome(context: Any, name: str, *, tags: list[str]) -> str:
    with open(os.path.join(os.environ["PROMISE"], "effects"), "a") as file:
        file.write(f"django {name} {tags} {context.task_result.task.priority}\n")
    return str(context.task_result.id)


def enqueue(name: str) -> None:
    with transaction.atomic():
        if name == "crashed":
            transaction.on_commit(lambda: os._exit(0))
        welcome.using(priority=50).enqueue(name, tags=["new"])
