"""An outbox for SQLAlchemy, in the data of format 5 and later. This file never changes."""

import os

import sqlalchemy
from coflux import Client, workflow
from coflux.sqlalchemy import Outbox
from replay import HERE, effect
from sqlalchemy.orm import Session

engine = sqlalchemy.create_engine(f"sqlite:///{HERE}/sqlalchemy.db", connect_args={"timeout": 60})
metadata = sqlalchemy.MetaData()
outbox = Outbox(metadata, Client(timeout=10, patience=1))
relay = outbox.relay(engine, every="1h")


@workflow()
def ship(name: str, tags: list[str]) -> None:
    effect(f"sqlalchemy {name} {tags}")


def enqueue(name: str) -> None:
    with Session(engine) as session, session.begin():
        if name == "crashed":
            sqlalchemy.event.listen(session, "after_commit", lambda _: os._exit(0))
        outbox.enqueue(session, ship, name, tags=["new"])


def send(*ids: str) -> None:
    for job_id in ids:
        outbox.send(engine, job_id)
