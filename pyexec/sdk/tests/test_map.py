import _thread
import contextvars
import itertools
import json
import os
import random
import tempfile
import threading
import time
import unittest

import coflux as cf
import wire_values
from coflux._parallel import _batch_sizes, _failed_items, _map
from coflux._runtime._executing import _batch
from coflux._runtime._importing import _loader
from coflux._values import _codec
from fake_engine import EngineTest, Refusal, outcome


@cf.task
def double(x):
    return 2 * x


@cf.task(retries=cf.Retries(2, when=ValueError))
def fails_at_100(x):
    if x == 100:
        raise ValueError("no")
    return x


@cf.task
def even(x):
    if x % 2:
        raise ValueError("odd")
    return x


@cf.task
def misbehave(x):
    if x == "sleeps":
        time.sleep(3)
    if x == "raises":
        raise KeyError(x)
    if x == "lock":
        return threading.Lock()
    if x == "exits":
        raise SystemExit
    if x == "suspends":
        cf.suspend(1)
    if x == "checkpoint":
        cf.Checkpoint("page").set(1)
    if x == "file":
        open("out", "w").close()
    return sorted(os.listdir())


@cf.task(needs={"gpu": 1})
def train(x):
    return x


@cf.task(cache=True)
def cached(x):
    return x


_buffer = [0]
_number = contextvars.ContextVar("number", default=None)


class Settings:
    uses = 0


@cf.task
def leak_state(settings):
    """Returns any state that earlier calls left in the arguments, the context or the results."""
    leaked = settings.uses, _number.get()
    settings.uses += 1
    _number.set(1)
    _buffer[0] += 1
    return leaked, _buffer


@cf.task
def submit_and_fail(x):
    if x == "fails":
        double.submit(1)
        raise KeyError(x)
    return x


@cf.task
def nested_map(n):
    return double.map(range(n))


