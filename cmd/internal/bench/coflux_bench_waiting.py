"""The workflows of w13."""

import asyncio

from coflux import Prompt, task, workflow

approve = Prompt("Continue?", bool)


@task()
def greet(name: str) -> str:
    return f"Hello, {name}!"


@workflow()
def hello(name: str) -> int:
    return len(greet(name))


@task(share_process=10_000)
async def request(port: int) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"GET / HTTP/1.0\r\n\r\n")
    await reader.read()
    writer.close()


@workflow(strict=True)
def question(port: int) -> str:
    approve()
    return greet("question")


@workflow(strict=True)
def parent(port: int) -> str:
    return question(port)


@workflow(strict=True)
def slow_call(port: int) -> str:
    request.submit(port).result()
    return greet("call")
