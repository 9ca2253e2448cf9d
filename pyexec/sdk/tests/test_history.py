"""The history that a step of a durable run records, and when it is sent."""

import datetime
from unittest import mock

import coflux as cf
from coflux._durable import _history
from fake_engine import EngineTest, outcome


class HistoryTest(EngineTest):
    def begin(self, *observations):
        patch = mock.patch.object(_history, "uses_checkpoints", False)
        patch.start()
        self.addCleanup(patch.stop)
        self.context.replay.history = _history.History(
            self.context, {"next_id": 9, "observations": observations}, None
        )
        self.call = cf.stub("m")(lambda: None)
        self.call.name, self.call.refusal = "call", ""

    def sent_observations(self):
        return [
            (observation["kind"], observation["key"], observation["value"])
            for params in self.sent("checkpoint_update")
            for observation in params["observations"]
        ]

    def test_plain_calls_record_nothing(self):
        self.begin()
        self.handlers["select"] = lambda params: outcome()
        self.call()
        self.call()
        self.assertEqual(self.sent("checkpoint_update"), [])

    def test_empty_polls_are_sent_as_one_record_before_the_next_call(self):
        self.begin()
        self.handlers["select"] = lambda params: None
        handle = cf.Execution("R:2:1", "m", "t")
        for _ in range(300):
            handle.poll(0.001)
        self.assertEqual(self.sent_observations(), [])
        self.call.submit()
        self.assertEqual(self.sent_observations(), [("empty", "R:2:1", 300)])
        methods = [method for method, _ in self.received]
        self.assertLess(methods.index("checkpoint_update"), methods.index("submit_execution"))

    def test_replay_selects_only_the_winner(self):
        self.begin(
            {"id": 1, "kind": "empty", "key": "R:2:1", "value": 2},
            {"id": 2, "kind": "winner", "key": "R:3:1"},
            {"id": 3, "kind": "now", "value": 1_500_000},
            {"id": 4, "kind": "sleep", "key": "3600000", "value": 1_500_000},
        )
        self.handlers["select"] = lambda params: outcome(value=7)
        a, b = cf.Execution("R:2:1", "m", "t"), cf.Execution("R:3:1", "m", "t")
        self.assertEqual([a.poll(60), a.poll(60), cf.select([a, b])[0]], [None, None, b])
        self.assertEqual(
            cf.now(), datetime.datetime(1970, 1, 1, 0, 0, 1, 500_000, datetime.timezone.utc)
        )
        cf.sleep("1h")
        self.assertEqual(
            [params["handles"] for params in self.sent("select")],
            [[{"type": "execution", "id": "R:3:1"}]],
        )
        self.assertEqual(a.poll(), 7)

    def test_now_and_sleep_raise_without_a_history(self):
        self.context.replay.no_history_reason = "it shares a process"
        for use in (cf.now, lambda: cf.sleep(1)):
            with self.assertRaisesRegex(RuntimeError, "cannot be replayed: it shares a process"):
                use()
