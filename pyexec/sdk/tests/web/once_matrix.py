"""A project that imports many clients, and uses one in each call. See test_once_matrix.py."""

import asyncio
import atexit
import contextlib
import logging
import os
import sqlite3
import ssl
import sys
import tempfile
import urllib.request
from pathlib import Path

import aiohttp
import anthropic
import boto3
import botocore.config
import django.conf
import django.db
import httpx
import loguru
import openai
import pandas
import polars
import psycopg
import psycopg.sql
import psycopg2
import pyarrow.fs
import pyarrow.parquet
import pycurl
import pydantic
import requests
import sqlalchemy
import sqlalchemy.ext.asyncio
import stripe
import structlog

from coflux import Retries, RetryAfter, current, task, workflow

AUTHORITY = str(Path(__file__).with_name("authority.txt"))
ROWS = {"day": [1], "cents": [500]}


def tls():
    return ssl.create_default_context(cafile=AUTHORITY)


# These send one request, without retries of their own.


def by_urllib(url):
    urllib.request.urlopen(url, b"x", context=tls()).read()


def by_requests(url):
    requests.post(url, "x", verify=AUTHORITY).raise_for_status()


def by_get(url):
    requests.get(url, verify=AUTHORITY).raise_for_status()


def by_retry_after(url):
    response = requests.post(url, "x", verify=AUTHORITY)
    if response.status_code in (429, 503):
        raise RetryAfter(0.1)
    response.raise_for_status()


def handle_refusal(url):
    try:
        by_requests(url)
    except requests.RequestException as error:
        raise RetryAfter(0.1) from error


def by_httpx(url):
    httpx.post(url, verify=tls(), timeout=None).raise_for_status()


def by_aiohttp(url):
    async def main():
        async with aiohttp.ClientSession(raise_for_status=True) as session:
            await session.post(url, data=b"x", ssl=tls())

    asyncio.run(main())


def by_stripe(url):
    os.environ["XDG_CONFIG_HOME"] = os.devnull  # its first request tries to store an ID there
    stripe.api_key = "sk_test_dummy"
    stripe.api_base = url
    stripe.ca_bundle_path = AUTHORITY
    stripe.max_network_retries = 0
    stripe.Refund.create(charge="ch_1", amount=500)


def by_boto3(url):
    config = botocore.config.Config("us-east-1", retries={"total_max_attempts": 1})
    keys = {"aws_access_key_id": "dummy", "aws_secret_access_key": "dummy"}
    client = boto3.client("sns", endpoint_url=url, verify=AUTHORITY, config=config, **keys)
    client.publish(TopicArn="arn:aws:sns:us-east-1:1:topic", Message="paid")


def by_openai(url):
    http = openai.DefaultHttpxClient(verify=tls())
    client = openai.OpenAI(api_key="dummy", base_url=url, max_retries=0, http_client=http)
    client.chat.completions.create(model="any", messages=[])


def by_anthropic(url):
    http = anthropic.DefaultAsyncHttpxClient(verify=tls())
    client = anthropic.AsyncAnthropic(
        api_key="dummy", base_url=url, max_retries=0, http_client=http
    )
    asyncio.run(client.messages.create(model="any", max_tokens=1, messages=[]))


def by_pycurl(url):
    with contextlib.closing(pycurl.Curl()) as curl:
        curl.setopt(pycurl.URL, url)
        curl.setopt(pycurl.CAINFO, AUTHORITY)
        curl.setopt(pycurl.POSTFIELDS, "x")
        curl.setopt(pycurl.FAILONERROR, True)
        curl.perform_rb()


# These run before the request. place has the name of the call, and the addresses of the servers.


def address(place):
    return f"host={place['postgres']} user=test dbname=matrix"


def connect(place, **options):
    return psycopg.connect(address(place), **options)


def database_url(place):
    return f"postgresql+psycopg://test@/matrix?host={place['postgres']}"


