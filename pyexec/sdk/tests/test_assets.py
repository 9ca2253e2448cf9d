"""Assets: creating and restoring them."""

import os
import pathlib
import tempfile
from unittest import mock

from fake_engine import EngineTest, Refusal

import coflux as cf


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
        self.handlers["upload_blob"] = self.upload
        self.handlers["persist_asset"] = self.persist
        self.handlers["get_asset"] = lambda params: {"entries": self.stored[params["asset_id"]]}
        self.handlers["download_blob"] = self.download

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

    def test_file_selection(self):
        all_files = {path: path for path in ("a.txt", "sub/b.json", "sub/.hidden", "sub/c")}
        full_asset = cf.asset(name="n")
        self.assertEqual(
            (self.paths(full_asset), full_asset.metadata),
            (all_files, cf.AssetMetadata("n", 4, 31)),
        )
        self.assertEqual(
            self.stored[full_asset.id]["sub/b.json"],
            ["key of sub/b.json", 10, {"type": "application/json"}],
        )
        self.assertEqual(self.stored[full_asset.id]["sub/c"], ["key of sub/c", 5, {}])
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
            (
                full_asset,
                {"match": "sub/*"},
                {path: path for path in all_files if path != "a.txt"},
            ),
            (
                {"x/y": "a.txt", "z": full_asset["sub/c"], "w/": full_asset, "no": "a.txt"},
                {"match": "[!n]*"},
                {"x/y": "a.txt", "z": "sub/c", **{f"w/{path}": path for path in all_files}},
            ),
        ]:
            with self.subTest(entries=entries, **options):
                self.assertEqual(self.paths(cf.asset(entries, **options)), want)

    def test_invalid_values_are_rejected(self):
        for entries, options, kind, text in [
            (None, {"match": "nothing"}, ValueError, "^No files found to create asset$"),
            ("absent", {}, ValueError, "^No files found to create asset$"),
            (["absent"], {}, FileNotFoundError, "absent is not a file"),
            ({"x": "sub"}, {}, FileNotFoundError, "sub is not a file"),
            ({"x": "a.txt"}, {"at": "."}, ValueError, "'at' cannot be used with a dict"),
            ({"../x": "a.txt"}, {}, ValueError, "stay inside the asset"),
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
        with self.assertRaisesRegex(ValueError, "stay inside the asset"):
            asset["a.txt"]._replace(path="../../a").restore(at="out/sub")
        self.assertFalse(os.path.exists("a"))

    def test_names_on_windows(self):
        names = {
            "..\\up.txt": ".._up.txt",
            "C:x.txt": "C_x.txt",
            "a?/r-10:00.txt": "a_/r-10_00.txt",
            "nul": "_nul",
            "aux/Com1.tar.gz": "_aux/_Com1.tar.gz",
            "b.": "b_",
            "null/é b.txt": "null/é b.txt",
        }
        asset = cf.asset(dict.fromkeys(names, "a.txt"))
        ambiguous = cf.asset({"x:": "a.txt", "X?": "a.txt"})
        with mock.patch("sys.platform", "win32"):
            restored = asset.restore(at="out")
            with self.assertRaisesRegex(ValueError, "same file on Windows"):
                ambiguous.restore(at="other")
        out = pathlib.Path.cwd() / "out"
        self.assertEqual(restored, {name: out / local for name, local in names.items()})
        self.assertFalse(os.path.exists("other"))
        self.assertEqual(asset["nul"].restore().name, "nul")

    def test_refused_upload(self):
        self.handlers["upload_blob"] = lambda params: (_ for _ in ()).throw(
            Refusal("upload_error", "the disk is full")
        )
        with self.assertRaisesRegex(RuntimeError, "^upload_error: the disk is full$"):
            cf.asset("a.txt")
