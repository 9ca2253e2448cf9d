from coflux import stream, task, workflow


@task()
def greet(name):
    return f"Hello, {name}!"


@task()
def noop(n):
    return n


@task(reuse_process=True)
def noop_reused(n):
    return n


@workflow()
def hello(name):
    return len(greet(name))


@task(reuse_process=True)
def greet_reused(name):
    return f"Hello, {name}!"


@workflow(reuse_process=True)
def hello_reused(name):
    return len(greet_reused(name))


@workflow()
def chain(n):
    for i in range(n):
        noop(i)
    return n


@workflow()
def fan_out(n):
    handles = [noop.submit(i) for i in range(n)]
    return sum(handle.result() for handle in handles)


@workflow()
def many(n):
    return sum(noop.imap(range(n)))


@workflow()
def chain_reused(n):
    for i in range(n):
        noop_reused(i)
    return n


@workflow()
def fan_out_reused(n):
    handles = [noop_reused.submit(i) for i in range(n)]
    return sum(handle.result() for handle in handles)


@task()
def numbers(n):
    return stream((i for i in range(n)), buffer=1000)


@task()
def count(items):
    return sum(1 for _ in items)


@workflow()
def streamed(n):
    if (got := count(numbers(n))) != n:
        raise ValueError(f"received {got} of {n} items")


@workflow(concurrency={"coflux_bench": 1})
def limited(n):
    return n


@workflow(concurrency={"coflux_bench:{n}": 1})
def keyed(n):
    return n


@workflow()
def export_environment(directory: str) -> None:
    """Links to the node's interpreter and Python package, for a client of the same version."""
    import os
    import sys

    import coflux

    os.mkdir(directory)
    os.symlink(sys.executable, os.path.join(directory, "python"))
    os.symlink(os.path.dirname(coflux.__file__), os.path.join(directory, "coflux"))
