"""Executor follows the contract of concurrent.futures.

This module is sent to the nodes as a local module.
"""

import asyncio
import concurrent.futures
import ctypes
import functools
import gc
import operator
import os
import sys
import threading
import traceback
import weakref
from concurrent.futures import ALL_COMPLETED, FIRST_COMPLETED, FIRST_EXCEPTION, CancelledError
from concurrent.futures.process import BrokenProcessPool

import pytest
from harness import TIMEOUT, wait_for

import coflux


class Rejected(Exception):
    def __init__(self, item, *, reason):
        super().__init__(f"{item} is {reason}")
        self.item = item


class Box:
    def __init__(self, value):
        self.value = value

    def plus(self, number):
        return self.value + number


class Gate:
    """Blocks calls until the test opens it, and records which of them have started."""

    def __init__(self, directory):
        self.directory = directory

    def enter(self, name):
        (self.directory / f"started-{name}").touch()
        wait_for((self.directory / "open").exists)
        return name

    def open(self):
        (self.directory / "open").touch()

    def started(self):
        return {path.name.removeprefix("started-") for path in self.directory.glob("started-*")}


def fail(error):
    raise error


def reject(item):
    raise Rejected(item, reason="odd")


def count_attempts(path):
    with path.open("a") as file:
        file.write("x")
    return path.stat().st_size


@pytest.fixture
def pool(mesh, gate):
    with coflux.Executor(progress=False) as pool:
        yield pool
        gate.open()


@pytest.fixture
def gate(tmp_path):
    gate = Gate(tmp_path)
    yield gate
    gate.open()


def test_any_callable(pool):
    async def coroutine(number):
        await asyncio.sleep(0)
        return number + 1

    def generator(count):
        yield from range(count)

    assert pool.submit(pow, 2, 8).result() == 256
    assert pool.submit(dict, fn=1, self=2).result() == {"fn": 1, "self": 2}
    assert pool.submit(functools.partial(int, base=2), "101").result() == 5
    assert pool.submit(Box(1).plus, 2).result() == 3
    assert pool.submit(Box, 4).result().value == 4
    assert pool.submit("a,b".split, ",").result() == ["a", "b"]
    assert pool.submit(operator.itemgetter(1), "xy").result() == "y"
    assert pool.submit(coroutine, 1).result() == 2
    assert list(pool.submit(generator, 3).result()) == [0, 1, 2]
    assert list(pool.map(coroutine, range(4), chunksize=2)) == [1, 2, 3, 4]
    assert [list(items) for items in pool.map(generator, [1, 2], chunksize=2)] == [[0], [0, 1]]
    shared = [1]
    assert pool.submit(operator.is_, shared, shared).result()
    assert isinstance(pool.submit(42).exception(), TypeError)


def test_map(pool):
    assert list(pool.map(pow, range(5), iter(range(3)))) == [1, 1, 4]
    assert list(pool.map(abs, [])) == list(pool.map(abs)) == []
    for chunksize in (None, 1, 7, 1000):
        assert list(pool.map(str, range(20), chunksize=chunksize)) == list(map(str, range(20)))
    assert list(pool.map(abs, range(3000))) == list(range(3000))
    with pytest.raises(ValueError, match="chunksize"):
        pool.map(abs, [1], chunksize=0)
    (returned,) = pool.map(KeyError, ["returned, not raised"])
    assert type(returned) is KeyError


def test_map_pickles_its_function_immediately(pool):
    maps = [pool.map(lambda x: x * factor, range(100)) for factor in (1, 2, 3)]  # noqa: B023
    assert [sum(results) for results in maps] == [4950, 9900, 14850]


@pytest.mark.parametrize("chunksize", [None, 3])
def test_map_raises_at_the_failed_item(pool, chunksize):
    results = pool.map(divmod, [4, 4, 4, 4], [1, 2, 0, 4], chunksize=chunksize)
    assert [next(results), next(results)] == [(4, 0), (2, 0)]
    with pytest.raises(ZeroDivisionError) as caught:
        next(results)
    assert caught.type is ZeroDivisionError
    assert list(results) == []


def test_unread_map_runs_all_items_despite_an_error(mesh, tmp_path):
    def write(number):
        (tmp_path / str(number)).write_text(str(1 / number))

    with coflux.Executor(progress=False) as pool:
        pool.map(write, range(150))
    assert len(list(tmp_path.iterdir())) == 149


