"""A web application that leaves invoicing to the node."""

import os

import coflux
import psycopg
from billing import invoice
from flask import Flask, abort
from flask.typing import ResponseReturnValue

app = Flask(__name__)
client = coflux.Client(timeout=5)


@app.errorhandler(ConnectionError)
def unavailable(error: Exception) -> ResponseReturnValue:
    app.logger.warning("cannot reach the mesh: %s", error)
    return {"error": "try again later"}, 503


@app.put("/orders/<int:order_id>/<int(max=1000000000):cents>")
def place_order(order_id: int, cents: int) -> ResponseReturnValue:
    # With the key, a repeated request returns the first run.
    run = client.with_key(f"invoice-{order_id}").submit(invoice, str(order_id), cents)
    return {"run": run.id}, 202


@app.get("/invoices/<int:order_id>")
def show_invoice(order_id: int) -> ResponseReturnValue:
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        query = "SELECT cents FROM invoices WHERE order_id = %s"
        row = db.execute(query, (str(order_id),)).fetchone()
    return {"cents": row[0]} if row else abort(404)


@app.get("/health")
def health() -> ResponseReturnValue:
    return "", 204
