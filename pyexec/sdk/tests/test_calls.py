import datetime
import threading
import unittest
from unittest import mock

import coflux as cf
from coflux._execution._parts import Link
from fake_engine import EngineTest, Refusal, outcome


@cf.task(memo=True, retries=2)
def add(a, b=10):
    return a + b


@cf.workflow()
def flow():
    return None


class SubmitTest(EngineTest):
    def test_submit_does_not_wait(self):
        gate = threading.Event()
        self.handlers["submit_execution"] = lambda params: (
            gate.wait(10) and self.handle_submit(params)
        )
        handles = [add.submit(i) for i in range(3)]
        self.assertIn("being submitted", repr(handles[0]))
        gate.set()
        self.assertEqual([handle.id for handle in handles], ["R:2:1", "R:3:1", "R:4:1"])
        self.assertEqual(
            [p["arguments"][0]["value"] for p in self.sent("submit_execution")], [0, 1, 2]
        )

    def test_request_format(self):
        with cf.group("g"):
            add.submit(1, b=2)
            with cf.group():
                add.with_memo(False).with_retries(0).submit(add.submit(5))
        flow.submit()
        flow.with_retries(0).with_timeout(5).submit()
        sent = self.sent("submit_execution")
        inline = {"type": "inline", "format": "json", "references": []}
        self.assertEqual(
            sent[0],
            {
                "module": __name__,
                "target": "add",
                "type": "task",
                "signature": "(a,b=)",
                "group_id": 0,
                "memo": True,
                "retries": {
                    "limit": 2,
                    "backoff_min_ms": 5000,
                    "backoff_max_ms": 600_000,
                    "exponential": True,
                },
                "arguments": [{**inline, "value": 1}, {**inline, "value": 2}],
            },
        )
        self.assertEqual(
            sent[2]["arguments"][0]["references"], [["execution", "R:3:1", __name__, "add"]]
        )
        self.assertEqual(
            (sent[2]["group_id"], sent[2]["memo"], "retries" in sent[2]), (1, False, False)
        )
        call = {"module": __name__, "target": "flow", "type": "workflow", "signature": "()"}
        self.assertEqual(sent[3], {**call, "arguments": []})
        # An explicit None overrides the registered retries.
        self.assertEqual(sent[4], {**sent[3], "retries": None, "timeout": 5000})
        self.assertEqual(
            self.sent("register_group"),
            [{"group_id": 0, "name": "g"}, {"group_id": 1, "name": None}],
        )

    def test_arguments_keep_their_order_and_equal_values_have_equal_keys(self):
        for value in ({"b": [{2: 3, 1: 4}], "a": {2, 1}}, {"b": [{1: 4, 2: 3}], "a": {1, 2}}):
            add.submit(value)
        first, second = (params["arguments"][0] for params in self.sent("submit_execution"))
        self.assertEqual(first["key"], second["key"])
        self.assertEqual([first["value"]["items"][i] for i in (0, 2)], ["b", "a"])
        self.assertEqual(first["value"]["items"][1][0]["items"], [2, 3, 1, 4])

    def test_error_names_the_unserializable_argument(self):
        with self.assertRaisesRegex(
            TypeError,
            r"^add\(\) was given a generator, which cannot be sent to another process: use list",
        ):
            add.submit(n for n in range(3))

    def test_rejection_raises_whenever_the_id_is_needed(self):
        self.handlers["submit_execution"] = lambda params: (_ for _ in ()).throw(
            Refusal("submit_error", "no")
        )
        handle = add.submit(1)
        for use in (
            lambda: handle.id,
            handle.result,
            handle.poll,
            handle.cancel,
            lambda: add.submit(handle),
        ):
            with self.assertRaisesRegex(RuntimeError, "^submit_error: no$"):
                use()
        self.context.pending.settle()  # the rejection was already raised

    def test_unread_rejection_raises_at_the_end(self):
        self.handlers["submit_execution"] = lambda params: (_ for _ in ()).throw(
            Refusal("submit_error", "x was refused")
        )
        add.submit(1)
        with self.assertRaisesRegex(RuntimeError, "^submit_error: x was refused$"):
            self.context.pending.settle()

    def test_threads_share_a_handle(self):
        gate = threading.Event()
        self.handlers["submit_execution"] = lambda params: (
            gate.wait(10) and self.handle_submit(params)
        )
        handle, ids = add.submit(1), []
        threads = [threading.Thread(target=lambda: ids.append(handle.id)) for _ in range(8)]
        for thread in threads:
            thread.start()
        gate.set()
        for thread in threads:
            thread.join(10)
        self.assertEqual(ids, ["R:2:1"] * 8)

    def test_calls_wait_for_the_value(self):
        self.handlers["select"] = lambda params: outcome(value=12)
        self.assertEqual(add(2), 12)

    def test_finalizer_can_log_in_the_middle_of_a_line(self):
        write, entered = self.channel._write_all, []

        def interrupted_write(data):
            write(data[:9])
            if not entered:
                entered.append(True)
                cf.log_info("nested")
            write(data[9:])

        self.channel._write_all = interrupted_write
        outer = "x" * 5000  # shorter lines are written atomically
        cf.log_info(outer)
        self.assertEqual([log["template"] for log in self.sent("log")], [outer, "nested"])

    def test_unserializable_log_values(self):
        loop: list = []
        loop.append(loop)
        cf.log_info("{a} {b}", a=loop, b=float("inf"))
        [received] = self.sent("log")
        self.assertEqual(received["values"]["a"]["value"], "[[...]]")

    def test_lines_from_threads_do_not_interleave(self):
        def log_and_submit(n):
            for i in range(50):
                cf.log_info("x" * (n * 20_000) + f"{n} {i}")
                add.submit(n)

        threads = [threading.Thread(target=log_and_submit, args=(n,)) for n in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(60)
        self.context.pending.settle()
        received = [log["template"].lstrip("x") for log in self.sent("log")]
        for n in range(8):
            self.assertEqual(
                [text for text in received if text.startswith(f"{n} ")],
                [f"{n} {i}" for i in range(50)],
            )
        self.assertEqual(self.children, 400)


class HandleTest(EngineTest):
    def stub_select(self, *outcomes):
        pending = list(outcomes)
        self.handlers["select"] = lambda params: pending.pop(0)

    def test_outcomes_are_cached(self):
        self.stub_select(None, outcome(value=[1]))
        first, second = (cf.Execution("R:9:1", "m", "t") for _ in range(2))
        self.assertEqual(first.poll(0.5, default="d"), "d")
        self.assertEqual(first.result(), [1])
        first.result().append(2)
        self.assertEqual((second.result(), second.poll()), ([1], [1]))
        handles = [{"type": "execution", "id": "R:9:1"}]
        self.assertEqual(
            self.sent("select"),
            [
                {"handles": handles, "suspend": False, "timeout_ms": 500},
                {"handles": handles, "suspend": True},
            ],
        )

    def test_exceptions(self):
        for status, error_type, text in [
            ("cancelled", cf.ExecutionCancelled, "execution was cancelled"),
            ("timeout", cf.ExecutionTimeout, "execution timed out"),
            ("abandoned", cf.ExecutionAbandoned, "execution was abandoned"),
            ("dismissed", cf.InputDismissed, "input was dismissed"),
            ("odd", RuntimeError, "unknown select status: odd"),
        ]:
            self.stub_select({"winner": 0, "status": status})
            for call in (
                cf.Execution(status, "m", "t").result,
                cf.Execution(status, "m", "t").poll,
            ):
                with self.assertRaisesRegex(error_type, f"^{text}$"):
                    call()
        self.stub_select(
            {
                "winner": 0,
                "status": "timeout",
                "error": {"type": "", "message": "clean took longer than its timeout of 2s"},
            }
        )
        with self.assertRaisesRegex(
            cf.ExecutionTimeout, "^execution timed out: clean took longer than its timeout of 2s$"
        ):
            cf.Execution("late", "m", "t").result()
        self.stub_select(
            {
                "winner": 0,
                "status": "crashed",
                "error": {
                    "type": "internal",
                    "message": "EOF: the process ended without a result (killed)",
                },
            }
        )
        with self.assertRaisesRegex(cf.ExecutionCrashed, "^the process ended without a result"):
            cf.Execution("R:2:1", "m", "t").result()
        self.stub_select(
            {"winner": 0, "status": "abandoned", "error": {"type": "", "message": "node c died"}}
        )
        with self.assertRaisesRegex(
            cf.ExecutionAbandoned, "^execution was abandoned: node c died$"
        ):
            cf.Execution("lost", "m", "t").result()
        self.stub_select(
            {"winner": 0, "status": "error", "error": {"type": "builtins.KeyError", "message": "k"}}
        )
        with self.assertRaises(KeyError) as caught:
            cf.Execution("e", "m", "t").result()
        self.assertIsInstance(caught.exception, cf.ExecutionError)

    def test_rejected_waits(self):
        self.handlers["select"] = lambda params: (_ for _ in ()).throw(
            Refusal("not_found", "no such execution")
        )
        with self.assertRaisesRegex(RuntimeError, "^not_found: no such execution$"):
            cf.Execution("x", "m", "t").result()

    def test_inputs(self):
        class Model:
            @classmethod
            def model_validate(cls, raw):
                return ("model", raw)

        self.stub_select(
            *[outcome(value={"type": "set", "items": [1]})] * 2, *[outcome(value="2024-05-01")] * 2
        )
        self.assertEqual(cf.Input("i1").result(), {"type": "set", "items": [1]})
        self.assertEqual(
            cf.Input[Model]("i2").poll(default=3), ("model", {"type": "set", "items": [1]})
        )
        self.assertEqual(cf.Input[datetime.date]("i3").result(), datetime.date(2024, 5, 1))
        self.assertEqual(cf.Input[str]("i4").result(), "2024-05-01")
        self.assertEqual(self.sent("select")[0]["handles"], [{"type": "input", "id": "i1"}])

    def test_handles_are_not_values(self):
        handle = cf.Execution("a", "m", "t")
        for use in (
            lambda: sum([handle]), lambda: handle + 1, lambda: "a" + handle, lambda: [*handle], lambda: handle["a"], lambda: len(handle),
            lambda: handle > 1, lambda: max([handle, handle]), lambda: 1 in handle, lambda: int(handle), lambda: -cf.Input("i"),
        ):  # fmt: skip
            with self.assertRaisesRegex(
                TypeError, r"^<.*> is a handle, not the value itself: call its result\(\)"
            ):
                use()
        with self.assertRaisesRegex(
            AttributeError,
            r"is a handle, not the value itself: call its result\(\) and read 'columns'",
        ):
            handle.columns
        with self.assertRaisesRegex(TypeError, r"use \[handle\] for a single one"):
            cf.select(handle)
        self.assertEqual(
            (
                handle == 1,
                handle in [handle],
                {handle: 1}[handle],
                bool(handle),
                hasattr(handle, "__array__"),
            ),
            (False, True, 1, True, False),
        )

    def test_select(self):
        a, b, c = cf.Execution("a", "m", "t"), cf.Input("b"), cf.Execution("c", "m", "t")
        self.stub_select(outcome(1, "answer"), outcome(0, 5))
        winner, remaining = cf.select([a, b, c])
        self.assertIs(winner, b)
        self.assertEqual(remaining, [a, c])
        self.assertEqual(b.result(), "answer")
        winner, remaining = cf.select((a, c), cancel_remaining=True)
        self.assertEqual((winner, remaining, a.result()), (a, [c], 5))
        self.assertEqual(cf.select([a, c]), (a, [c]))  # cached, so no request is sent
        sent = self.sent("select")
        self.assertEqual(len(sent), 2)
        self.assertEqual(
            sent[1],
            {
                "handles": [{"type": "execution", "id": "a"}, {"type": "execution", "id": "c"}],
                "suspend": True,
                "cancel_remaining": True,
            },
        )
        with self.assertRaisesRegex(ValueError, "^select requires at least one handle$"):
            cf.select([])
        with self.assertRaisesRegex(TypeError, "not str"):
            cf.select([a, "b"])

    def test_cancel(self):
        cf.cancel([])
        cf.cancel([cf.Execution("a", "m", "t"), cf.Input("b")])
        cf.Execution("c", "m", "t").cancel()
        self.assertEqual(
            self.sent("cancel"),
            [
                {"handles": [{"type": "execution", "id": "a"}, {"type": "input", "id": "b"}]},
                {"handles": [{"type": "execution", "id": "c"}]},
            ],
        )

    def test_suspense(self):
        self.handlers["select"] = lambda params: None
        handle = cf.Execution("a", "m", "t")
        suspension = mock.patch.object(Link, "end_suspended", side_effect=SystemExit)
        with suspension, cf.suspense(1.5):
            with self.assertRaises(SystemExit):
                handle.result()
            with cf.suspense():
                with self.assertRaises(SystemExit):
                    cf.select([handle])
            handle.poll()
        sent = [(p.get("timeout_ms"), p["suspend"]) for p in self.sent("select")]
        self.assertEqual(sent, [(1500, True), (0, True), (0, False)])

    def test_suspend(self):
        self.handlers["suspend"] = lambda params: (_ for _ in ()).throw(
            Refusal("suspend_error", "refused")
        )
        at = datetime.datetime(2030, 1, 1, tzinfo=datetime.timezone.utc)
        for delay in (None, 0, -1, at, 3600, datetime.timedelta(hours=1)):
            with self.assertRaisesRegex(RuntimeError, "^suspend_error: refused$"):
                cf.suspend(delay)
        self.assertEqual(
            [p.get("delay") for p in self.sent("suspend")],
            [None, None, None, None, 3600_000, 3600_000],
        )
        sent = [p.get("execute_after") for p in self.sent("suspend")]
        self.assertEqual(sent[:4], [None, None, None, 1893456000000])
        now = datetime.datetime.now().timestamp() * 1000
        for after in sent[4:]:
            self.assertAlmostEqual(after, now + 3600_000, delta=60_000)


if __name__ == "__main__":
    unittest.main()
