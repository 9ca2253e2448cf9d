"""Workload w12 of `coflux bench` on arq, and on Celery with gevent. peers.py runs it."""

import asyncio
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from typing import Any

CALLS, SECONDS = 1000, 5
REQUEST = b"GET / HTTP/1.0\r\n\r\n"


async def request(context: object, port: int) -> int:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(REQUEST)
    response = await reader.read()
    writer.close()
    return int(response.split()[1])


def blocking_request(port: int) -> int:
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(REQUEST)
        return int(connection.recv(100).split()[1])


def redis_url() -> str:
    return f"redis://127.0.0.1:{os.environ['REDIS_PORT']}"


def __getattr__(name: str) -> Any:
    """Creates what each peer's worker imports from this module."""
    if name == "arq_settings":
        from arq.connections import RedisSettings

        redis = RedisSettings.from_dsn(redis_url())
        return {"functions": [request], "redis_settings": redis, "max_jobs": CALLS}
    if name == "celery_app":
        import celery

        app = globals()[name] = celery.Celery(broker=redis_url(), backend=redis_url())
        app.task(name="request")(blocking_request)
        return app
    raise AttributeError(name)


async def call_arq(port: int) -> list[int]:
    import arq

    redis = await arq.create_pool(__getattr__("arq_settings")["redis_settings"])
    jobs: list[Any] = [await redis.enqueue_job("request", port) for _ in range(CALLS)]
    results = []
    for job in jobs:
        # In arq 0.25, result() raises ResultNotFound if the job ends between its two reads.
        while (info := await job.result_info()) is None:
            await asyncio.sleep(0.05)
        results.append(info.result)
    return results


def celery_result(result: Any) -> Any:
    """Waits for a result. The client can miss its notification, so it is also polled."""
    from celery.exceptions import TimeoutError

    for _ in range(600):
        try:
            return result.get(timeout=0.1, interval=0.1)
        except TimeoutError:
            if (meta := result.backend.get_task_meta(result.id))["status"] == "SUCCESS":
                return meta["result"]
    raise TimeoutError(f"task {result.id} has no result")


async def call_celery(port: int) -> list[int]:
    def call() -> list[int]:
        app = __getattr__("celery_app")
        results = [app.send_task("request", [port]) for _ in range(CALLS)]
        return [celery_result(result) for result in results]

    return await asyncio.to_thread(call)


# The arguments that start a worker, and the function that makes the calls.
PEERS: dict[str, tuple[str, Callable[[int], Awaitable[list[int]]]]] = {
    "arq": ("-m arq slow_peers.arq_settings", call_arq),
    "Celery, gevent": (
        f"-m celery -A slow_peers:celery_app worker -P gevent -c {CALLS}",
        call_celery,
    ),
}


def mebibytes(pid: int) -> float:
    with open(f"/proc/{pid}/smaps_rollup") as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


async def measure(call: Callable[[int], Awaitable[list[int]]], pids: list[int]) -> list[float]:
    """Returns the elapsed time, the most calls in flight, and the memory at that time."""
    in_flight = peak = 0
    memory = 0.0

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal in_flight, peak, memory
        await reader.readuntil(b"\r\n\r\n")
        in_flight += 1
        peak = max(peak, in_flight)
        await asyncio.sleep(SECONDS)
        memory = memory or sum(map(mebibytes, pids))
        in_flight -= 1
        writer.write(b"HTTP/1.0 200 OK\r\n\r\n")
        writer.close()

    async with await asyncio.start_server(respond, "127.0.0.1", backlog=CALLS) as server:
        started = time.perf_counter()
        assert set(await asyncio.wait_for(call(server.sockets[0].getsockname()[1]), 600)) == {200}
        return [time.perf_counter() - started, peak, memory]


def main(name: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = os.environ["REDIS_PORT"] = str(listener.getsockname()[1])
    worker, call = PEERS[name]
    with tempfile.TemporaryDirectory() as directory:
        redis = ["redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", directory]
        processes = [
            subprocess.Popen(command, stdout=sys.stderr, cwd=os.path.dirname(__file__))
            for command in (redis, [sys.executable, *worker.split()])
        ]
        try:
            time.sleep(5)  # until the worker is idle
            print(json.dumps(asyncio.run(measure(call, [process.pid for process in processes]))))
        finally:
            for process in reversed(processes):
                process.terminate()
                process.wait()


if __name__ == "__main__":
    main(sys.argv[1])
