"""Prompts, assets, metrics: what is said on the wire, and what becomes of the replies."""

import datetime
import decimal
import hashlib
import json
import os
import pathlib
import pickle
import tempfile
import unittest
import uuid
from unittest import mock

from engine import EngineTest, Refusal, outcome

import coflux as cf
from coflux import _metrics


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
        self.answers["submit_input"] = lambda params: {"input_id": "R/i1"}

    def test_what_is_sent(self):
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
                "former_key": "3b9690ef1583bcdb",
                "placeholders": {"who": placeholder},
                "schema": '{"type": "object"}',
                "title": "T",
                "actions": ["Yes", "No"],
                "requires": {"team": ["a"]},
                "initial": {"x": 1},
            },
        )

    def test_unshared_answers(self):
        prompt = cf.Prompt("{a}", reuse_answer=False).with_actions("a", "b")
        with self.assertRaisesRegex(RuntimeError, "does not support reuse_answer=False"):
            prompt.submit(a=1)
        self.answers["submit_input"] = lambda params: {"input_id": "R/i1", "unshared": True}
        prompt.submit(a=1)
        self.assertEqual(
            [(sent["unshared"], "former_key" in sent) for sent in self.sent("submit_input")],
            [(True, False)] * 2,
        )
        with self.assertRaisesRegex(TypeError, "must be True or False"):
            cf.Prompt("t", reuse_answer="no")

    def test_an_answer_that_is_consumed_twice_warns_once(self):
        self.answers["select"] = lambda params: outcome(value=True)
        prompt = cf.Prompt("t")
        prompt.submit()
        handle = prompt.submit()
        handle.result(), handle.result(), handle.poll()
        self.assertEqual(self.sent("log"), [])
        prompt(), prompt(), prompt()
        [warning] = self.sent("log")
        self.assertEqual(warning["level"], 4)
        self.assertIn("reuse_answer=False", warning["template"])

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
            },
        )
        self.assertEqual(plain, {"template": "t", "key": hashlib.sha256(b"t").hexdigest()[:16]})

    def test_keys_are_of_the_content(self):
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

    def test_keys_of_the_first_format(self):
        """Questions that were asked before an upgrade are found under the keys that they got then."""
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
            cf.Prompt("Go {a} {b}?", str, title="T", actions=("Y", "N")).submit(b=value, a=1)
            self.assertEqual(self.sent("submit_input")[-1]["former_key"], key, repr(value)[:50])
        value = uuid.SafeUUID.safe  # objects were files
        cf.Prompt("{a}").submit(a=value)
        data = pickle.dumps(value)
        file = [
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
            "references": [file],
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
        self.answers["select"] = lambda params: outcome(value={"x": 1})
        self.assertEqual(cf.Prompt("t", Answer)().values, {"x": 1})


class MetricTest(EngineTest):
    def test_points(self):
        group = cf.MetricGroup("g", units="s", lower=0, upper=9)
        scale = cf.MetricScale("s", units="%", lower=1, upper=2)
        metric = cf.Metric("k", group=group, scale=scale, throttle=None)
        metric.record(1)
        metric.record(2.5, at=7)
        cf.Metric("k", group=group, scale=scale, throttle=3).record(3)  # throttle is not compared
        cf.Metric("bare").record(0)
        self.assertEqual(metric.key, "k")
        self.assertEqual(
            self.sent("define_metric"),
            [
                {
                    "key": "k",
                    "definition": {
                        "group": "g",
                        "group_units": "s",
                        "group_lower": 0,
                        "group_upper": 9,
                        "scale": "s",
                        "units": "%",
                        "lower": 1,
                        "upper": 2,
                    },
                },
                {"key": "bare", "definition": {"throttle": 10}},
            ],
        )
        self.assertEqual(
            self.sent("metric"),
            [
                {"key": "k", "value": 1},
                {"key": "k", "value": 2.5, "at": 7},
                {"key": "k", "value": 3},
                {"key": "bare", "value": 0},
            ],
        )

    def test_what_cannot_be_drawn(self):
        for value, at in [(float("nan"), None), (float("inf"), None), (1, float("nan"))]:
            cf.Metric("k").record(value, at=at)
        self.assertEqual(self.sent("metric"), [])
        cf.Metric("k").record(decimal.Decimal("1.5"))
        self.assertEqual(self.sent("metric"), [{"key": "k", "value": 1.5}])

    def test_contradictions(self):
        cf.Metric("k", group="g", scale="s").record(1)
        for metric, text in [
            (cf.Metric("k"), "Metric 'k' already defined"),
            (cf.Metric("l", group=cf.MetricGroup("g", units="x")), "Group 'g' already defined"),
            (
                cf.Metric("m", group="new", scale=cf.MetricScale("s", units="x")),
                "Scale 's' already defined",
            ),
        ]:
            with self.assertRaisesRegex(
                ValueError, f"^{text} in this execution with different configuration$"
            ):
                metric.record(1)
        # The refused one left nothing behind.
        cf.Metric("n", group=cf.MetricGroup("new", units="y")).record(1)

    @mock.patch.object(_metrics, "PROGRESS_INTERVAL", 1000)
    def test_labels(self):
        self.answers["label"] = lambda params: {}
        cf.label(customer=4711, region=" eu\n", old=None)
        self.assertEqual(
            self.said[-1], ("label", {"labels": {"customer": "4711", "region": "eu", "old": ""}})
        )
        for wrong in ("", "two\nlines", "x" * 201):
            with self.assertRaisesRegex(ValueError, "the label customer cannot be"):
                cf.label(customer=wrong)

    def test_progress(self):
        seen = []
        for item in cf.progress(x for x in "abc"):
            seen.append((item, len(self.sent("metric"))))
        self.assertEqual(seen, [("a", 0), ("b", 1), ("c", 1)])
        [defined] = self.sent("define_metric")
        self.assertEqual(
            defined,
            {"key": "progress", "definition": {"upper": 3, "progress": True, "throttle": 10}},
        )
        self.assertEqual([point["value"] for point in self.sent("metric")], [1, 3])
        for item in cf.progress([1, 2, 3, 4], "left"):
            if item == 3:
                break
        self.assertEqual([point["value"] for point in self.sent("metric")][2:], [1, 2])
        with self.assertRaisesRegex(
            TypeError, "takes the items of a loop, not 3: write `for page in progress"
        ):
            cf.progress(3, 10)


class AssetTest(EngineTest):
    def setUp(self):
        super().setUp()
        work = tempfile.TemporaryDirectory()
        self.addCleanup(work.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(work.name)
        for path in ("a.txt", "sub/b.json", "sub/.hidden", "sub/c"):
            pathlib.Path(path).parent.mkdir(exist_ok=True)
            pathlib.Path(path).write_text(path)
        self.stored = {}
        self.answers["upload_blob"] = self.upload
        self.answers["persist_asset"] = self.persist
        self.answers["get_asset"] = lambda params: {"entries": self.stored[params["asset_id"]]}
        self.answers["download_blob"] = self.download

    def upload(self, params):
        return {"blob_key": "key of " + pathlib.Path(params["source_path"]).read_text()}

    def persist(self, params):
        assert params["paths"] == []
        name = f"A{len(self.stored)}"
        self.stored[name] = entries = params["entries"]
        size = sum(entry[1] for entry in entries.values())
        return {
            "asset_id": name,
            "reference": ["asset", name, params["metadata"].get("name"), len(entries), size],
        }

    def download(self, params):
        path = pathlib.Path(params["target_path"])
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(params["blob_key"].removeprefix("key of "))
        return {}

    def paths(self, asset):
        return {
            path: entry[0].removeprefix("key of ") for path, entry in self.stored[asset.id].items()
        }

    def test_what_is_collected(self):
        everything = {path: path for path in ("a.txt", "sub/b.json", "sub/.hidden", "sub/c")}
        whole = cf.asset(name="n")
        self.assertEqual(
            (self.paths(whole), whole.metadata), (everything, cf.AssetMetadata("n", 4, 31))
        )
        self.assertEqual(
            self.stored[whole.id]["sub/b.json"],
            ["key of sub/b.json", 10, {"type": "application/json"}],
        )
        self.assertEqual(self.stored[whole.id]["sub/c"], ["key of sub/c", 5, {}])
        for entries, options, want in [
            (None, {"match": "*.json"}, {"sub/b.json": "sub/b.json"}),
            (None, {"at": "sub", "match": "[bc]*"}, {"b.json": "sub/b.json", "c": "sub/c"}),
            ("b.json", {"at": pathlib.Path("sub")}, {"b.json": "sub/b.json"}),
            (
                ["a.txt", pathlib.Path("sub/c")],
                {"match": "nothing"},
                {"a.txt": "a.txt", "sub/c": "sub/c"},
            ),
            ([os.path.abspath("sub/c")], {}, {"sub/c": "sub/c"}),
            (["../a.txt"], {"at": "sub"}, {"a.txt": "a.txt"}),
            (whole, {"match": "sub/*"}, {path: path for path in everything if path != "a.txt"}),
            (
                {"x/y": "a.txt", "z": whole["sub/c"], "w/": whole, "no": "a.txt"},
                {"match": "[!n]*"},
                {"x/y": "a.txt", "z": "sub/c", **{f"w/{path}": path for path in everything}},
            ),
        ]:
            with self.subTest(entries=entries, **options):
                self.assertEqual(self.paths(cf.asset(entries, **options)), want)

    def test_refused(self):
        for entries, options, kind, text in [
            (None, {"match": "nothing"}, ValueError, "^No files found to create asset$"),
            ("absent", {}, ValueError, "^No files found to create asset$"),
            (["absent"], {}, FileNotFoundError, "absent is not a file"),
            ({"x": "sub"}, {}, FileNotFoundError, "sub is not a file"),
            ({"x": "a.txt"}, {"at": "."}, ValueError, "'at' has no meaning with a dict"),
            ({"../x": "a.txt"}, {}, ValueError, "must not lead out of it"),
            ({"/x": "a.txt"}, {}, ValueError, "must be relative"),
            ({"x": 5}, {}, TypeError, "not 5"),
        ]:
            with self.subTest(entries=entries), self.assertRaisesRegex(kind, text):
                cf.asset(entries, **options)

    def test_reading(self):
        asset = cf.Asset(cf.asset().id, cf.AssetMetadata(None, 4, 0))
        self.assertIn("sub/c", asset)
        self.assertNotIn("c", asset)
        self.assertRaises(KeyError, lambda: asset["c"])
        self.assertEqual(sorted(entry.path for entry in asset.entries)[0], "a.txt")
        self.assertEqual(len(self.sent("get_asset")), 1)
        got = asset.restore(match="sub/*", at="out")
        self.assertEqual(got["sub/c"], pathlib.Path.cwd() / "out/sub/c")
        self.assertEqual(sorted(got), ["sub/.hidden", "sub/b.json", "sub/c"])
        self.assertEqual(got["sub/b.json"].read_text(), "sub/b.json")
        self.assertEqual(asset["a.txt"].restore(), pathlib.Path.cwd() / "a.txt")
        with self.assertRaisesRegex(ValueError, "must not lead out"):
            asset["a.txt"]._replace(path="../../a").restore()

    def test_unsupported(self):
        self.answers["upload_blob"] = lambda params: (_ for _ in ()).throw(
            Refusal("upload_error", "assets are not supported yet")
        )
        with self.assertRaisesRegex(
            NotImplementedError, "^upload_error: assets are not supported yet$"
        ):
            cf.asset("a.txt")


if __name__ == "__main__":
    unittest.main()
