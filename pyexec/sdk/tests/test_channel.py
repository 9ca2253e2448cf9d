import json
import os
import threading
import unittest

from coflux._channel import Channel, RequestFailed


class ChannelTest(unittest.TestCase):
    def setUp(self):
        read, self.engine_out = os.pipe()
        engine_in, write = os.pipe()
        self.engine = os.fdopen(engine_in, "rb")
        self.channel = Channel(read, write)

    def tearDown(self):
        self.channel._in.close()
        os.close(self.channel._out)
        self.engine.close()
        if self.engine_out is not None:
            os.close(self.engine_out)

    def send_reply(self, **reply):
        os.write(self.engine_out, json.dumps(reply).encode() + b"\n")

    def test_replies_in_any_order(self):
        first, second = self.channel.request("a", {}), self.channel.request("b", {})
        self.send_reply(id=second, result=2)
        self.send_reply(id=first, result=1)
        self.assertEqual((self.channel.wait(first), self.channel.wait(second)), (1, 2))
        self.assertEqual([json.loads(self.engine.readline())["id"] for _ in range(2)], [1, 2])

    def test_error_reply(self):
        request_id = self.channel.request("a", {})
        self.send_reply(id=request_id, result=None, error={"code": "c", "message": "m"})
        with self.assertRaisesRegex(RequestFailed, "^c: m$"):
            self.channel.wait(request_id)

    def test_end_of_stream(self):
        request_id = self.channel.request("a", {})
        os.close(self.engine_out)
        self.engine_out = None
        with self.assertRaisesRegex(RuntimeError, "Connection closed"):
            self.channel.wait(request_id)

    def test_handler_saves_and_exits_in_the_middle_of_a_line(self):
        def interrupted_write(data):
            del self.channel._write_all
            self.channel._write_all(data[:9])
            self.channel.notify("checkpoint_update", {})
            raise SystemExit

        self.channel._write_all = interrupted_write
        with self.assertRaises(SystemExit):
            self.channel.notify("log", {"text": "x" * 5000})
        self.channel.notify("execution_result", {})
        self.engine.readline()
        methods = [json.loads(self.engine.readline())["method"] for _ in range(2)]
        self.assertEqual(methods, ["checkpoint_update", "execution_result"])

    def test_handler_that_waits_during_a_wait_does_not_deadlock(self):
        self.channel._read = lambda: self.channel.wait(self.channel.request("flush", {}))
        with self.assertRaisesRegex(RuntimeError, "signal handler"):
            self.channel.wait(self.channel.request("flush", {}))

    def test_blocked_thread_does_not_block_others(self):
        request_ids = [self.channel.request("a", {}) for _ in range(3)]
        results = {}
        threads = [
            threading.Thread(target=lambda n=n: results.update({n: self.channel.wait(n)}))
            for n in request_ids
        ]
        for thread in threads:
            thread.start()
        for request_id in reversed(request_ids):
            self.send_reply(id=request_id, result=request_id * 10)
            threads[request_id - 1].join(10)
            self.assertEqual(results.get(request_id), request_id * 10)
