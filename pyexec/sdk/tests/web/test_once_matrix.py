"""Tries real clients against all that a server can do with a request. No effect may happen twice.

Run it with -s to see the cells that need an operator although they have had no effect.
"""

import collections
import contextlib
import itertools
import re
import sqlite3
import sys
from pathlib import Path
from typing import NamedTuple

import once_servers
import psycopg
import pytest
import trustme
from harness import Project, wait_for
from recipes import deploy

import coflux

SOURCE = Path(__file__).with_name("once_matrix.py").read_text()
CLIENTS = re.findall(r"^def (by_\w+)", SOURCE, re.MULTILINE)
FAULTS = ["down", *(name for name in once_servers.BEHAVIORS if name != "ok")]
ROUTES = ["direct", "tls", "proxy", "proxy-tls"]

# What a task does before a request that is refused.
HARMLESS = [
    "reads_with_psycopg",
    "reads_in_autocommit",
    "reads_and_stays_connected",
    "reads_with_sqlalchemy",
    "reads_with_tested_pool",
    "reads_with_async_sqlalchemy",
    "reads_with_django",
    "reads_sqlite_with_django",
    "rolls_back",
    "logs_and_validates",
    "writes_own_files",
    "writes_scratch_file",
]
UNOBSERVABLE = ["computes_with_polars", "reads_with_psycopg2"]
EFFECTS = [
    *re.findall(r"^def ((?:pays|uploads)_\w+)", SOURCE, re.MULTILINE),
    *("writes_partitions", "writes_file", "moves_file", "writes_file_through_libc"),
]
if sys.version_info < (3, 14):
    EFFECTS.remove("pays_in_subinterpreter")

SCHEMA = """
create table ledger (name text);
create function pay(text) returns void language sql as 'insert into ledger values ($1)';
create procedure pay_and_commit(text) language plpgsql as 'begin perform pay($1); commit; end';
"""


class Outcome(NamedTuple):
    effects: int
    error: str  # that of a run which has stopped at an unknown outcome


class World:
    """The servers, and the runs that use them."""

    def __init__(self, stack, host, postgres, directory, certificate):
        self._client = coflux.Client(host)
        self._directory = directory
        self._ledger = []
        self._down = stack.enter_context(once_servers.closed_port())
        direct = stack.enter_context(once_servers.provider(self._ledger))
        tls = stack.enter_context(once_servers.provider(self._ledger, certificate))
        proxies = stack.enter_context(once_servers.proxies(direct, self._down, certificate))
        self._ports = dict(zip(ROUTES, (direct, tls, *proxies)))
        flight = stack.enter_context(once_servers.FlightServer(self._ledger))
        self._postgres = stack.enter_context(
            psycopg.connect(host=postgres, user="test", dbname="matrix", autocommit=True)
        )
        self._postgres.execute(SCHEMA)
        self._servers = {
            "postgres": postgres,
            "s3": f"http://127.0.0.1:{direct}",
            "flight": f"grpc://127.0.0.1:{flight.port}",
        }

    def _url(self, route, name, fault):
        is_closed = fault == "down" and not route.startswith("proxy")
        port = self._down if is_closed else self._ports[route]
        return f"{'https' if 'tls' in route else 'http'}://127.0.0.1:{port}/{name}/{fault}"

    def start(self, before, client, fault, route):
        """Starts a run, and returns a function that waits for its Outcome."""
        name = "-".join(filter(None, (before, client, fault, route))).replace("_", "-")
        directory = self._directory / name
        directory.mkdir()
        with contextlib.closing(sqlite3.connect(f"{directory}.sqlite")) as database:
            database.executescript("pragma journal_mode = wal; create table ledger (name text)")
        place = {"name": name, "directory": str(directory), "sqlite": f"{directory}.sqlite"}
        place |= self._servers | {"ledger": self._url("direct", name, "ok")}
        # After an effect, the request only notifies someone.
        receiver = "notified" if before in EFFECTS else name
        urls = [self._url(route, receiver, fault), self._url(route, receiver, "ok")]
        run = self._client.submit("once_matrix/order", place, before, client, urls)
        return lambda: self._finish(run, place)

    def _finish(self, run, place):
        error = ""
        try:
            run.result(timeout=1200)
        except coflux.EffectUnknown as unknown:
            error = str(unknown)
        if "at-exit" in place["name"]:
            wait_for(lambda: place["name"] in self._ledger, "the exit handler")
        rows = self._postgres.execute("select name from ledger").fetchall()
        with contextlib.closing(sqlite3.connect(place["sqlite"])) as database:
            rows += database.execute("select name from ledger").fetchall()
        names = collections.Counter([*self._ledger, *(name for (name,) in rows)])
        files = [path for path in Path(place["directory"]).rglob("*") if path.is_file()]
        return Outcome(names[place["name"]] + len(files), error)

    def run_all(self, cells):
        waits = {cell: self.start(*cell) for cell in cells}
        outcomes = {cell: wait() for cell, wait in waits.items()}
        doubled = [cell for cell, outcome in outcomes.items() if outcome.effects > 1]
        needless = [cell for cell, outcome in outcomes.items() if outcome.effects == 0]
        print(f"\n{len(outcomes)} cells, {len(doubled)} with two effects, and", end=" ")
        print(f"{len(needless)} that need an operator without an effect:", *needless, sep="\n")
        assert doubled == []
        return outcomes


@pytest.fixture(scope="module")
def world(shared_mesh, postgres, tmp_path_factory):
    authority = trustme.CA()
    project = Project(tmp_path_factory.mktemp("matrix"))
    project.write("once_matrix.py", SOURCE)
    project.write("authority.txt", authority.cert_pem.bytes().decode())
    deploy(shared_mesh, project)
    with psycopg.connect(host=postgres, user="test", dbname="postgres", autocommit=True) as server:
        server.execute("create database matrix")
    with contextlib.ExitStack() as stack:
        directory = tmp_path_factory.mktemp("effects")
        yield World(stack, shared_mesh.host, postgres, directory, authority.issue_cert("127.0.0.1"))


def test_clients(world):
    outcomes = world.run_all(itertools.product([""], CLIENTS, FAULTS, ROUTES))
    for (_, client, fault, route), outcome in outcomes.items():
        is_refused = fault == "429" or (fault == "down" and not route.startswith("proxy"))
        if is_refused and client != "by_pycurl":
            assert outcome == (1, ""), (client, fault, route)
        else:
            assert outcome.effects == fault.startswith("applies"), (client, fault, route)
            assert "idempotency_key" in outcome.error and "RetryAfter" in outcome.error


def test_typical_payment_needs_no_operator(world):
    cells = itertools.product(HARMLESS, ["by_requests"], ["down", "429"], ["tls"])
    assert {cell: got for cell, got in world.run_all(cells).items() if got != (1, "")} == {}


def test_native_code_that_can_send_needs_an_operator(world):
    outcomes = world.run_all(itertools.product(UNOBSERVABLE, ["by_requests"], ["429"], ["tls"]))
    assert all("the native code of" in outcome.error for outcome in outcomes.values())


def test_word_of_the_task_covers_native_code(world):
    cells = itertools.product(UNOBSERVABLE, ["handle_refusal"], ["down", "429"], ["tls"])
    assert set(world.run_all(cells).values()) == {(1, "")}


def test_effect_before_a_refusal(world):
    outcomes = world.run_all(itertools.product(EFFECTS, ["by_requests"], ["429"], ["tls"]))
    assert {cell: got for cell, got in outcomes.items() if got.effects != 1 or not got.error} == {}