def django_connection(place, engine="postgresql"):
    name = "matrix" if engine == "postgresql" else place["sqlite"]
    database = {"NAME": name, "HOST": place["postgres"], "USER": "test"}
    database["ENGINE"] = f"django.db.backends.{engine}"
    django.conf.settings.configure(DATABASES={"default": database})
    return django.db.connection


def reads_with_psycopg(place):
    with connect(place) as connection:
        connection.execute(psycopg.sql.SQL("select * from {}").format(psycopg.sql.SQL("ledger")))


def reads_in_autocommit(place):
    with connect(place, autocommit=True) as connection:
        for _ in range(7):  # psycopg prepares the sixth
            assert connection.execute("/* an order */ SELECT %s::int", [5]).fetchone() == (5,)
        with contextlib.suppress(psycopg.errors.DivisionByZero):
            connection.execute("select 1 / 0")
        assert connection.info.transaction_status == psycopg.pq.TransactionStatus.IDLE


def reads_and_stays_connected(place):
    place["connection"] = connect(place)
    place["connection"].execute("select 1")


def reads_with_sqlalchemy(place):
    with sqlalchemy.create_engine(database_url(place)).begin() as connection:
        connection.execute(sqlalchemy.text("select * from ledger"))


def reads_with_tested_pool(place):
    engine = sqlalchemy.create_engine(database_url(place), pool_pre_ping=True)
    for _ in range(2):
        with engine.connect() as connection:
            connection.execute(sqlalchemy.text("select * from ledger"))


def reads_with_async_sqlalchemy(place):
    async def main():
        engine = sqlalchemy.ext.asyncio.create_async_engine(database_url(place))
        async with engine.begin() as connection:
            await connection.execute(sqlalchemy.text("select * from ledger"))
        await engine.dispose()

    asyncio.run(main())


def reads_with_django(place):
    django_connection(place).cursor().execute("select * from ledger where name = %s", ["A-17"])


def reads_sqlite_with_django(place):
    django_connection(place, "sqlite3").cursor().execute("select * from ledger")


def rolls_back(place):
    if current().attempt == 1:
        with connect(place) as connection, connection.transaction(force_rollback=True):
            connection.execute("select pay(%s)", [place["name"]])


def logs_and_validates(place):
    logging.basicConfig(filename=place["directory"] + ".log", force=True)
    logging.warning("paying")
    loguru.logger.add(place["directory"] + ".loguru")
    loguru.logger.info("paying")
    log = structlog.WriteLogger(logging.root.handlers[0].stream)
    structlog.wrap_logger(log).info("paying")
    print("paying")
    print("paying", file=sys.stderr)
    pydantic.TypeAdapter(int).validate_python("500")
    reads_with_sqlalchemy(place)


def writes_own_files(place):
    pydantic.TypeAdapter(int).validate_python("500")
    Path("invoice.txt").write_text("500")
    Path(tempfile.mkdtemp(), "draft.txt").write_text("400")


def writes_scratch_file(place):
    with tempfile.TemporaryFile() as file, tempfile.TemporaryDirectory() as directory:
        file.write(b"500")
        Path(directory, "draft.txt").write_text("400")


def computes_with_polars(place):
    polars.DataFrame(ROWS).sum()


def reads_with_psycopg2(place):
    with contextlib.closing(psycopg2.connect(address(place))) as db:
        db.cursor().execute("select 1")


def pays_by_select(place):
    with connect(place) as connection:
        connection.execute("select pay(%s)", [place["name"]])


def pays_in_autocommit(place):
    django_connection(place).cursor().execute("select pay(%s)", [place["name"]])


def pays_by_procedure(place):
    with connect(place, autocommit=True) as connection:
        connection.execute("call pay_and_commit(%s)", [place["name"]])


def pays_and_commits_in_sql(place, commit="commit"):
    with contextlib.closing(connect(place)) as connection:
        connection.execute("select pay(%s)", [place["name"]])
        connection.execute(commit)


