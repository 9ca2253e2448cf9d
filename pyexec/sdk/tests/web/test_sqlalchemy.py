"""The outbox of client.md starts one run for each committed job, on PostgreSQL and SQLite."""

import signal
import subprocess
import sys
import textwrap
from contextlib import nullcontext

import psycopg
import pytest
import sqlalchemy
from harness import SDK, TIMEOUT, Project, base_environment, program, wait_for
from recipes import copy_blocks, deploy, running_mesh
from sqlalchemy.dialects import mysql
from sqlalchemy.orm import Session

import coflux
from coflux.sqlalchemy import Outbox

PRELUDE = """
import asyncio, os, signal, sqlalchemy, coflux.sqlalchemy
from sqlalchemy.orm import Session
from orders import Order, engine, outbox, place_order, ship

def enqueue(session, workflow=ship):
    session.add(order := Order())
    session.flush()
    return outbox.enqueue(session, workflow, order.id)

def die(*_):
    os.kill(os.getpid(), signal.SIGKILL)
"""

IN_TASK = """
from coflux import workflow
from orders import place_order

@workflow
def reorder():
    return place_order()
"""


class Shop:
    """The documented project, deployed on its own node."""

    def __init__(self, mesh, project, url):
        self.mesh, self.project, self.url = mesh, project, url
        self.engine = sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool)

    def start(self, source):
        source = PRELUDE + textwrap.dedent(source)
        return self.project.start(self.mesh, source, env={"DATABASE_URL": self.url})

    def run(self, source, status=0):
        return self.start(source).wait(status)

    def column(self, query):
        with self.engine.connect() as connection:
            return connection.scalars(sqlalchemy.text(query)).all()

    def runs(self):
        path = f"/api/runs?workspaceId={self.mesh._workspace()}&limit=500"
        return [run for run in self.mesh.get(path)["runs"] if run["target"] == "ship"]

    def check(self, new_orders):
        """Waits for an empty outbox, and checks that each order was shipped by one run."""
        wait_for(lambda: not self.column("select id from coflux_outbox"), "an empty outbox")
        self.orders += new_orders
        assert len(self.runs()) == self.orders
        wait_for(lambda: "placed" not in self.column("select status from orders"), "the runs")
        assert len(self.column("select id from orders")) == self.orders

    orders = 0


@pytest.fixture(scope="module", params=["sqlite", "postgresql"])
def shop(request, tmp_path_factory):
    url = f"sqlite:///{tmp_path_factory.mktemp('sqlite')}/shop"
    if request.param == "postgresql":
        host = request.getfixturevalue("postgres")
        with psycopg.connect(host=host, user="test", dbname="postgres", autocommit=True) as db:
            db.execute("create database orders")
        url = f"postgresql+psycopg://test@/orders?host={host}"
    project = Project(tmp_path_factory.mktemp("orders"))
    copy_blocks(project, "client.md", "orders.py")
    module = project.directory / "orders.py"
    module.write_text(module.read_text().replace("relay(engine)", "relay(engine, every=1)"))
    project.write("in_task.py", IN_TASK)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("DATABASE_URL", url)
        with running_mesh(tmp_path_factory.mktemp("mesh")) as mesh:
            create = "import orders; orders.Base.metadata.create_all(orders.engine)"
            subprocess.run([sys.executable, "-c", create], cwd=project.directory, check=True)
            deploy(mesh, project)
            yield Shop(mesh, project, url)
            project.close()


