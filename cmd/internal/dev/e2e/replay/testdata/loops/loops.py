"""Functions with checkpoints that crash once in a durable run. Each checks the effects."""

import asyncio
import functools
import os
import time
from pathlib import Path

import coflux
from coflux import Checkpoint, flush, sleep, suspense, task, workflow

position = Checkpoint("position", default=0)


@task
def effect(name, what):
    with Path(__file__).with_name(name + ".effects").open("a") as file:
        print(what, file=file)


def case(expected):
    """Makes a workflow from a function that takes `do` and `crash`.

    It runs the function as a task, or by itself if its argument is true.
    """

    def decorate(function):
        name = function.__name__

        def crash():
            marker = Path(__file__).with_name(name + ".crashed")
            if not marker.exists():
                marker.touch()
                flush()
                os.kill(os.getpid(), 9)

        @task(name=name + "_task")
        def body():
            if coroutine := function(functools.partial(effect, name), crash):
                asyncio.run(coroutine)
            got = " ".join(Path(__file__).with_name(name + ".effects").read_text().split())
            assert got == expected, got

        @workflow(name=name, strict=True)
        def run(is_inline=False):
            return body.fn() if is_inline else body()

        globals()[name + "_task"] = body
        return run

    return decorate


def pages(do):
    while True:
        page = position.get()
        do("page")
        position.set(page + 1)
        if page >= 1:
            return


@case("page page charge ship")
def after_a_helper_returned(do, crash):
    if position.get() < 2:
        pages(do)
    do("charge")
    do("ship")
    crash()


def ship_all(orders, do, crash):
    for order in orders:
        do(order)
        position.set(position.get() + 1)
        if order == "b":
            crash()


@case("a b c")
def progress_in_a_helper(do, crash):
    ship_all("abc", do, crash)


@case("work notify work notify")
def sleep_after_the_write(do, crash):
    for i in range(position.get(), 2):
        do("work")
        position.set(i + 1)
        with suspense():
            sleep(0.1)
        do("notify")


@case("work notify work notify")
def call_after_the_write(do, crash):
    for i in range(position.get(), 2):
        do("work")
        position.set(i + 1)
        do("notify")
        crash()


@case("setup x x setup x x")
def nested_loops(do, crash):
    start = position.get()
    for epoch in range(start // 10, 2):
        do("setup")
        for step in range(start % 10 if epoch == start // 10 else 0, 2):
            do("x")
            position.set(epoch * 10 + step + 1)
            if epoch == 1:
                crash()


@case("a b end")
def reset_after_the_loop(do, crash):
    for item in "ab"[position.get() :]:
        do(item)
        position.update(lambda n: n + 1)
    position.reset()
    do("end")
    crash()


@case("a a b b")
def one_checkpoint_for_several_loops(do, crash):
    for customer in "ab":
        while position.get() < 2:
            do(customer)
            position.set(position.get() + 1)
            if customer == "b":
                crash()
        position.set(0)


@case("mail pay mail")
def equal_call_in_a_skipped_branch(do, crash):
    if position.get() == 0:
        do("mail")
    while position.get() < 1:
        do("pay")
        position.set(1)
    crash()
    do("mail")


def pending():
    for i in range(position.get(), 3):
        yield i
        position.set(i + 1)


@case("x x x")
def generator_sets_it(do, crash):
    for i in pending():
        do("x")
        if i == 1:
            crash()


@case("0 1 2 3 4")
def saved_occasionally(do, crash):
    for i in range(position.get(), 5):
        if i == 2:
            position.set(i)
        do(i)
        if i == 3:
            crash()


@case("x x x x x x")
async def coroutines_in_an_iteration(do, crash):
    async def one():
        await effect.submit(*do.args, "x")

    while position.get() < 3:
        await asyncio.gather(one(), one())
        position.update(lambda n: n + 1)
        crash()


def poll_once(do):
    do("poll")
    position.set(position.get() + 1)


@case("poll poll poll")
def iteration_in_a_helper(do, crash):
    while True:
        if position.get() == 3:
            break
        poll_once(do)
        with suspense():
            sleep(0.1)


@case("True")
def time_in_a_skipped_block(do, crash):
    if not position.get():
        coflux.now()
        position.set(1)
        crash()
    began = time.time()
    do(coflux.now().timestamp() >= began - 0.001)


total = Checkpoint("total", default=0)


@case("pay pay pay total=6 end")
def tests_at_its_end(do, crash):
    while True:
        do("pay")
        for _ in range(2):
            total.update(lambda n: n + 1)
        position.set(position.get() + 1)
        if position.get() >= 3:
            break
    do(f"total={total.get()}")
    crash()
    with suspense():
        sleep(0.1)
    do("end")


@case("0 x 1 x end")
def flag_from_the_last_page(do, crash):
    more = True
    while more:
        page = position.get()
        do(page)
        do("x")
        more = page < 1
        position.set(page + 1 if more else 0)
    do("end")
    crash()


def fetched(do, crash):
    do("login")
    while (page := position.get()) < 3:
        do("fetch")
        if page == 1:
            crash()
        yield page
        position.set(page + 1)


@case("login fetch pay fetch pay fetch pay")
def generator_on_one_line(do, crash):
    for _ in fetched(do, crash): do("pay")  # noqa: E701  # fmt: skip


@case("x x [0, 1] 2")
def sleep_keeps_variables_and_counters(do, crash):
    got = []
    for i in range(position.get(), 2):
        do("x")
        got.append(i)
        position.set(i + 1)
    for _ in range(2):
        total.update(lambda n: n + 1)
    with suspense():
        sleep(0.1)
    do(got)
    do(total.get())
