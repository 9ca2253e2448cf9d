"""The adapter as a subprocess, driven over stdin and stdout the way an engine drives it."""

import json
import os
import subprocess
import sys
import tempfile
import unittest

import coflux

MODULE = """
import os
import tempfile
import coflux as cf

class Model:
    @classmethod
    def model_validate(cls, raw):
        return ["validated", raw]

@cf.task(name="named")
def fn(x):
    return x

@cf.workflow()
def wait_in_suspense():
    print("before")
    with cf.suspense(1):
        cf.Execution("R:9:1", "m", "t").result()

@cf.workflow()
async def await_in_suspense():
    with cf.suspense(1):
        await cf.Execution("R:9:1", "m", "t")

@cf.workflow()
def call_suspend():
    try:
        cf.suspend(5)
    finally:
        print("never")

@cf.task()
def read_inputs(first: "cf.Input[Model]", second):
    return [first.result(), second.result()]

@cf.task(retries=cf.Retries(when=lambda exc: 1 / 0))
def bad_retry_filter():
    raise ValueError("x")

@cf.task(retries=cf.Retries(when=OSError))
def not_retryable():
    raise ValueError("x")

@cf.task()
def exit_with(code):
    raise SystemExit(code)

@cf.task()
def interrupted():
    raise KeyboardInterrupt

@cf.task()
def generate():
    print("working")
    yield 1

@cf.task()
def nested():
    return [n for n in "ab"], (n for n in "ab")

@cf.task()
def write_logs(configure):
    import logging
    if configure:
        logging.basicConfig(level=configure, format="%(message)s")
    logging.getLogger("shop").debug("debug line")
    logging.getLogger("shop").info("info line")
    logging.getLogger("shop").warning("warning line")

at_import = os.environ.get("DB_URL")

@cf.task(secrets="DB_URL")
def read_secret():
    return [at_import, os.environ["DB_URL"]]

@cf.task()
def open_relative_path():
    open("subject.py")

@cf.task()
def make_temp_files(count):
    for _ in range(count):
        tempfile.mkstemp()

@cf.task()
def reraise():
    cf.Execution("R:9:1", "m", "t").result()
"""

HOOKED = """
import contextlib
import coflux as cf
from coflux._execution import _context

def record(event):
    with open(__file__ + ".events", "a") as file:
        file.write(f"{event} ")

@contextlib.contextmanager
def hook():
    record("enter")
    try:
        yield
    finally:
        record("exit")

_context.call_hooks.append(hook)

@cf.task()
async def invert(x):
    record(x)
    return 1 / x

@cf.trigger(every="1m")
def source():
    record("poll")

@cf.workflow(on=source)
def triggered(event):
    pass
"""


def inline(value, *references):
    return {"type": "inline", "format": "json", "value": value, "references": list(references)}


class ExecuteTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        with open(os.path.join(directory.name, "subject.py"), "w") as file:
            file.write(MODULE)
        self.hooked = os.path.join(directory.name, "hooked.py")
        with open(self.hooked, "w") as file:
            file.write(HOOKED)
        work = os.path.join(directory.name, "work")
        os.mkdir(work)
        package = os.path.dirname(os.path.dirname(coflux.__file__))
        env = dict(
            os.environ,
            PYTHONPATH=os.pathsep.join([directory.name, package]),
            PYTHONDONTWRITEBYTECODE="1",
        )
        env.pop("COFLUX_PROTOCOL_FD", None)
        self.process = subprocess.Popen(
            [sys.executable, "-m", "coflux", "execute"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=env,
        )
        self.addCleanup(self.stop)
        self.work = work
        self.assertEqual(self.read(), {"method": "ready", "params": {"version": "0.11"}})

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()

    def read(self):
        line = self.process.stdout.readline()
        return json.loads(line) if line else None

    def send(self, message):
        self.process.stdin.write(json.dumps(message).encode() + b"\n")
        self.process.stdin.flush()

    def execute(self, target, *arguments, module="subject", **extra):
        params = {
            "execution_id": "E",
            "module": module,
            "target": target,
            "arguments": arguments,
            "working_dir": self.work,
            **extra,
        }
        self.send({"method": "execute", "params": params})

    def final_message(self):
        """Returns the final message's error or result, and checks that the process then exits."""
        message = self.read()
        self.assertIsNone(self.read())
        self.assertEqual(self.process.wait(10), 0)
        return message["params"].get("error") or message["params"]["result"]

    def test_target_is_found_by_its_name(self):
        self.execute("named", inline(7))
        self.assertEqual(self.final_message(), inline(7))

    def hook_events(self):
        while self.read()["method"] not in ("execution_result", "execution_error"):
            pass
        with open(self.hooked + ".events") as file:
            return file.read().strip()

    def test_call_hook_surrounds_a_failing_call(self):
        self.execute("invert", inline(0), module="hooked")
        self.assertEqual(self.hook_events(), "enter 0 exit")

    def test_call_hook_surrounds_each_item_of_a_batch(self):
        settings = inline({"type": "dict", "items": ["single", True]})
        self.execute("invert", inline([1, 2]), settings, module="hooked", items=2)
        self.assertEqual(self.hook_events(), "enter 1 exit enter 2 exit")

    def test_batch_without_a_journal_gives_each_item_its_own_step(self):
        settings = inline({"type": "dict", "items": ["single", True, "seconds", 1000]})
        not_a_directory = os.path.join(os.devnull, "values")
        self.execute("named", inline([1, 2]), settings, items=2, values_dir=not_a_directory)
        self.assertEqual(json.dumps(self.final_message()).count('"alone"'), 2)

    def test_call_hook_surrounds_a_poll(self):
        self.execute("triggered", module="hooked", look=True)
        self.assertEqual(self.hook_events(), "enter poll exit")

    def test_module_that_cannot_be_imported(self):
        self.execute("x", module="absent")
        error = self.final_message()
        self.assertEqual(
            (error["type"], error["message"]),
            ("builtins.ModuleNotFoundError", "No module named 'absent'"),
        )

    def test_eof_before_any_work(self):
        self.process.stdin.close()
        self.assertEqual(self.process.wait(10), 0)

    def test_suspension_while_waiting(self):
        self.execute("wait_in_suspense")
        self.assertEqual(self.read()["params"]["template"], "before")
        request = self.read()
        self.assertEqual(
            (request["method"], request["params"]["timeout_ms"], request["params"]["suspend"]),
            ("select", 1000, True),
        )
        self.send({"id": request["id"], "result": None})
        self.process.stdin.close()
        self.assertIsNone(self.read())  # the reply may come before the kill, and must raise nothing
        self.assertEqual(self.process.wait(10), 0)

    def test_suspension_while_awaiting_with_cleanup(self):
        self.execute("await_in_suspense", cleanup_ms=1000)
        self.assertEqual(self.read()["method"], "await_interruption")
        request = self.read()
        self.assertEqual(request["method"], "cleanup")
        self.send({"id": request["id"], "result": {"ready": True}})
        request = self.read()
        self.assertIn("interruptible", request["params"])
        self.send({"id": request["id"], "result": None})
        self.process.stdin.close()
        self.assertIsNone(self.read())
        self.assertEqual(self.process.wait(10), 0)

    def test_suspension(self):
        self.execute("call_suspend")
        request = self.read()
        self.assertEqual(request["method"], "suspend")
        self.send({"id": request["id"], "result": {}})
        self.process.stdin.close()
        self.assertIsNone(self.read())
        self.assertEqual(self.process.wait(10), 0)

    def test_inputs_get_their_type_from_the_annotation(self):
        references = [["input", "R/i1"]], [["input", "R/i2"]]
        self.execute(
            "read_inputs",
            *[inline({"type": "ref", "index": 0}, *reference) for reference in references],
        )
        for name in ("R/i1", "R/i2"):
            request = self.read()
            self.assertEqual(request["params"]["handles"], [{"type": "input", "id": name}])
            outcome = {"winner": 0, "status": "ok", "value": inline({"a": 1})}
            self.send({"id": request["id"], "result": outcome})
        want = [["validated", {"a": 1}], {"a": 1}]
        plain = json.loads(
            json.dumps(self.final_message()["value"]).replace(
                '{"type": "dict", "items": ["a", 1]}', '{"a": 1}'
            )
        )
        self.assertEqual(plain, want)

    def test_secrets_are_set_before_the_import(self):
        self.execute("read_secret", secrets={"DB_URL": "postgres://db"})
        self.assertEqual(self.final_message()["value"], ["postgres://db"] * 2)

    def test_retryable(self):
        self.execute("not_retryable")
        error = self.final_message()
        self.assertEqual((error["type"], error["retryable"]), ("builtins.ValueError", False))

    def test_filter_that_raises_replaces_the_error(self):
        self.execute("bad_retry_filter")
        error = self.final_message()
        self.assertEqual(
            (error["type"], error.get("retryable")), ("builtins.ZeroDivisionError", None)
        )
        self.assertIn("ValueError: x", error["traceback"])

    def test_hint_for_a_file_next_to_the_module(self):
        self.execute("open_relative_path")
        message = self.read()
        self.assertEqual((message["method"], message["params"]["level"]), ("log", 4))
        self.assertIn('use Path(__file__).parent / "subject.py"', message["params"]["template"])
        self.assertEqual(self.final_message()["type"], "builtins.FileNotFoundError")

    def test_propagated_remote_error_keeps_its_type(self):
        self.execute("reraise")
        request = self.read()
        failure = {"type": "subject.Model.Error", "message": "m"}
        self.send(
            {"id": request["id"], "result": {"winner": 0, "status": "error", "error": failure}}
        )
        self.assertEqual(self.read()["params"]["waived"], ["R:9:1"])
        error = self.final_message()
        self.assertEqual((error["type"], error["message"]), ("subject.Model.Error", "m"))

    def test_sys_exit_zero_is_a_success(self):
        self.execute("exit_with", inline(0))
        self.assertEqual(self.final_message(), inline(None))

    def test_sys_exit_with_a_message_is_an_error(self):
        self.execute("exit_with", inline("reason"))
        error = self.final_message()
        self.assertEqual((error["type"], error["message"]), ("builtins.SystemExit", "reason"))

    def test_interrupt(self):
        self.execute("interrupted")
        self.assertEqual(self.final_message()["type"], "builtins.KeyboardInterrupt")

    def test_unserializable_result_fails(self):
        self.execute("nested")
        error = self.final_message()
        self.assertEqual(
            (error["type"], error["message"][:25]),
            ("builtins.TypeError", "nested() returned a value"),
        )
        self.assertEqual(error["traceback"], "")

    def test_generator_continues_after_its_result(self):
        self.execute("generate")
        request = self.read()
        self.assertEqual(
            (request["method"], request["params"]),
            ("stream_register", {"execution_id": "E", "position": 0, "buffer": 0}),
        )
        self.send({"id": request["id"], "result": {"id": "E_0", "index": 0, "head": -1}})
        message = self.read()
        self.assertEqual(
            (message["method"], message["params"]["result"]),
            ("execution_result", inline({"type": "stream", "id": "E_0"})),
        )
        self.send({"method": "stream_demand", "params": {"index": 0, "n": 2}})
        self.assertEqual(
            [self.read()["method"] for _ in range(3)], ["log", "stream_append", "stream_close"]
        )
        self.process.stdin.close()  # as a node does once the streams have ended
        self.assertIsNone(self.read())
        self.assertEqual(self.process.wait(10), 0)

    def test_process_with_many_temporary_files_is_not_reused(self):
        temporary = os.path.join(self.work, "temporary")
        os.mkdir(temporary)
        for count, reusable in ((150, True), (100, None)):
            self.execute("make_temp_files", inline(count), reuse=True, temp_dir=temporary)
            while (message := self.read())["method"] != "execution_result":
                pass
            self.assertEqual(message["params"].get("again"), reusable)

    def test_default_log_level_is_info(self):
        for level, want in (
            (None, ["info line", "warning line"]),
            ("DEBUG", ["debug line", "info line", "warning line"]),
            ("WARNING", ["warning line"]),
        ):
            with self.subTest(level):
                self.stop()
                self.setUp()
                self.execute("write_logs", inline(level))
                self.assertEqual([self.read()["params"]["template"] for _ in want], want)
                self.final_message()


class UsageTest(unittest.TestCase):
    def test_usage(self):
        for args in ([], ["discover"], ["execute", "x"], ["bogus"]):
            run = subprocess.run(
                [sys.executable, "-m", "coflux", *args], capture_output=True, text=True
            )
            self.assertEqual(run.returncode, 2)
            self.assertIn("The command-line tools are", run.stderr)
            self.assertIn("usage: python -m coflux discover", run.stderr)


if __name__ == "__main__":
    unittest.main()