def test_map_timeout(pool, gate):
    with pytest.raises(concurrent.futures.TimeoutError):
        next(pool.map(gate.enter, "ab", timeout=0.05))


@pytest.mark.skipif(sys.version_info < (3, 14), reason="buffersize is new in Python 3.14")
def test_map_buffersize(pool):
    numbers = iter(range(1000))
    results = pool.map(abs, numbers, buffersize=2)
    assert [next(results), next(results)] == [0, 1]
    assert next(numbers) <= 4


def test_exceptions_keep_their_type_and_traceback(pool):
    error = pool.submit(reject, 3).exception()
    assert (type(error), error.item, str(error)) == (Rejected, 3, "3 is odd")
    text = "".join(traceback.format_exception(error))
    assert f'File "{__file__}"' in text and 'raise Rejected(item, reason="odd")' in text

    class Local(BaseException):
        pass

    for sent in (
        Exception("plain"),
        KeyError("key"),
        ValueError("long" * 1000),
        FileNotFoundError(2, "missing", "a.txt"),
        StopIteration(1),
        SystemExit(0),
        SystemExit(3),
        KeyboardInterrupt(),
        BaseException("base"),
        Local("local"),
    ):
        error = pool.submit(fail, sent).exception()
        assert (type(error), error.args, str(error)) == (type(sent), sent.args, str(sent))
    with pytest.raises(SystemExit):
        list(pool.map(sys.exit, [0, 0], chunksize=2))


def test_unpicklable_values_fail_their_future(pool):
    lock = threading.Lock()
    for future, message in (
        (pool.submit(lambda: lock), "cannot be sent to the mesh"),
        (pool.submit(id, lock), "was given a value with a lock"),
        (pool.submit(threading.Lock), "returned a lock"),
    ):
        with pytest.raises(TypeError, match=message):
            future.result()
    with pytest.raises(TypeError, match="a lock"):
        list(pool.map(id, [1, lock]))
    assert pool.submit(abs, -1).result() == 1


def test_crashes(mesh, tmp_path):
    def crash_once(path):
        return count_attempts(path) > 1 or os._exit(1)

    with coflux.Executor() as pool:
        assert pool.submit(crash_once, tmp_path / "restarted").result()
        assert isinstance(pool.submit(os._exit, 1).exception(), coflux.ExecutionCrashed)
    with coflux.Executor(restart=False) as pool:
        for future in (
            pool.submit(crash_once, tmp_path / "once"),
            pool.submit(ctypes.string_at, 0),
        ):
            assert isinstance(future.exception(), coflux.ExecutionCrashed)
        assert pool.submit(abs, -1).result() == 1
    assert (tmp_path / "once").read_text() == "x"


