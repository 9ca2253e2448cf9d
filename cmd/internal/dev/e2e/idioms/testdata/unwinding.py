"""Workflows that print "waiting" while another stack or event loop runs, and "finally" afterward."""

import os
import socket

from coflux import task, workflow


@task
def teardown():
    print("finally")


@workflow
def in_gevent():
    import gevent

    try:
        gevent.spawn_later(0.1, print, "waiting")
        gevent.sleep(3600)
    finally:
        gevent.sleep(0.01)
        print("finally")


@workflow(cleanup="60s")
def in_gevent_with_cleanup():
    import gevent

    try:
        gevent.spawn_later(0.1, print, "waiting")
        gevent.sleep(3600)
    finally:
        teardown()


@workflow
def in_joblib():
    import time

    from joblib import Parallel, delayed
    from joblib.externals.loky import get_reusable_executor

    try:
        with Parallel(2, return_as="generator") as parallel:
            results = parallel(delayed(time.sleep)(seconds) for seconds in (0, 3600))
            next(results)
            # What a worker leaves behind if it is killed while it sends a result.
            pipe = get_reusable_executor(reuse=True)._result_queue._writer
            os.write(pipe.fileno(), (1000).to_bytes(4, "big"))
            print("waiting")
            next(results)
    finally:
        print("finally")


@workflow
def in_playwright():
    from playwright.sync_api import sync_playwright

    silent = socket.create_server(("127.0.0.1", 0))
    try:
        with sync_playwright() as playwright:  # requests need no browser
            context = playwright.request.new_context()
            print("waiting")
            context.get(f"http://127.0.0.1:{silent.getsockname()[1]}/", timeout=0)
    finally:
        print("finally")


@workflow
async def in_sqlalchemy():
    import time

    from sqlalchemy.ext.asyncio import create_async_engine

    def load(connection):
        print("waiting")
        while True:
            time.sleep(0.01)
            connection.exec_driver_sql("select 1")

    try:
        async with create_async_engine("sqlite+aiosqlite://").connect() as connection:
            await connection.run_sync(load)
    finally:
        print("finally")


@workflow
def in_trio():
    import trio

    async def main():
        try:
            print("waiting")
            await trio.sleep(3600)
        finally:
            print("finally")

    trio.run(main)
