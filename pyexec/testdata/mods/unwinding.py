"""Functions that print "ready", and are then interrupted."""

import asyncio
import contextlib
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

from coflux import Interrupted, log_info, task, workflow

UNWIND = signal.SIGURG if "COFLUX_TEST_PORTABLE" in os.environ else 55


def block():
    print("ready")
    while True:
        time.sleep(0.05)


async def block_async():
    asyncio.get_running_loop().call_soon(print, "ready")
    await asyncio.sleep(3600)


@contextlib.contextmanager
def lock():
    try:
        yield
    finally:
        print("unlocked")


@task
def forever():
    time.sleep(3600)


@task(reuse_process=True)
def item(blocks=True):
    with lock():
        if blocks:
            block()
    return os.getpid()


@task
def handlers():
    try:
        block()
    except Exception:
        print("wrong")
    except Interrupted:
        log_info("except")
        raise
    finally:
        for _ in range(2):
            try:
                os.remove("/missing/file")
            except OSError as exc:
                print(type(exc).__name__)
        with contextlib.suppress(KeyError):
            raise KeyError
        subprocess.run(["sleep", "0.3"], check=True)
        print("finally", end="")


@task
def swallow_in_loops():
    with lock():
        while True:
            try:
                while True:
                    try:
                        block()
                    except:  # noqa: E722
                        pass
            except BaseException as exc:
                print(type(exc).__name__)
                continue


@task
def swallow_and_return():
    def attempt():
        try:
            block()
        except KeyboardInterrupt as exc:
            return exc
        finally:
            print("finally")

    with lock():
        attempt()
        print("wrong")


@task
def suppress():
    with lock():
        with contextlib.suppress(BaseException):
            block()
        print("wrong")


@task
def swallow_replacement():
    with lock():
        try:
            try:
                block()
            finally:
                raise OSError
        except Exception:
            print("except")
        print("wrong")


@task
def swallow_in_finalizer():
    class Slow:
        def __del__(self):
            block()

    with lock():
        Slow()
        print("wrong")


@task
def in_handler():
    with lock():
        try:
            raise OSError
        except OSError:
            try:
                block()
            except BaseException:
                print("except")
            print("wrong")


@task
def failing_cleanup():
    try:
        block()
    finally:
        raise OSError("no such lock")


@task
def endless_cleanup():
    try:
        block()
    finally:
        print("finally")
        time.sleep(3600)


@task
async def coroutine():
    async def inner():
        try:
            await block_async()
        finally:
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(asyncio.sleep(3600), 0.3)
            print("finally")

    with lock():
        while True:
            try:
                await inner()
            except asyncio.CancelledError:
                await asyncio.sleep(0)
                print("except")


@task
async def swallow_in_child_task():
    async def worker():
        while True:
            try:
                await block_async()
            except BaseException:
                pass

    with lock():
        await asyncio.gather(worker())


@task
async def blocked_loop():
    with lock():
        block()


@task
def own_loop():
    try:
        asyncio.run(block_async())
    except Interrupted:
        print("except")
    print("wrong")


@workflow
def waiting():
    with lock():
        try:
            handle = forever.submit()
            threading.Timer(0.1, print, ["ready"]).start()
            handle.result()
        except Exception:
            print("wrong")
        finally:
            item(False)
            print("wrong")


@workflow
async def awaiting():
    with lock():
        asyncio.get_running_loop().call_later(0.1, print, "ready")
        try:
            await forever.submit()
        finally:
            await item.submit(False)


@workflow
def mapping():
    with lock():
        threading.Timer(0.1, print, ["ready"]).start()
        for _ in item.imap(time.sleep(3600) for _ in range(2)):
            pass


@workflow
def thread_pool():
    started = threading.Event()

    def wait():
        try:
            started.set()
            handle.result()
        finally:
            print("finally")

    handle = forever.submit()
    with lock(), ThreadPoolExecutor(1) as pool:
        pool.submit(wait)
        pool.submit(print, "wrong")
        threading.Thread(target=time.sleep, args=[3600]).start()
        started.wait()
        block()


@task
def process_pool():
    with lock(), multiprocessing.get_context("fork").Pool(2) as pool:
        pool.map(abs, range(10))
        pool.apply(block)


@task
def process_pool_sending():
    with lock(), multiprocessing.get_context("fork").Pool(2) as pool:
        # What a worker leaves behind if it is killed while it sends a result.
        pool._outqueue._wlock.acquire()
        os.write(pool._outqueue._writer.fileno(), (1000).to_bytes(4, "big"))
        block()


@task
def process_executor():
    with lock(), ProcessPoolExecutor(2, multiprocessing.get_context("fork")) as pool:
        pool.submit(block).result()


@task
def executor_sending():
    with lock(), ProcessPoolExecutor(2, multiprocessing.get_context("fork")) as pool:
        pool.submit(abs, 1).result()
        # What a worker leaves behind if it is killed while it sends a result.
        os.write(pool._result_queue._writer.fileno(), (1000).to_bytes(4, "big"))
        block()


@task
def executor_receiving():
    with lock(), ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        pool.submit(time.sleep, 3600)
        call = pool.submit(len, bytes(4 << 20))  # more than a pipe holds
        while not call.running():
            time.sleep(0.01)
        block()


@task
def forked_child():
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[3600])
    child.start()
    try:
        block()
    finally:
        child.join()
        print(child.exitcode)


def slow_child(on_sigterm):
    script = (
        f"trap '{on_sigterm}; exit 1' TERM; sleep 0.2; echo ready; while :; do sleep 0.05; done"
    )
    return ["sh", "-c", "exec 2>/dev/null; " + script]


@task
def run_child(**options):
    try:
        subprocess.run(slow_child("sleep 1; touch done"), check=True, **options)
    except Exception:
        print("wrong")
    finally:
        print(os.path.exists("done"))
        os.remove("done")


@task
def run_detached_child():
    run_child.fn(start_new_session=True)


@task
def outlasting_child():
    try:
        subprocess.call(slow_child("until [ -e done ]; do sleep 0.05; done; echo child"))
    finally:
        open("done", "w").close()


@task
def system():
    with lock():
        os.system("echo ready; exec sleep 3600")
        print("wrong")


@task
def own_handler():
    stopped = []
    signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
    print("ready")
    while not stopped:
        time.sleep(0.01)
    time.sleep(0.3)
    print("stopped")
    sys.exit()


@task
def flush_in_own_handler():
    from coflux import flush

    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        block()
    finally:
        flush()
        print("flushed")


@task
def call_in_own_handler():
    signal.signal(signal.SIGTERM, lambda *_: forever())
    with lock():
        block()


@task
def native():
    with lock():
        # As if the call never checked for signals.
        signal.pthread_sigmask(signal.SIG_BLOCK, [UNWIND])
        print("ready")
        time.sleep(3600)


@task
def misses_first_signal():
    with lock():
        handler = signal.signal(UNWIND, lambda *_: signal.signal(UNWIND, handler))
        print("ready")
        time.sleep(3600)


@task
def script():
    subprocess.run([sys.executable, "-c", "import time; print('ready'); time.sleep(3600)"])