def test_options(mesh, gate, tmp_path):
    def fail_twice(path):
        return 1 / (count_attempts(path) // 3)

    with coflux.Executor(retries=coflux.Retries(2, backoff=(0, 0))) as pool:
        assert pool.submit(fail_twice, tmp_path / "a").result() == 1
        assert list(pool.map(fail_twice, [tmp_path / "b", tmp_path / "c"], chunksize=2)) == [1, 1]
    with coflux.Executor(timeout=0.3) as pool:
        assert isinstance(pool.submit(gate.enter, "slow").exception(), coflux.ExecutionTimeout)
    with coflux.Executor(limits={"memory": "300M"}) as pool:
        assert isinstance(pool.submit(bytearray, 1 << 30).exception(), MemoryError)
    (tmp_path / "token").write_text("long enough")
    mesh.cli("secrets", "set", "EXECUTOR_TOKEN", "--file", str(tmp_path / "token"))
    with coflux.Executor(secrets="EXECUTOR_TOKEN") as pool, coflux.Executor() as other:
        assert pool.submit(lambda: len(os.environ["EXECUTOR_TOKEN"])).result() == 11
        assert other.submit(os.getenv, "EXECUTOR_TOKEN").result() is None
    with coflux.Executor(needs={"cpu": 2}) as pool:
        assert pool.submit(os.getenv, "OMP_NUM_THREADS").result() == "2"
    for invalid in ({"retries": "often"}, {"timeout": "soon"}, {"max_workers": 0}):
        with pytest.raises((TypeError, ValueError)):
            coflux.Executor(**invalid)


@pytest.mark.parametrize("options", [{"max_workers": 3}, {"needs": {"cpu": 2}}])
def test_cancel_succeeds_only_if_the_call_never_runs(mesh, gate, options):
    """The calls wait in the client in one case, and on the mesh in the other."""
    with coflux.Executor(**options) as pool:
        futures = {name: pool.submit(gate.enter, name) for name in "abcdef"}
        wait_for(lambda: len(gate.started()) == 3)
        running = gate.started()
        wait_for(lambda: all(futures[name].running() for name in running))
        for name, future in futures.items():
            assert future.running() == (name in running)
            assert future.cancel() == future.cancelled() == (name not in running)
        gate.open()
        assert not concurrent.futures.wait(futures.values(), TIMEOUT).not_done
    assert gate.started() == running
    for name, future in futures.items():
        if name in running:
            assert (future.result(), future.cancel(), future.running()) == (name, False, False)
        else:
            pytest.raises(CancelledError, future.result)


def test_wait_and_as_completed(pool, gate):
    blocked, done, failed = pool.submit(gate.enter, "a"), pool.submit(int), pool.submit(reject, 1)
    wait = concurrent.futures.wait
    assert wait([blocked, done], return_when=FIRST_COMPLETED) == ({done}, {blocked})
    assert wait([blocked, failed], return_when=FIRST_EXCEPTION) == ({failed}, {blocked})
    assert wait([blocked, done], 0.01, ALL_COMPLETED) == ({done}, {blocked})
    pytest.raises(concurrent.futures.TimeoutError, blocked.result, 0.01)
    completed = concurrent.futures.as_completed([blocked, done, failed])
    assert {next(completed), next(completed)} == {done, failed}
    gate.open()
    assert list(completed) == [blocked]


def test_callbacks(pool, gate):
    seen = []
    future = pool.submit(gate.enter, "a")
    future.add_done_callback(lambda _: 1 / 0)
    future.add_done_callback(lambda done: seen.append(pool.submit(str.upper, done.result())))
    gate.open()
    assert wait_for(lambda: seen)[0].result() == "A"
    future.add_done_callback(seen.append)
    assert seen[1] is future


def test_shutdown(mesh, gate):
    pool = coflux.Executor(1)
    first, second = pool.submit(gate.enter, "a"), pool.submit(gate.enter, "b")
    pool.shutdown(wait=False)
    pytest.raises(RuntimeError, pool.submit, int)
    pytest.raises(RuntimeError, pool.map, int, "1")
    gate.open()
    pool.shutdown()
    assert (first.result(0), second.result(0)) == ("a", "b")
    pool.shutdown(cancel_futures=True)


def test_shutdown_cancels_futures_and_maps(mesh, gate):
    pool = coflux.Executor(1, progress=False)
    running, queued = pool.submit(gate.enter, "a"), pool.submit(gate.enter, "b")
    results = pool.map(gate.enter, map(str, range(200)))
    queued.add_done_callback(lambda _: (pool.shutdown(), gate.open()))
    wait_for(gate.started)
    pool.shutdown(cancel_futures=True)
    assert (running.result(0), queued.cancelled(), gate.started()) == ("a", True, {"a"})
    pytest.raises(CancelledError, next, results)


@pytest.mark.parametrize("options", [{"max_workers": 3}, {"needs": {"cpu": 2}}])
def test_shutdown_lets_the_running_calls_of_a_map_finish(mesh, gate, options):
    pool = coflux.Executor(progress=False, **options)
    results = pool.map(gate.enter, map(str, range(200)))
    wait_for(lambda: len(gate.started()) == 3)
    pool.shutdown(wait=False, cancel_futures=True)
    gate.open()
    pool.shutdown()
    assert {next(results) for _ in range(3)} == gate.started() == {"0", "1", "2"}
    pytest.raises(CancelledError, next, results)


def test_shutdown_in_a_callback(mesh, gate):
    pool, returned = coflux.Executor(), threading.Event()
    pool.submit(gate.enter, "a").add_done_callback(lambda _: (pool.shutdown(), returned.set()))
    gate.open()
    assert returned.wait(TIMEOUT)


def test_run_in_executor(mesh, gate):
    async def main(pool):
        loop = asyncio.get_running_loop()
        first, second = (loop.run_in_executor(pool, gate.enter, name) for name in "ab")
        second.cancel()
        await asyncio.sleep(0)
        gate.open()
        with pytest.raises(Rejected):
            await loop.run_in_executor(pool, reject, 1)
        return await first

    with coflux.Executor(1) as pool:
        assert asyncio.run(main(pool)) == "a"
    assert gate.started() == {"a"}


def test_futures_outlive_their_executor(mesh, gate):
    pool = coflux.Executor(1, progress=False)
    futures, results = [pool.submit(gate.enter, name) for name in "ab"], pool.map(gate.enter, "cd")
    reference = weakref.ref(pool)
    del pool
    gc.collect()
    assert reference() is None
    gate.open()
    assert [future.result() for future in futures] + list(results) == list("abcd")


def test_results_are_freed_without_the_cycle_collector(pool):
    gc.disable()
    try:
        submitted = weakref.ref(pool.submit(Box, 1).result())
        wait_for(lambda: submitted() is None)
        results = pool.map(Box, range(3))
        mapped = weakref.ref(next(results))
        assert len(list(results)) == 2
        wait_for(lambda: mapped() is None)
    finally:
        gc.enable()


@pytest.mark.parametrize("chunksize", [None, 2])
def test_arguments_are_freed_without_the_cycle_collector(pool, gate, chunksize):
    gc.disable()
    try:
        boxes = [Box(number) for number in range(7)]
        references = [weakref.ref(box) for box in boxes]
        blocked = pool.submit(gate.enter, "a")
        futures = [
            pool.submit(boxes[0].plus, 1),
            pool.submit(Box.plus, boxes[1], 1),
            pool.submit(lambda box=boxes[2]: box.value),
            pool.submit(lambda box, _: box.value, boxes[3], blocked),
        ]
        assert list(pool.map(Box.plus, boxes[4:6], [0, 0], chunksize=chunksize)) == [4, 5]
        assert list(pool.map(boxes[6].plus, [0, 1], chunksize=chunksize)) == [6, 7]
        del boxes
        wait_for(lambda: not any(reference() for reference in references))
        gate.open()
        assert [future.result() for future in futures] == [1, 2, 2, 3]
    finally:
        gc.enable()


def test_futures_as_arguments(mesh, gate):
    with coflux.Executor(1) as pool, concurrent.futures.ThreadPoolExecutor() as threads:
        first, items = pool.submit(gate.enter, "a"), ["b"]
        futures = [
            pool.submit(operator.add, [first], items),
            pool.submit(dict, key={"nested": (first, first)}),
            pool.submit(Box.plus, Box(first), threads.submit(gate.enter, "c")),
            pool.submit(lambda text: text + items[0], first),
        ]
        mapped = pool.map(str.upper, [first, "d", futures[2]])
        items[0] = "changed after the call"
        gate.open()
    expected = [["a", "b"], {"key": {"nested": ("a", "a")}}, "ac", "ab"]
    assert [future.result(0) for future in futures] == expected
    assert list(mapped) == ["A", "D", "AC"]


def test_a_changed_result_does_not_affect_a_waiting_call(pool, gate):
    start = concurrent.futures.Future()
    first = pool.submit(list, start)
    second = pool.submit(operator.add, first, [pool.submit(gate.enter, "b")])
    start.set_result("a")
    first.result().clear()
    gate.open()
    assert second.result() == ["a", "b"]


def test_failure_and_cancellation_reach_dependent_calls(mesh, gate):
    with coflux.Executor(1) as pool:
        running = pool.submit(gate.enter, "a")
        failed, cancelled = pool.submit(reject, running), pool.submit(gate.enter, running)
        chains = [failed, cancelled]
        for _ in range(500):
            chains = [pool.submit(gate.enter, future) for future in chains]
        assert cancelled.cancel()
        gate.open()
    assert (type(chains[0].exception(0)), chains[1].cancelled()) == (Rejected, True)
    assert gate.started() == {"a"}


def test_misplaced_futures(pool):
    future = pool.submit(int)
    with pytest.raises(TypeError, match="refers to a future, but .* use its result"):
        pool.submit(lambda: future.result()).result()
    with pytest.raises(TypeError, match="a future stands for its result only"):
        list(pool.map(len, [[future]]))


def test_futures_and_handles_as_arguments_of_tasks(pool, gate):
    @coflux.task
    def shout(text):
        return text.upper()

    @coflux.task
    def read(handle):
        return handle.result()  # as in a workflow

    with coflux.connect():
        first = shout.submit(pool.submit(gate.enter, "a"))
        second, third = read.submit(first), pool.submit(lambda handle: handle.result(), first)
        failed = read.submit(shout.submit(pool.submit(reject, 1)))
        cancelled = shout.submit(concurrent.futures.Future())
        dependent = read.submit(cancelled)
        cancelled.cancel()
        gate.open()
        assert (first.result(), second.result(), third.result()) == ("A", "A", "A")
        pytest.raises(Rejected, failed.result)
        pytest.raises(coflux.ExecutionCancelled, dependent.result)


def test_a_cached_task_is_keyed_by_the_result_of_a_future(mesh, project):
    project.run(
        mesh,
        """
        import os, coflux

        SALT = os.urandom(8)

        @coflux.task(cache=True)
        def draw(n):
            return SALT + os.urandom(n)

        with coflux.connect(), coflux.Executor() as pool:
            assert draw(pool.submit(abs, -8)) == draw(pool.submit(int, "8")) == draw(8)
        """,
    )


def test_initializer(mesh, project):
    project.run(
        mesh,
        """
        import decimal, os, random
        import coflux, joblib

        STATE, calls, factor = {}, 0, 0

        class Model:
            weights = None

        def remember(name):
            STATE["name"] = name

        def set_up(name):
            global LOCK, calls
            import threading

            LOCK, calls, Model.weights, os.environ["POOL"] = threading.Lock(), 0, name, name
            remember(name)
            decimal.setcontext(decimal.Context(prec=5))
            random.seed(1)
            with open(os.path.join(LOG, str(os.getpid())), "x"):
                pass

        def observe(_=None):
            global calls
            with LOCK:
                calls += 1
            expected = random.Random(1)
            assert [expected.random() for _ in range(calls)][-1] == random.random()
            assert decimal.getcontext().prec == 5
            return {STATE["name"], Model.weights, os.environ["POOL"]}, calls, factor

        LOG = os.environ["PROJECT"]
        one = {"requires": {"node": "a"}, "initializer": set_up}
        a, b = coflux.Executor(1, initargs="a", **one), coflux.Executor(1, initargs="b", **one)
        counts = []
        for factor in range(4):
            for name, pool in (("a", a), ("b", b)):
                names, count, seen = pool.submit(observe).result()
                assert (names, seen) == ({name}, factor)
                counts.append(count)
        assert max(counts) > 1, "no process was reused"
        assert all(names == {"a"} for names, _, _ in a.map(observe, range(4), chunksize=2))
        assert coflux.Executor(requires={"node": "a"}).submit(os.getenv, "POOL").result() is None

        coflux.register_joblib()
        with joblib.parallel_config("coflux", initargs="c", **one):
            results = joblib.Parallel(2)(joblib.delayed(observe)() for _ in range(8))
        assert all(names == {"c"} for names, _, _ in results)
        """,
    )


def test_initializer_runs_again_when_its_globals_change(mesh, project):
    project.run(
        mesh,
        """
        import coflux

        def load():
            global model
            model = PATH

        with coflux.Executor(1, requires={"node": "a"}, initializer=load) as pool:
            for PATH in ("v1", "v1", "v2", "v2"):
                assert pool.submit(lambda: (PATH, model)).result() == (PATH, PATH)
        """,
    )


@pytest.mark.parametrize("chunksize", [1, 2])
def test_failing_initializer_breaks_the_pool(mesh, chunksize):
    pytest.raises(TypeError, coflux.Executor, initializer=1)
    with coflux.Executor(1, initializer=reject, initargs=(1,), progress=False) as pool:
        waiting = pool.submit(abs, concurrent.futures.Future())
        with pytest.raises(BrokenProcessPool, match="Rejected: 1 is odd"):
            list(pool.map(abs, range(4), chunksize=chunksize))
        assert type(waiting.exception(TIMEOUT)) is BrokenProcessPool
        pytest.raises(BrokenProcessPool, pool.submit, int)


def test_each_call_has_its_own_idempotency_key(pool):
    def key(_):
        return coflux.current().idempotency_key

    keys = [pool.submit(key, 1).result() for _ in range(2)]
    for chunksize in (None, None, 1, 7):
        keys += pool.map(key, [1] * 20, chunksize=chunksize)
    with coflux.Executor(progress=False) as other:
        keys.append(other.submit(key, 1).result())
    assert len(set(keys)) == 83


@pytest.mark.parametrize("chunksize", [1, 3])
def test_a_retried_item_keeps_its_idempotency_key(mesh, tmp_path, chunksize):
    @coflux.task(retries=1)
    def charge(_):
        with open(tmp_path / coflux.current().idempotency_key, "a") as file:
            if file.tell() == 0:
                file.write("charged")
                raise ConnectionError

    with coflux.connect():
        charge.map([1] * 6, chunksize=chunksize)
    assert len(list(tmp_path.iterdir())) == 6