class MapTest(EngineTest):
    """The fake engine runs each call when its result is awaited."""

    def setUp(self):
        super().setUp()
        self.calls = {}  # params of submissions, by id
        self.results = {}  # by id: overrides the reply to select
        self.reported = []  # params of the submissions of failed items
        self.item_handler = None  # if set, replies to those submissions instead of a rerun
        self.item_seconds = 0.001  # the reported duration of each item, in seconds
        self.handlers.update(
            submit_execution=self.submit, select=self.select, flush=lambda params: None
        )

    def submit(self, params):
        if params["type"] == "item":
            self.reported.append(params)
            if self.item_handler:
                return self.item_handler(params)
        reply = self.handle_submit(params)
        self.calls[reply["execution_id"]] = params
        return reply

    def select(self, params):
        name = params["handles"][0]["id"]
        call = self.calls[name]
        if name in self.results:
            return self.results[name]
        target = globals()[call["target"]]
        payload = [_codec.deserialize(value) for value in call["arguments"]]
        if "items" not in call:
            try:
                return outcome(value=target.fn(*payload))
            except ValueError as exc:
                return {
                    "winner": 0,
                    "status": "error",
                    "error": {"type": "builtins.ValueError", "message": str(exc)},
                }
        items, settings = payload
        results, failures = [], {}
        for item in items[: max(1, int(1 / self.item_seconds))]:
            try:
                results.append(target.fn(item))
            except ValueError as exc:
                failures[len(results)] = {
                    "status": "error",
                    "error": {
                        "type": "builtins.ValueError",
                        "message": str(exc),
                        "retryable": True,
                    },
                }
                results.append(None)
        batch = {
            "results": results,
            "failures": failures,
            "seconds": self.item_seconds * len(results),
        }
        return {
            "winner": 0,
            "status": "ok",
            "value": wire_values.serialize(batch, self.directory.name),
        }

    def batches(self):
        return [call for call in self.calls.values() if "items" in call]

    def test_few_items_get_individual_steps(self):
        self.assertEqual(double.map(range(50)), [2 * n for n in range(50)])
        self.assertEqual((len(self.calls), self.batches()), (50, []))

    def test_many_quick_items_use_few_steps(self):
        self.assertEqual(double.map(range(20_000)), [2 * n for n in range(20_000)])
        self.assertLess(len(self.calls), 2000)
        # A million outcomes would exhaust memory.
        self.assertEqual(self.context.waits._outcomes, {})

    def test_quick_items_are_recognized_on_a_busy_mesh(self):
        self.addCleanup(setattr, _map, "FAST_CALL_SECONDS", _map.FAST_CALL_SECONDS)
        _map.FAST_CALL_SECONDS = 0  # simulates results that all arrive late
        self.assertEqual(double.map(range(20_000)), [2 * n for n in range(20_000)])
        self.assertEqual(self.batches()[0]["items"], 2)
        self.assertLess(len(self.calls), 2000)

    def test_cached_and_memoized_tasks_are_not_batched(self):
        self.assertEqual(len(cached.map(range(300))), 300)
        self.assertEqual((len(self.calls), self.batches()), (300, []))
        with self.assertRaisesRegex(
            ValueError, "cannot be called in batches, because it has a cache"
        ):
            cached.map(range(3), chunksize=2)
        self.context.job.memo = True  # the run's default
        with self.assertRaisesRegex(ValueError, "because it is memoized"):
            double.map(range(3), chunksize=2)
        self.assertEqual(double.with_memo(False).map(range(3), chunksize=2), [0, 2, 4])

    def test_unfinished_items_of_a_batch_are_resubmitted(self):
        self.item_seconds = 0.2
        self.assertEqual(double.map(range(500)), [2 * n for n in range(500)])
        self.assertIn(5, {call["items"] for call in self.batches()})

    def test_batch_sizes_are_stable_across_attempts(self):
        double.map(range(5000))
        first = sorted(str(call["arguments"]) for call in self.calls.values())
        stored = {
            name: value
            for params in self.sent("checkpoint_update")
            for name, value in params["set"].items()
        }
        self.calls.clear()
        self.item_seconds = 0.0005
        self.context.checkpoints.values = stored
        self.context.maps.count = 0
        self.assertEqual(double.map(range(5000)), [2 * n for n in range(5000)])
        self.assertEqual(sorted(str(call["arguments"]) for call in self.calls.values()), first)

    def test_slow_imports_enable_batching(self):
        self.addCleanup(setattr, _loader, "_seconds", 0.0)
        _loader._seconds = 5.0
        self.assertEqual(double.map(range(5000)), [2 * n for n in range(5000)])
        self.assertEqual(
            {call.get("items") for call in [*self.calls.values()][: _map.INITIAL_WINDOW]}, {1}
        )
        self.assertLess(len(self.calls), 300)
        # The next attempt runs in a process that did not have to import the module.
        first = sorted(str(call["arguments"]) for call in self.calls.values())
        _loader._seconds = 0.0
        self.calls.clear()
        self.context.checkpoints.values = {
            name: value
            for params in self.sent("checkpoint_update")
            for name, value in params["set"].items()
        }
        self.context.maps.count = 0
        double.map(range(5000))
        self.assertEqual(sorted(str(call["arguments"]) for call in self.calls.values()), first)
        _loader._seconds, self.item_seconds = 5.0, 10
        self.calls.clear()
        double.map(range(300))
        self.assertEqual(len(self.calls), 300)
        self.assertLess(len(self.batches()), 100)
        self.item_seconds = 0.001
        self.calls.clear()
        with self.assertRaisesRegex(ValueError, "no"):
            fails_at_100.map(range(200))
        self.assertEqual(
            [call["arguments"][0]["value"] for call in self.calls.values() if "items" not in call],
            [100],
        )
        self.assertEqual(
            (len(double.map(range(50))), len(self.batches()[-1]["arguments"])), (50, 2)
        )

    def test_steps_that_need_a_gpu_are_batched(self):
        train.map(range(1000))
        self.assertEqual(len(self.batches()), len(self.calls))

    def test_many_maps_have_few_checkpoints(self):
        self.context.maps.count = 48
        for _ in range(4):
            double.map(range(70))
        self.assertEqual(
            {name for params in self.sent("checkpoint_update") for name in params["set"]},
            {"_maps0", "_maps1"},
        )
        self.context.maps.count = _batch_sizes.MAX_BATCHED_MAPS
        self.calls.clear()
        self.assertEqual((len(double.map(range(300))), self.batches()), (300, []))

    def test_failure_to_store_batch_sizes(self):
        def refuse(params):
            raise Refusal("flush_error", "disk full")

        self.handlers["flush"] = refuse
        for items in (range(100), iter(range(100))):
            with self.assertRaisesRegex(RuntimeError, "disk full"):
                list(double.imap(items))

    def test_batch_timeout_covers_every_started_call(self):
        self.addCleanup(setattr, _map, "GROW_AFTER_STEPS", _map.GROW_AFTER_STEPS)
        _map.GROW_AFTER_STEPS = 5  # as if there had been many steps
        double.with_timeout(2).map(range(20_000))
        for call in self.batches():
            settings = _codec.deserialize(call["arguments"][1])
            self.assertEqual(settings["timeout"], 2)
            self.assertAlmostEqual(call["timeout"] / 1000, settings["seconds"] + 12, 2)
        self.assertGreater(settings["seconds"], 30)

    def test_rest_of_an_unfinished_chunk_stays_together(self):
        self.results["R:2:1"] = outcome(value={"results": [0], "failures": {}, "seconds": 60})
        self.assertEqual(double.map(range(5), chunksize=5), [0, 2, 4, 6, 8])
        self.assertEqual([call["items"] for call in self.calls.values()], [5, 4])

    def test_item_that_raises_in_a_batch_is_retried_individually(self):
        with self.assertRaisesRegex(ValueError, "no"):
            fails_at_100.map(range(200), chunksize=50)
        retried = [call for call in self.calls.values() if "items" not in call]
        self.assertEqual(
            [
                (call["arguments"][0]["value"], call["retries"]["limit"], call["delay"])
                for call in retried
            ],
            [(100, 1, 5000)],
        )

    def reply_with_batch_id(self, params):
        return {**self.handle_submit(params), "execution_id": params["item"]["batch"]}

    def next_attempt(self):
        """Starts another attempt, and returns the call arguments of the previous attempt."""
        previous_arguments = sorted(str(call["arguments"]) for call in self.calls.values())
        self.calls.clear()
        self.context.checkpoints.values = {
            name: value
            for params in self.sent("checkpoint_update")
            for name, value in params["set"].items()
        }
        self.context.maps.count = 0
        return previous_arguments

    def test_map_that_raises_reports_the_failed_items_of_all_batches(self):
        self.item_handler = self.reply_with_batch_id
        with self.assertRaisesRegex(ValueError, "odd"):
            even.map([0, 1, 2, 2, 3, 3], chunksize=2)
        self.assertEqual(
            [(call["item"]["index"], call["arguments"][0]["value"]) for call in self.reported],
            [(1, 1), (4, 3), (5, 3)],
        )

    def test_failed_item_uses_the_result_of_its_step(self):
        self.results["R:3:1"] = outcome(value="repaired")
        self.assertEqual(even.map([0, 1], chunksize=2), [0, "repaired"])

    def test_leader_rejects_failed_items(self):
        def refuse(params):
            raise Refusal("submit_error", "too many steps")

        self.item_handler = refuse
        with self.assertRaisesRegex(ValueError, "odd"):
            even.map([1, 3], chunksize=2)
        self.context.pending.settle()
        self.context.link.request("flush", {})
        self.assertEqual(
            ["too many steps" in line["template"] for line in self.sent("log")], [True]
        )

    def test_only_some_of_many_failures_get_a_step(self):
        self.item_handler = self.reply_with_batch_id
        self.addCleanup(
            setattr, _failed_items, "_is_first_attempt", _failed_items._is_first_attempt
        )
        for want_reported in (_failed_items.MAX_RECORDED, 150):
            self.reported.clear()
            got = even.map(range(300), chunksize=50, return_exceptions=True)
            self.assertEqual([isinstance(item, ValueError) for item in got], [False, True] * 150)
            self.assertEqual(len(self.reported), want_reported)
            self.assertEqual(
                sum(not call["item"]["unrecorded"] for call in self.reported),
                _failed_items.MAX_RECORDED,
            )
            _failed_items._is_first_attempt = lambda: False

    def test_maps_keep_their_batches_when_reordered(self):
        self.item_seconds = 0.01
        double.map(range(400))
        self.item_seconds = 0.004
        double.map(range(1000, 1600))
        first = self.next_attempt()
        double.map(range(1000, 1600))
        self.item_seconds = 0.01
        double.map(range(400))
        self.assertEqual(self.next_attempt(), first)

    def test_sizes_without_an_owner_are_found(self):
        self.context.checkpoints.values = {
            "_maps0": wire_values.serialize({0: ((64, 17), 96)}, self.directory.name)
        }
        double.map(range(64 + 34))
        self.assertEqual([call["items"] for call in self.batches()], [17, 17])

    def test_slower_generator_produces_the_same_batches_on_retry(self):
        flushes, flush_partial = threading.Semaphore(0), _map.ParallelMap._flush_partial

        def items():
            yield from range(70)
            for _ in range(2):
                flushes.acquire(timeout=20)
            yield from range(70, 98)

        self.addCleanup(setattr, _map.ParallelMap, "_flush_partial", flush_partial)
        self.addCleanup(setattr, _map, "BATCH_SECONDS", _map.BATCH_SECONDS)
        _map.ParallelMap._flush_partial = lambda mapping, waited: (
            flush_partial(mapping, waited),
            mapping._pending and flushes.release(),
        )
        _map.BATCH_SECONDS = 0.01
        self.context.checkpoints.values = {
            "_maps0": wire_values.serialize({0: ((64, 17), 96)}, self.directory.name)
        }
        self.assertEqual(len(list(double.imap(items()))), 98)
        self.assertEqual([call["items"] for call in self.batches()], [17, 17])

    def test_exceptions_are_raised_or_returned(self):
        for number in range(2, 12):
            self.results[f"R:{number}:1"] = {
                "winner": 0,
                "status": "error",
                "error": {"type": "builtins.KeyError", "message": "x"},
            }
        with self.assertRaises(KeyError):
            double.map([1, 2, 3])
        got = double.map([1, 2, 3, 4], chunksize=2, return_exceptions=True)
        self.assertEqual([type(item).__name__ for item in got], ["ExecutionError"] * 4)
        self.assertIn("while processing items 2 to 3", str(got[3]))

    def test_generator_is_consumed_lazily(self):
        counter, threads = itertools.count(), _thread._count()
        results = double.imap(iter(lambda: next(counter), None))
        self.assertEqual([next(results) for _ in range(3000)], [2 * n for n in range(3000)])
        last_read = self.sent("select")[-1]["handles"][0]["id"]
        while list(self.calls)[-1] == last_read:  # there is nothing to cancel yet
            time.sleep(0.01)
        results.close()
        while _thread._count() > threads:
            time.sleep(0.01)
        self.assertLess(next(counter), 2 * _map.MAX_PENDING_ITEMS)
        self.assertIn(len(self.sent("cancel")), (1, 2))

    def test_results_do_not_wait_for_later_items(self):
        gate = threading.Event()

        def items():
            yield 1
            gate.wait(10)
            yield 2

        results = double.imap(items())
        self.assertEqual(next(results), 2)
        gate.set()
        self.assertEqual(list(results), [4])

    def test_suspended_caller_rereads_the_whole_stream(self):
        def items(stream):
            yield from stream

        for number, source in enumerate([cf.Stream("R:2_0"), items(cf.Stream("R:2_0"))]):
            with cf.suspense(60):
                results = double.imap(source)
                while len(self.sent("stream_subscribe")) <= number:
                    time.sleep(0.001)
                payload = [[n, {"type": "inline", "format": "json", "value": n}] for n in range(5)]
                for method, params in (
                    ("stream_items", {"items": payload}),
                    ("stream_closed", {"reason": "complete"}),
                ):
                    message = {"method": method, "params": {"subscription_id": number, **params}}
                    self.out.write(json.dumps(message).encode() + b"\n")
                self.assertEqual(list(results), [0, 2, 4, 6, 8])
        self.assertEqual(self.sent("checkpoint_update"), [])

    def test_iterable_that_fails(self):
        def items():
            yield 1
            raise OSError("boom")

        results = double.imap(items())
        self.assertEqual(next(results), 2)
        with self.assertRaisesRegex(OSError, "boom"):
            next(results)

    def test_iterable_that_fails_while_a_batch_is_filled(self):
        def items():
            yield from range(3000)
            raise OSError("boom")

        results = double.imap(items())
        self.assertEqual([next(results) for _ in range(3000)], [2 * n for n in range(3000)])
        with self.assertRaisesRegex(OSError, "boom"):
            next(results)

    def test_batch_does_not_wait_for_later_items(self):
        gates = [threading.Event(), threading.Event()]

        def items():
            yield from range(3000)
            gates[0].wait(20)
            yield 3000
            gates[1].wait(20)
            yield from range(3001, 9000)

        results = double.imap(items())
        self.assertEqual([next(results) for _ in range(3000)], [2 * n for n in range(3000)])
        gates[0].set()
        self.assertEqual(next(results), 6000)
        gates[1].set()
        self.assertEqual(list(results), [2 * n for n in range(3001, 9000)])
        self.assertLess(len(self.calls), 1000)

        first = sorted(str(call["arguments"]) for call in self.calls.values())  # then retry
        self.calls.clear()
        self.context.checkpoints.values = {
            name: value
            for params in self.sent("checkpoint_update")
            for name, value in params["set"].items()
        }
        self.context.maps.count = 0
        self.assertEqual(len(list(double.imap(iter(range(9000))))), 9000)
        self.assertEqual(sorted(str(call["arguments"]) for call in self.calls.values()), first)