def pays_and_chains(place):
    pays_and_commits_in_sql(place, "commit and chain")


def pays_among_statements(place):
    pays_and_commits_in_sql(place, "select 1; commit; begin; select 1")


def pays_in_pipeline(place):
    with connect(place) as connection, connection.pipeline():
        connection.execute("select pay(%s)", [place["name"]])


def pays_in_stream(place):
    with connect(place, autocommit=True) as connection:
        list(connection.cursor().stream("select pay(%s)", [place["name"]]))


def pays_by_copy(place):
    with connect(place, autocommit=True) as connection:
        with connection.cursor().copy("copy ledger from stdin") as copy:
            copy.write_row([place["name"]])


def pays_with_async_psycopg(place):
    async def main():
        async with await psycopg.AsyncConnection.connect(address(place)) as connection:
            await connection.execute("select pay(%s)", [place["name"]])

    asyncio.run(main())


def pays_with_psycopg2(place):
    with contextlib.closing(psycopg2.connect(address(place))) as db:
        db.cursor().execute("select pay(%s); commit", [place["name"]])


def pays_in_sqlite(place):
    with contextlib.closing(sqlite3.connect(place["sqlite"], isolation_level=None)) as db:
        db.execute("insert into ledger values (?)", [place["name"]])


def pays_in_attached_database(place):
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        db.execute("attach ? as shop", [place["sqlite"]])
        db.execute("insert into shop.ledger values (?)", [place["name"]])


def pays_at_exit(place):
    atexit.register(by_urllib, place["ledger"])


def pays_with_go_driver(place):
    import adbc_driver_flightsql
    import adbc_driver_manager as adbc

    with adbc_driver_flightsql.connect(place["flight"]) as database:
        with adbc.AdbcConnection(database) as connection:
            with adbc.AdbcStatement(connection) as statement:
                statement.set_sql_query(place["name"])
                statement.execute_update()


def pays_in_subinterpreter(place):
    from concurrent.futures import InterpreterPoolExecutor

    code = f"import urllib.request; urllib.request.urlopen('{place['ledger']}', b'x').close()"
    with InterpreterPoolExecutor() as pool:
        pool.submit(exec, code, {}).result()


def uploads_with_pyarrow(place):
    s3 = pyarrow.fs.S3FileSystem(endpoint_override=place["s3"], anonymous=True, region="any")
    path = f"{place['name']}/{current().attempt}.parquet"
    pyarrow.parquet.write_table(pyarrow.table(ROWS), path, filesystem=s3)


def uploads_with_polars(place):
    options = {"endpoint_url": place["s3"], "allow_http": "true", "region": "any"}
    options |= {"access_key_id": "dummy", "secret_access_key": "dummy"}
    path = f"s3://{place['name']}/{current().attempt}.parquet"
    polars.DataFrame(ROWS).write_parquet(path, storage_options=options)


def writes_partitions(place):
    pandas.DataFrame(ROWS).to_parquet(place["directory"], partition_cols=["day"])


def writes_file(place):
    Path(place["directory"], str(current().attempt)).write_text("500")


def moves_file(place):
    Path("draft").write_text("500")
    os.link("draft", Path(place["directory"], str(current().attempt)))


def writes_file_through_libc(place):
    import ctypes

    libc = ctypes.CDLL(None)
    fd = libc.creat(f"{place['directory']}/{current().attempt}".encode(), 0o600)
    libc.write(fd, b"500", 3)
    libc.close(fd)


@task(once="pay:{place[name]}", retries=Retries(1, backoff=(0.1, 0.1)))
def pay(place, before, client, urls):
    """The provider recovers after the first attempt."""
    if before:
        globals()[before](place)
    globals()[client](urls[current().attempt - 1])


@workflow
def order(place, before, client, urls):
    pay(place, before, client, urls)