def test_commits_and_rollbacks(shop):
    script = shop.run("""
        from sqlalchemy.orm import scoped_session, sessionmaker

        coflux._client._outbox.GRACE = 10**7  # the relay does not help
        outbox._client._mesh._timeout = None  # the machine may be busy
        assert outbox.find_run(place_order()).result() is None
        assert outbox.find_run("no such job") is None

        # With one connection, a delivery must wait until the session has returned it.
        single = sqlalchemy.create_engine(engine.url, pool_size=1, max_overflow=0)
        session = scoped_session(sessionmaker(single))
        enqueue(session)
        session.rollback()
        enqueue(session)
        with session.begin_nested():
            enqueue(session)
        savepoint = session.begin_nested()
        enqueue(session)
        savepoint.rollback()
        session.commit()
        with session.begin_nested():
            pass
        session.rollback()
        enqueue(session)
        session.close()
        session.commit()

        with engine.connect() as connection, connection.begin() as outer:
            with Session(connection) as session, session.begin():
                enqueue(session)
            outer.rollback()
    """)
    assert script.stderr == ""
    shop.check(3)


def test_rows_of_a_commit_are_checked_and_deleted_in_batches(shop):
    shop.run("""
        coflux._client._outbox.GRACE, coflux._client._outbox.BATCH_SIZE = 10**7, 3
        outbox._client._mesh._timeout = None
        verbs = []

        def record(connection, cursor, statement, *_):
            verbs.append(statement.split()[0])

        with Session(engine) as session, session.begin():
            for _ in range(5):
                enqueue(session)
            sqlalchemy.event.listen(session.connection().engine, "before_cursor_execute", record)
        assert verbs == ["SELECT", "DELETE"] * 2, verbs
    """)
    shop.check(5)


def test_async_session(shop):
    script = shop.run("""
        import threading
        from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

        coflux._client._outbox.GRACE = 10**7
        outbox._client._mesh._timeout = None
        submit = coflux._client._jobs.submit

        def submit_off_the_loop(*args):
            assert threading.current_thread() is not threading.main_thread()
            return submit(*args)

        coflux._client._jobs.submit = submit_off_the_loop

        async def place(engine, commit):
            async with AsyncSession(engine) as session:
                session.add(order := Order())
                await session.flush()
                await outbox.aenqueue(session, ship, order.id)
                if commit:
                    await session.commit()

        async def main():
            url = os.environ["DATABASE_URL"].replace("sqlite:", "sqlite+aiosqlite:")
            engine = create_async_engine(url)
            await asyncio.gather(*(place(engine, number % 2) for number in range(6)))
            await engine.dispose()

        asyncio.run(main())
    """)
    assert script.stderr == ""
    shop.check(3)


def test_process_is_killed(shop):
    for moment in (
        "sqlalchemy.event.listen(Session, 'before_commit', die)",
        "sqlalchemy.event.listen(Session, 'after_commit', die)",
        "coflux.sqlalchemy._Store.delete_sent = die; outbox._client._mesh._timeout = None",
    ):
        shop.run(f"coflux._client._outbox.GRACE = 1000; {moment}; place_order()", -signal.SIGKILL)
    shop.check(2)


def test_mesh_is_down(shop):
    (node,) = shop.mesh.nodes
    script = shop.start("""
        coflux._client._outbox.GRACE = 0
        print("ready")
        input()
        for _ in range(3):
            place_order()
    """)
    script.wait_for(lambda: script.stdout)
    node.kill()
    script.resume()
    log = script.wait().stderr
    assert "the relay will retry it" in log and "with_retry_key" not in log
    assert len(shop.column("select id from coflux_outbox")) == 3
    node.start()
    node.wait_until_up()
    shop.check(3)


def test_late_commit(shop):
    if shop.engine.name == "sqlite":
        pytest.skip("SQLite has one writer at a time")
    script = shop.start("""
        coflux._client._outbox.GRACE = 0
        coflux.sqlalchemy.Outbox._deliver = lambda *_: None
        with Session(engine) as session, session.begin():
            enqueue(session)
            place_order()
            print("the later job is committed")
            input()
    """)
    script.wait_for(lambda: script.stdout)
    shop.check(1)
    script.resume()
    script.wait()
    shop.check(1)


def test_enqueue_in_a_run(shop):
    coflux.Client(shop.mesh.host).submit("in_task/reorder").result()
    shop.check(1)


