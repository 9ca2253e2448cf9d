"""Workflows that new_rows and new_mail start, in the data of format 4 and later. This file never changes."""

import os
import sqlite3

from coflux import Mail, new_mail, new_rows, workflow
from replay import HERE


@workflow(on=new_rows(lambda: sqlite3.connect(HERE / "shop.db"), "orders", every="1h"))
def row(order: dict[str, object]) -> str:
    return f"{order['id']} {order['item']}"


# The port and the certificate are not part of the trigger's state.
inbox = new_mail(
    "127.0.0.1", "ann", password_secret="MAIL_PASSWORD", port=int(os.environ["MAIL_PORT"]), ca_file=os.environ["MAIL_CA"], every="1h"
)


@workflow(on=inbox)
def mail(email: Mail) -> str:
    return f"{email.subject}: {email.text.strip()}"
