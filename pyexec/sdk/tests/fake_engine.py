"""A fake engine that records the messages it receives and sends the replies a test configures."""

import json
import os
import tempfile
import threading
import unittest

from coflux._base._job import Job
from coflux._channel import Channel
from coflux._execution import _context
from coflux._runtime._executing._execution import Context


def new_context(channel=None, directory="", **fields):
    context = Context()
    context.assign(channel, Job({"execution_id": "R:1:1", "values_dir": directory, **fields}))
    return context


class Refusal(Exception):
    def __init__(self, code, message):
        self.reply = {"code": code, "message": message}


class EngineTest(unittest.TestCase):
    """self.handlers maps a method to a function of its params. self.received has every message,
    without the execution id.
    """

    def setUp(self):
        read, out = os.pipe()
        inp, write = os.pipe()
        self.inp, self.out = os.fdopen(inp, "rb"), os.fdopen(out, "wb", 0)
        self.channel = Channel(read, write)
        self.directory = tempfile.TemporaryDirectory()
        self.context = new_context(self.channel, self.directory.name)
        self.received = []
        self.handlers = {"submit_execution": self.handle_submit, "cancel": lambda params: {}}
        self.handlers["check_sigterm"] = lambda params: False
        self.children = 0
        _context.enter(self.context)
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def tearDown(self):
        _context._current = None
        os.close(self.channel._out)
        self.thread.join(10)
        self.channel._in.close()
        self.inp.close()
        self.directory.cleanup()

    def serve(self):
        for line in self.inp:
            message = json.loads(line)
            params = message["params"]
            assert params.pop("execution_id") == "R:1:1"
            self.received.append((message["method"], params))
            if "id" in message:
                reply = {"id": message["id"], "result": None}
                try:
                    reply["result"] = self.handlers[message["method"]](params)
                except Refusal as refusal:
                    reply["error"] = refusal.reply
                self.out.write(json.dumps(reply).encode() + b"\n")
        self.out.close()

    def handle_submit(self, params):
        self.children += 1
        return {
            "execution_id": f"R:{self.children + 1}:1",
            "module": params["module"],
            "target": params["target"],
        }

    def sent(self, method):
        """Returns the params of the messages sent so far with this method."""
        self.handlers["flush"] = lambda params: None
        self.context.link.request("flush", {})
        return [params for name, params in self.received if name == method]


def outcome(winner=0, value=None, **fields):
    return {
        "winner": winner,
        "status": "ok",
        "value": {"type": "inline", "format": "json", "value": value},
        **fields,
    }
