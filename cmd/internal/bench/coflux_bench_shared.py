"""The workloads with share_process. Older versions cannot import this module."""

import asyncio

from coflux import task, workflow


@task(share_process=200)
async def noop_shared(n: int) -> int:
    return n


@task(share_process=200)
async def greet_shared(name: str) -> str:
    return f"Hello, {name}!"


@workflow(share_process=200)
async def hello_shared(name):
    return len(await greet_shared(name))


@workflow()
def chain_shared(n):
    for i in range(n):
        noop_shared(i)
    return n


@workflow()
def fan_out_shared(n):
    handles = [noop_shared.submit(i) for i in range(n)]
    return sum(handle.result() for handle in handles)


async def get(port: int) -> int:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"GET / HTTP/1.0\r\n\r\n")
    response = await reader.read()
    writer.close()
    return int(response.split()[1])


@task(share_process=200)
async def request(port: int) -> int:
    return await get(port)


@task(share_process=10_000)
async def request_in_one_process(port: int) -> int:
    return await get(port)


@workflow()
def slow_calls(job: dict[str, int]) -> None:
    target = request_in_one_process if job["one_process"] else request
    handles = [target.submit(job["port"]) for _ in range(job["calls"])]
    if {handle.result() for handle in handles} != {200}:
        raise ValueError("a request has failed")
