import contextvars
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time

from coflux import log_info, task

calls = 0
note = contextvars.ContextVar("note", default="none")


@task(reuse_process=True)
def act(what="", *args):
    """Performs an action, and returns the process state from before it."""
    global calls
    calls += 1
    found = {
        "pid": os.getpid(),
        "calls": calls,
        "files": os.listdir("."),
        "variable": os.environ.get("LEFT"),
        "secret": os.environ.get("SECRET"),
        "timer": signal.getitimer(signal.ITIMER_REAL)[0],
        "handler": signal.getsignal(signal.SIGTERM) is signal.SIG_DFL,
        "note": note.get(),
        "number": random.random(),
    }
    print("call", calls)
    globals()[f"_{what or 'noop'}"](*args)
    return json.dumps(found)


def _noop():
    pass


def _dirty_state():
    with open("file", "w") as file:
        file.write("x")
    os.environ["LEFT"] = "yes"
    note.set("left")
    random.seed(1)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    signal.alarm(600)
    os.chdir(os.environ["TMPDIR"])
    sys.stdout = sys.stderr


def _thread():
    threading.Thread(target=time.sleep, args=(600,), daemon=True, name="idler").start()


def _process():
    _process.left = subprocess.Popen(["sleep", "600"])


def _orphan(file):
    subprocess.run(["sh", "-c", f"setsid sleep 600 >/dev/null 2>&1 & echo $! >{file}"], check=True)


def _run_program():
    subprocess.run(["true"], check=True)


def _fail():
    raise ValueError("no")


def _exit():
    sys.exit()


def _grow():
    bytes(600 << 20).count(1)


def _wait(seconds):
    time.sleep(seconds)


def _call():
    log_info("the nested call ran in {pid}", pid=json.loads(act())["pid"])


@task(reuse_process=3)
def max_three_calls():
    return os.getpid()


@task(reuse_process=True, limits={"cpu": 60})
def bounded():
    return os.getpid()


@task(reuse_process=True, needs={"gpu": 1})
def needs_gpu():
    return os.getpid()


@task(reuse_process=True, needs={"gpu": 1})
def also_needs_gpu():
    return os.getpid()
