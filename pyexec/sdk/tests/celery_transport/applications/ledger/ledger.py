import json
import os
import time
from pathlib import Path

from celery import Celery, group

DATA = Path(json.loads(Path(__file__).with_name("config.json").read_text())["data"])

app = Celery("ledger", broker_transport="coflux.celery:Transport")
app.conf.broker_transport_options = {"queue_concurrency": {"ledger": 1, "celary": 2}}
app.conf.task_acks_late = True


def enter(number):
    if number == 5 and not (DATA / "held").exists():
        (DATA / "held").write_text(os.environ["COFLUX_NODE"])
        time.sleep(600)  # until its node is killed
    with open(DATA / "entries", "a") as entries:
        print(number, file=entries)


@app.task(queue="ledger")
def credit(number):
    enter(number)


@app.task
def debit(number):
    enter(number)


def send(count):
    tasks = [(credit if n % 3 else debit).s(n).set(queue="ledger") for n in range(count)]
    for task in tasks[: count // 2]:
        task.delay()
    group(tasks[count // 2 :]).delay()


def length():
    return app.connection_for_read().default_channel.queue_declare("ledger").message_count
