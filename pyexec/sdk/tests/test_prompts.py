"""Prompts: their wire messages, keys and answers."""

import datetime
import hashlib
import json
import pickle
import uuid

import coflux as cf
from coflux._execution import _context
from fake_engine import EngineTest, outcome


class Answer:
    def __init__(self, **values):
        self.values = values

    @classmethod
    def model_json_schema(cls):
        return {"type": "object"}

    @classmethod
    def model_validate(cls, raw):
        return cls(**raw)

    def model_dump(self, mode):
        assert mode == "json"
        return self.values


class PromptTest(EngineTest):
    def setUp(self):
        super().setUp()
        self.handlers["submit_input"] = lambda params: {"input_id": "R/i1"}

    def test_request_format(self):
        prompt = cf.Prompt(
            "Well, {who}?", Answer, title="T", actions=("Yes", "No"), requires={"team": "a"}
        )
        handle = prompt.with_initial(Answer(x=1)).submit(who="Joe")
        self.assertEqual((handle.id, handle.__orig_class__), ("R/i1", cf.Input[Answer]))
        [sent] = self.sent("submit_input")
        key = hashlib.sha256(b"Well, {who}?")
        placeholder = {"type": "inline", "format": "json", "value": "Joe", "references": []}
        for part in (
            json.dumps(
                {"who": {"key": hashlib.sha256(b'"Joe"').hexdigest(), "references": []}},
                sort_keys=True,
            ),
            '{"type": "object"}',
            "T",
            '["Yes", "No"]',
        ):
            key.update(part.encode())
        self.assertEqual(
            sent,
            {
                "template": "Well, {who}?",
                "key": key.hexdigest()[:16],
                "unshared": True,
                "placeholders": {"who": placeholder},
                "schema": '{"type": "object"}',
                "title": "T",
                "actions": ["Yes", "No"],
                "requires": {"team": ["a"]},
                "initial": {"x": 1},
            },
        )

    def test_shared_answers(self):
        for reuse_answer in (None, False, True):
            cf.Prompt("{a}", reuse_answer=reuse_answer).with_actions("a", "b").submit(a=1)
        self.assertEqual(
            [("unshared" in sent, "former_key" in sent) for sent in self.sent("submit_input")],
            [(True, False), (True, False), (False, True)],
        )
        with self.assertRaisesRegex(TypeError, "must be True or False"):
            cf.Prompt("t", reuse_answer="no")

    def test_run_from_old_code_finds_its_shared_answers(self):
        _context.execution().job.old_run = True
        for reuse_answer in (True, False):
            cf.Prompt("{a}", reuse_answer=reuse_answer).submit(a={"x", "y"})
        shared, unshared = self.sent("submit_input")
        self.assertEqual(unshared["former_key"], shared["key"])
        self.assertEqual(unshared.get("alias"), shared.get("alias"))

    def test_copies(self):
        prompt = cf.Prompt("t")
        prompt.with_key("k").with_actions("a", "b").with_requires({"x": True}).with_initial(
            None
        ).submit()
        prompt.submit()
        changed, plain = self.sent("submit_input")
        self.assertEqual(
            changed,
            {
                "template": "t",
                "key": "k",
                "actions": ["a", "b"],
                "requires": {"x": ["true"]},
                "initial": None,
                "unshared": True,
            },
        )
        self.assertEqual(
            plain, {"template": "t", "key": hashlib.sha256(b"t").hexdigest()[:16], "unshared": True}
        )

    def test_keys_depend_on_content(self):
        keys = []
        big = {i: "x" for i in range(20000)}
        for data in (
            b"a",
            b"a",
            b"b",
            "x" * 70000,
            "x" * 70000,
            "y" * 70000,
            {1: 2, 3: 4},
            {3: 4, 1: 2},
            big,
            dict(reversed(big.items())),
        ):
            cf.Prompt("{d}").submit(d=data)
            keys.append(self.sent("submit_input")[-1]["key"])
        self.assertEqual([keys.index(key) for key in keys], [0, 0, 2, 3, 3, 5, 6, 6, 8, 8])

    def test_legacy_keys(self):
        """Prompts that were submitted before an upgrade are found under their old keys."""
        for value, key in [
            ("Joe", "e4ec21d5c6bd382b"),
            ([1, [2]], "be8216f4705d9440"),
            ((1, 2), "381f911d95926c06"),
            ({"b": 1, "a": {"z": 2, "y": [{"k": 1, "c": 2}]}}, "524d74100d48662b"),
            ({2: 1, 10: 3}, "75134488f1613ef6"),
            ({"it's": 1, 'a"b': 2, "b": 3}, "39beecf127f41c22"),
            ({1, 2, 30}, "8e75aae3ca7a3b3f"),
            (b"bytes", "91e38afc29186cec"),
            (datetime.date(2026, 1, 2), "b09ba48d138b3b21"),
            ("x" * 70000, "f3a8e6417dc0b39e"),
            ({i: "x" for i in range(20000, 0, -1)}, "22605f3e275a54fd"),
        ]:
            cf.Prompt("Go {a} {b}?", str, title="T", actions=("Y", "N"), reuse_answer=True).submit(
                b=value, a=1
            )
            self.assertEqual(self.sent("submit_input")[-1]["former_key"], key, repr(value)[:50])
        value = uuid.SafeUUID.safe  # older versions stored objects as fragment files
        cf.Prompt("{a}", reuse_answer=True).submit(a=value)
        data = pickle.dumps(value)
        fragment = [
            "fragment",
            "pickle",
            hashlib.sha256(data).hexdigest(),
            len(data),
            {"type": "SafeUUID"},
        ]
        content = {
            "type": "inline",
            "format": "json",
            "value": {"type": "ref", "index": 0},
            "references": [fragment],
        }
        text = "{a}" + json.dumps({"a": content}, sort_keys=True)
        self.assertEqual(
            self.sent("submit_input")[-1]["former_key"],
            hashlib.sha256(text.encode()).hexdigest()[:16],
        )

    def test_models(self):
        for model, schema in [
            (str, {"type": "string"}),
            (int, {"type": "integer"}),
            (float, {"type": "number"}),
            (bool, {"type": "boolean"}),
            (datetime.date, {"type": "string", "format": "date"}),
            (datetime.time, {"type": "string", "format": "time"}),
            (datetime.datetime, {"type": "string", "format": "date-time"}),
        ]:
            cf.Prompt("t", model).submit()
            self.assertEqual(json.loads(self.sent("submit_input")[-1]["schema"]), schema)
        for schema, text in [({"a": 1}, '{"a": 1}'), ('{"b":2}', '{"b":2}')]:
            cf.Prompt("t", schema=schema).submit()
            self.assertEqual(self.sent("submit_input")[-1]["schema"], text)
        with self.assertRaisesRegex(TypeError, "the model of a prompt must have model_json_schema"):
            cf.Prompt("t", list)

    def test_calls_wait_for_the_answer(self):
        self.handlers["select"] = lambda params: outcome(value={"x": 1})
        self.assertEqual(cf.Prompt("t", Answer)().values, {"x": 1})