class BatchTest(EngineTest):
    def setUp(self):
        super().setUp()
        original_directory, self.work = os.getcwd(), tempfile.TemporaryDirectory()
        self.addCleanup(self.work.cleanup)
        self.addCleanup(os.chdir, original_directory)
        os.chdir(self.work.name)

    def run_batch(self, items, task=misbehave, **settings):
        return _codec.deserialize(
            _batch.run(self.context, task, items, {"single": True, "first": 100, **settings})
        )

    def test_calls_share_no_objects(self):
        batch = self.run_batch([Settings()] * 3, leak_state)
        self.assertEqual(batch["results"], [((0, None), [n]) for n in (1, 2, 3)])

    def test_submissions_of_a_failed_call_do_not_affect_the_next(self):
        def refuse(params):
            raise Refusal("bad_request", "no")

        self.handlers["submit_execution"] = refuse
        batch = self.run_batch(["fails", "", ""], submit_and_fail)
        self.assertEqual((batch["results"], list(batch["failures"])), ([None, "", ""], [0]))

    def test_calls_are_isolated(self):
        batch = self.run_batch(
            ["file", "", "raises", "exits", "lock", "suspends", "checkpoint", ""]
        )
        self.assertEqual(batch["results"], [["out"], [], None, None, None, None, None, []])
        self.assertEqual(
            {position: failure["status"] for position, failure in batch["failures"].items()},
            {2: "error", 4: "error", 5: "alone", 6: "alone"},
        )
        self.assertEqual(batch["failures"][2]["error"]["where"], 'misbehave("raises"), item 102')
        self.assertIn("cannot be sent to another process", batch["failures"][4]["error"]["message"])

    def test_call_with_a_large_map_needs_its_own_step(self):
        self.assertEqual(self.run_batch([100], nested_map)["failures"], {0: {"status": "alone"}})
        self.assertEqual(self.sent("submit_execution"), [])

    def test_repaired_item_is_not_called(self):
        self.assertEqual(
            self.run_batch(["", "raises"], alone=[1])["failures"], {1: {"status": "alone"}}
        )

    def test_no_call_starts_after_the_deadline(self):
        self.assertEqual(len(self.run_batch([""] * 5, seconds=0)["results"]), 1)

    def test_timeout_terminates_the_process_and_keeps_the_results(self):
        received, exited = {}, threading.Event()
        self.context.ending.end = lambda method, params, linger: received.update(params)
        real_exit, os._exit = os._exit, lambda status: exited.set() or threading.Event().wait()
        self.addCleanup(setattr, os, "_exit", real_exit)
        threading.Thread(
            target=lambda: self.run_batch(["", "sleeps", ""], timeout=1), daemon=True
        ).start()
        self.assertTrue(exited.wait(10))
        batch = _codec.deserialize(received["result"])
        self.assertEqual(
            (batch["results"], batch["failures"]),
            (
                [[], None],
                {
                    1: {
                        "status": "timeout",
                        "error": {"message": "misbehave took longer than its timeout of 1s"},
                    }
                },
            ),
        )

    def test_import_time_seed_applies_to_each_call(self):
        from coflux._runtime._forking import _fork_safety

        random.seed(7)
        _fork_safety._seeded["random"] = random.getstate()
        self.addCleanup(_fork_safety._seeded.clear)
        restore, draws = _batch._rng_restorers(), []
        for _ in range(2):
            for reseed in restore:
                reseed()
            draws.append(random.random())
        self.assertEqual(draws[0], draws[1])


if __name__ == "__main__":
    unittest.main()
