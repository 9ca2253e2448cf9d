"""Sending a task is cheap, and works with libraries that patch sockets or http.client."""

import subprocess
import sys

import shop
from conftest import HERE
from helpers import get

# The bytecode instructions from Kombu's call of the transport to its return.
BUDGET = 7400

COUNT = """
import sys, shop
from coflux._client import _keep_alive
from coflux.celery._transport import Channel

_keep_alive.MAX_IDLE_TIME = 3600
publish, counts = Channel.basic_publish, []

def trace(frame, event, argument):
    frame.f_trace_opcodes = True
    counts[-1] += event == "opcode"
    return trace

def counted(*args, **kwargs):
    counts.append(0)
    sys._getframe().f_trace_opcodes = True  # Python 3.12 needs this first
    sys.settrace(trace)
    publish(*args, **kwargs)
    sys.settrace(None)

Channel.basic_publish = counted
for _ in range(3):
    shop.describe.delay(7, "text", tags=["a", "b"])
print(min(counts))
"""

GEVENT = """
from gevent import monkey, pool
monkey.patch_all()
import shop

send = lambda n: shop.add.delay(n, 1).id
print(*pool.Pool(5).map(send, range(20)))
"""

SENTRY = """
import sentry_sdk, shop
from celery import signals

class Discard(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        pass

def note(crumb, hint):
    if "/api/submit_workflow" in str(crumb) and 200 in crumb["data"].values():
        print("request")

shop.add.delay(1, 2)
sentry_sdk.init("http://key@sentry.invalid/1", transport=Discard, before_breadcrumb=note)
signals.before_task_publish.connect(lambda **_: print("before"), weak=False)
signals.after_task_publish.connect(lambda **_: print("after"), weak=False)
shop.add.delay(1, 2)
"""


def run(script):
    return subprocess.check_output([sys.executable, "-c", script], cwd=HERE / "project", text=True)


def test_budget(mesh):
    assert BUDGET / 2 < int(run(COUNT)) <= BUDGET


def test_greenlets_share_the_client(mesh):
    assert [get(shop.app.AsyncResult(task)) for task in run(GEVENT).split()] == [*range(1, 21)]


def test_sentry_and_signals_see_a_request_on_a_kept_connection(mesh):
    assert run(SENTRY).split() == ["before", "request", "after"]