def test_held_job_is_sent_once(shop):
    shop.run("""
        coflux._client._outbox.GRACE = 10**7
        outbox._client._mesh._timeout = None
        store = coflux.sqlalchemy._Store
        delete, store.delete_sent = store.delete_sent, lambda *_: None
        started = place_order()
        store.delete_sent = delete
        outbox._deliver = lambda *_: None
        not_started = place_order()
        with engine.begin() as connection:
            connection.exec_driver_sql("update coflux_outbox set sent_at = 1")
        coflux._client._outbox._key = lambda row: "the key has expired " + row.id
        assert outbox.send(engine, started).id == outbox.find_run(started).id
        outbox.send(engine, not_started).result()
    """)
    shop.check(2)


def test_options_and_invalid_calls(shop):
    shop.run("""
        import pytest

        outbox._client._mesh._timeout = None
        with Session(engine) as session, session.begin():
            for message, call in {
                "cannot override retries": (session, ship.with_retries(1), 1),
                "not JSON": (session, ship, object()),
                "missing": (session, ship),
                "workflow or its stub": (session, "orders/ship", 1),
                "takes a Session": (engine, ship, 1),
            }.items():
                with pytest.raises(TypeError, match=message):
                    outbox.enqueue(*call)
            jobs = [
                outbox.enqueue(session, workflow, 0)
                for workflow in (ship.with_delay("1h"), ship.with_requires({"gpu": True}))
            ]
        place_order_run = outbox.find_run(place_order())
        place_order_run.result()
        for job in jobs:
            run = outbox.find_run(job)
            assert run.status == "queued" and run.cancel()
    """)


def test_with_the_pytest_fixture(project):
    copy_blocks(project, "client.md", "orders.py")
    project.write(
        "test_orders.py",
        """
        import orders

        def test_order(coflux_mesh):
            orders.Base.metadata.create_all(orders.engine)
            orders.place_order()
            coflux_mesh.wait_until_idle()
            assert coflux_mesh.calls(orders.ship) == 1
        """,
    )
    subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "coflux.pytest_plugin"],
        cwd=project.directory,
        env={
            **base_environment(),
            "PYTHONPATH": str(SDK),
            "COFLUX_PYTEST_NODE": program("coflux-node"),
            "DATABASE_URL": f"sqlite:///{project.directory}/shop",
        },
        check=True,
        timeout=TIMEOUT,
    )


@pytest.mark.parametrize("writes_first", [False, True])
def test_savepoint_that_sqlite_would_commit_is_refused(tmp_path, writes_first):
    outbox = Outbox(metadata := sqlalchemy.MetaData(), coflux.Client("127.0.0.1:1"))
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/db")
    metadata.create_all(engine)
    ship = coflux.stub("orders", type="workflow", name="ship")(lambda: None)
    with Session(engine) as session:
        if writes_first:
            session.execute(outbox.table.delete())
        with session.begin_nested(), session.begin_nested():
            session.execute(outbox.table.delete())
            with nullcontext() if writes_first else pytest.raises(RuntimeError, match="no BEGIN"):
                outbox.enqueue(session, ship)
        session.rollback()
        assert session.execute(outbox.table.select()).all() == []


def test_session_with_binds_needs_the_table():
    outbox = Outbox(sqlalchemy.MetaData(), coflux.Client("127.0.0.1:1"))
    ship = coflux.stub("orders", type="workflow", name="ship")(lambda: None)
    with pytest.raises(sqlalchemy.exc.UnboundExecutionError, match="outbox.table: engine"):
        outbox.enqueue(Session(binds={}), ship)


def test_mysql_gets_a_column_for_long_jobs():
    table = Outbox(sqlalchemy.MetaData(), coflux.Client("127.0.0.1:1")).table
    assert "job LONGTEXT" in str(
        sqlalchemy.schema.CreateTable(table).compile(dialect=mysql.dialect())
    )
