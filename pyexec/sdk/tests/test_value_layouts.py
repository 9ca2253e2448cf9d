"""Values keep their shared objects, and large ones are written once, with unchanged keys."""

import base64
import collections
import glob
import hashlib
import importlib.util
import io
import json
import os
import pickle
import tempfile
import tracemalloc
import typing
import unittest
from pathlib import Path
from unittest import mock

from object_graphs import Node, generate, numpy, structure

from coflux._base import _wire
from coflux._calls import _identity
from coflux._client import _packer
from coflux._parallel import _snapshots
from coflux._runtime._executing import _batch
from fake_engine import new_context
from coflux._serialization import _blobs, _buffers, _copies
from coflux._values import _codec

SEEDS = range(int(os.environ.get("COFLUX_VALUE_SEEDS", 120)))
MIB = 1 << 20

Wide = collections.namedtuple("Wide", [f"{'setting_' * 8}{n}" for n in range(50)])


def needs(*packages):
    return unittest.skipUnless(all(map(importlib.util.find_spec, packages)), f"needs {packages}")


def key(wire):
    """Returns what scheduler/query/keys.go hashes, and the canonical key."""
    references = [r for r in wire["references"] if not _wire.layout(r).get("extra")]
    if references and references[-1][1] == "exact":
        references.pop()
    parts = [
        (
            r[1],
            _wire.layout(r).get("key") or hashlib.sha256(Path(r[2]).read_bytes()).hexdigest(),
            r[4].get("type"),
        )
        for r in references
    ]
    return wire.get("key"), _wire.plain(wire), wire.get("canonical", "").partition(" ")[0], parts


def load_as_older_version(wire):
    """Loads a lossless pickle without any knowledge of layouts."""

    class Unpickler(pickle.Unpickler):
        def persistent_load(self, index):
            _, format, path, _, metadata = wire["references"][index]
            data = Path(path).read_bytes()
            if format == "pickle":
                return pickle.loads(data)
            return bytearray(data) if metadata.get("type") == "bytearray" else data

    return Unpickler(io.BytesIO(Path(wire["references"][-1][2]).read_bytes())).load()


def has_graph(wire):
    return bool(wire["references"] and _wire.layout(wire["references"][-1]).get("graph"))


class LayoutTest(unittest.TestCase):
    def setUp(self):
        self.sender, self.receiver = self.new_context(), self.new_context()

    def new_context(self, layouts=True):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        context = new_context(None, directory.name)
        context.job.layouts = layouts
        context.logs.log = mock.Mock()
        return context

    def receive(self, wires):
        wires, graphs = json.loads(json.dumps(wires)), {}
        for wire in wires:
            for reference in wire["references"]:
                reference[2] = os.path.realpath(reference[2])
        return [self.receiver.values.deserialize(wire, graphs) for wire in wires]

    def call(self, *arguments):
        return self.receive(self.sender.values.serialize_call(arguments, "", False))

    def written(self, context):
        return sum(
            entry.stat(follow_symlinks=False).st_size
            for entry in os.scandir(context.values.directory)
        )


class SharedObjectsTest(LayoutTest):
    def test_generated_graphs_arrive_as_in_one_pickle(self):
        older = self.new_context(layouts=False)
        for seed in SEEDS:
            with self.subTest(seed=seed):
                values = generate(seed)
                expected = structure(pickle.loads(pickle.dumps(values)))
                self.assertEqual(structure(self.call(*values)), expected)
                wires = self.sender.values.serialize_call(values, "", True)
                self.assertEqual(structure(self.receive(wires)), expected)
                separate = [older.values.serialize(v, keyed=True, canonical=True) for v in values]
                self.assertEqual([*map(key, wires)], [*map(key, separate)])
                for context in (self.sender, older):
                    result = context.values.serialize(values)
                    self.assertEqual(structure(self.receive([result])[0]), expected)
                for wire, value in zip(wires, values):
                    if has_graph(wire):
                        self.assertEqual(structure(load_as_older_version(wire)), structure(value))

    def test_sending_a_class_does_not_modify_it(self):
        before = set(vars(typing.SupportsRound))
        self.call(Node([typing.SupportsRound]))
        self.assertEqual(set(vars(typing.SupportsRound)), before)

    def test_json_is_copied(self):
        rows = [{"a": 1}, bytearray(3)]
        wires = self.sender.values.serialize_call([rows, rows, Node([])], "", False)
        self.assertFalse(any(map(has_graph, wires)))
        first, second, _ = self.receive(wires)
        self.assertIsNot(first, second)

    def test_replacing_an_argument_keeps_the_others_shared(self):
        parameters = []
        wires = self.sender.values.serialize_call(
            [parameters, Node(parameters), Node(parameters)], "", True
        )
        replaced, model, optimizer = self.receive([self.sender.values.serialize([1]), *wires[1:]])
        self.assertEqual(replaced, [1])
        self.assertIs(model.children, optimizer.children)

    def test_graph_does_not_prevent_conversion_by_annotations(self):
        wire = self.sender.values.serialize({"a": Node(parameters := []), "b": Node(parameters)})
        self.assertTrue(has_graph(wire))
        self.assertFalse(_wire.is_exact(wire))

    def test_older_mesh_warns_once(self):
        older, node = self.new_context(layouts=False), Node([])
        for _ in range(2):
            wires = older.values.serialize_call([node, Node([node])], "train() was given", False)
        self.assertNotIn("layout", json.dumps([[r[4] for r in w["references"]] for w in wires]))
        older.logs.log.assert_called_once()
        self.assertIn("train() was given objects that refer", older.logs.log.call_args.args[1])

    def test_json_text_stays_out_of_parts(self):
        """The node encrypts only the JSON and the graph of a value with a secret."""
        node, self.sender.has_secrets = Node([bytes(MIB)]), True
        wires = self.sender.values.serialize_call([("s3cret" * MIB, node), Node([node])], "", False)
        for wire in wires:
            self.assertNotIn(b"s3cret", base64.b64decode(wire.get("exact", "")))
            for reference in wire["references"][:-1]:
                self.assertFalse(b"s3cret" in Path(reference[2]).read_bytes())

    def test_small_pickle_stays_inline_where_the_node_looks_for_secrets(self):
        wire = self.sender.values.serialize(Wide(*range(50)))
        self.assertLessEqual(len(wire["exact"]), 4096)
        self.assertIn(b"setting_49", Path(wire["references"][-1][2]).read_bytes())

    def test_dict_that_a_client_splits(self):
        rows = {"rows": list(range(10_000))}
        wires = _codec.serialize_all(
            [rows, Node(rows)],
            self.sender.values.directory,
            storage=self.sender.values,
            is_call=True,
            prepare=_packer._separate_large_items,
        )
        got, node = self.receive(wires)
        self.assertIs(node.children, got)

    def test_batch_shares_what_a_step_shares(self):
        rows = [[1]]
        for other in (Node([]), Node(rows), Node(rows[0]), {}):
            arguments = [rows, rows, other]
            copies = _batch._isolate_arguments(_copies.Copier(None), arguments)
            self.assertEqual(structure(copies), structure(self.call(*arguments)))

    def test_identity_does_not_depend_on_the_order_of_a_large_dict(self):
        rows = {str(number): number for number in range(130_000)}
        hashes = {
            _identity.hash_values(self.sender.values, [{"rows": value}], False)
            for value in (rows, dict(reversed(rows.items())))
        }
        self.assertEqual(len(hashes), 1)
        self.sender.values.files.close()
        self.assertEqual(os.listdir(self.sender.values.directory), [])


class WrittenOnceTest(LayoutTest):
    def test_items_that_refer_to_one_large_object(self):
        owner = Node([os.urandom(MIB)])
        first = Node([owner])
        self.call([first, first, *(Node([owner, number]) for number in range(14))])
        self.assertLess(self.written(self.sender), 3.5 * MIB)

    def test_any_type(self):
        forest = Node([os.urandom(1024) for _ in range(2048)])
        for value in (os.urandom(2 * MIB), os.urandom(MIB).hex(), forest):
            context = self.new_context()
            for index in range(5):
                context.values.serialize_call([value, index], "", False)
            self.assertLess(self.written(context), 2.4 * MIB)

    def test_sweep_with_a_small_object_that_varies(self):
        settings = {}
        forest = Node([settings, *(os.urandom(1024) for _ in range(2048))])
        model = Node([os.urandom(2 * MIB)])
        for rate in range(5):
            got, trial = self.call(forest, Node([settings, rate]))
            self.assertIs(got.children[0], trial.children[0])
            got, optimizer = self.call(model, Node([model, rate]))
            self.assertIs(got, optimizer.children[0])
        self.assertLess(self.written(self.sender), 6.5 * MIB)  # the forest also with its settings

    def test_batches(self):
        forest = Node([os.urandom(2 * MIB)])
        for first in range(5):
            (batch,) = self.call([[forest, first], [forest, -first]])
            self.assertEqual((batch[0][0].children, batch[1][1]), (forest.children, -first))
        self.assertLess(self.written(self.sender), 2.4 * MIB)

    def test_changed_value_arrives_changed(self):
        data = bytearray(2 * MIB)
        for position in (0, MIB, -1):
            data[position] = 1
            self.assertTrue(self.call(data) == [data])

    def test_files_are_removed_once_the_node_has_read_them(self):
        with mock.patch.object(_blobs, "MAX_FILES", 2):
            unread = json.loads(json.dumps(self.sender.values.serialize(b"x" * MIB)))
            for number in range(12):
                os.unlink(self.sender.values.serialize(bytes([number]) * MIB)["references"][0][2])
        self.assertLessEqual(len(glob.glob(f"{self.sender.values.directory}/*.blob")), 4)
        self.assertTrue(_codec.deserialize(unread) == b"x" * MIB)


@needs("numpy")
class ArrayTest(LayoutTest):
    def test_kinds_of_arrays(self):
        base = numpy.arange(600_000.0).reshape(600, 1000)
        read_only = base.view()
        read_only.flags.writeable = False
        older = self.new_context(layouts=False)
        for number, array in enumerate([
            base, base.T, base[::2, ::-1], read_only, base.astype(">i4"), base.astype("M8[s]"),
            base.view("i4,f4"), base[:100].astype("U8"), base[:200].astype(object),
            base.reshape(60, 10, 1000).transpose(1, 0, 2), numpy.ma.masked_less(base, 5),
        ]):  # fmt: skip
            with self.subTest(number):
                value = Node([array, read_only[0]])
                wires = self.sender.values.serialize_call([value], "", True)
                with mock.patch.object(_buffers, "is_large_ndarray", return_value=False):
                    (before,) = older.values.serialize_call([value], "", True)
                self.assertEqual(key(wires[0]), key(before))
                expected = pickle.loads(pickle.dumps(value, 4)).children
                for got, want in zip(self.receive(wires)[0].children, expected):
                    self.assertEqual(
                        (type(got), got.dtype, got.strides), (type(want), want.dtype, want.strides)
                    )
                    self.assertTrue((got == want).all() and got.flags.writeable)

    def test_writes_reach_neither_the_file_nor_an_equal_array(self):
        wires = self.sender.values.serialize_call([numpy.zeros(MIB), numpy.zeros(MIB)], "", False)
        for limit in (0, 100):
            with mock.patch.object(_blobs, "MAX_MAPPINGS", limit):
                first, second = self.receive(wires)
            first += 1
            self.assertEqual((first[0], second[0]), (1, 0))

    def test_passing_on_writes_nothing_until_it_changes(self):
        (array,) = self.call(numpy.ones(MIB))
        self.receiver.values.serialize({"inside": Node([array])})
        self.assertLess(self.written(self.receiver), 4096)
        array[-1] = 2
        self.assertEqual(_codec.deserialize(self.receiver.values.serialize(array))[-1], 2)

    def test_copy_with_a_full_disk(self):
        array = numpy.ones(MIB)
        with mock.patch.object(self.sender.values, "store_blob", side_effect=OSError("no space")):
            copy, _ = _batch._isolate(_copies.Copier(self.sender.values), array)
        self.assertFalse(numpy.shares_memory(copy, array))

    def test_no_copy_in_memory(self):
        array = numpy.ones(2 * MIB)
        self.sender.values.serialize_call([numpy.ones(MIB)], "", True)  # imports modules
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        self.receive(self.sender.values.serialize_call([{"x": array}, Node([array])], "", True))
        self.assertLess(tracemalloc.get_traced_memory()[1], 0.3 * array.nbytes)

    @needs("pandas", "pyarrow")
    def test_pandas(self):
        import pandas

        frame = pandas.DataFrame({"a": numpy.arange(200_000.0)})
        frame = frame.assign(s=frame.a.astype(str), t=pandas.to_datetime(frame.a, utc=True))
        wires = self.sender.values.serialize_call([frame, frame.a, frame.iloc[5:9]], "", True)
        older = self.new_context(layouts=False).values.serialize_call(
            [frame, frame.a, frame.iloc[5:9]], "", True
        )
        self.assertEqual([*map(key, wires)], [*map(key, older)])
        got, column, rows = self.receive(wires)
        self.assertTrue(got.equals(frame) and rows.equals(frame.iloc[5:9]))
        self.assertTrue(load_as_older_version(wires[0]).equals(frame))
        got.loc[0, "a"] = -1
        self.assertEqual(column[0], 0)

    @needs("pandas")
    def test_frames_with_a_common_column_stay_independent(self):
        import pandas

        for dtype in ("category", "Int64"):
            frame, settings = pandas.DataFrame({"a": [1, 2]}, dtype=dtype), {}
            arguments = Node([frame, settings]), Node([frame.assign(b=1), settings, frame])
            batched = _batch._isolate_arguments(_copies.Copier(None), arguments)
            for first, second in (self.call(*arguments), batched):
                first.children[0].loc[0, "a"] = 2
                self.assertEqual(second.children[0].a.tolist(), [1, 2])
                self.assertIs(first.children[0], second.children[2])

    @needs("pandas")
    def test_column_and_index_of_a_large_frame_stay_independent(self):
        import pandas

        for rows in (2, MIB):
            frame = pandas.DataFrame({"a": numpy.arange(rows) % 2}, dtype="category")
            edited, column, indexed = self.call(
                Node(frame), Node(frame.a), Node(frame.set_index("a"))
            )
            edited.children.iloc[0, 0] = 1
            self.assertEqual((column.children.iloc[0], indexed.children.index[0]), (0, 0))

    @needs("pandas")
    def test_index_of_a_column_stays_independent(self):
        import pandas

        for dtype in ("str", "Int64", "category", "int64", "datetime64[ns, UTC]"):
            frame = pandas.DataFrame({"a": [10, 20]}).astype(dtype)
            index = pandas.Index(frame.a)
            levels = pandas.MultiIndex([index], [[0, 1]])
            for other in (index, frame.set_index("a").index, levels):
                for step in (1, -1):
                    pair = (Node(frame), Node(other))[::step]
                    batched = _batch._isolate_arguments(_copies.Copier(None), pair)
                    for received in (self.call(*pair), self.call(pair)[0], batched):
                        edited, got = (node.children for node in received[::step])
                        edited.loc[0, "a"] = edited.loc[1, "a"]
                        pandas.testing.assert_index_equal(got, other)

    def test_repeated_containers_keep_their_stored_keys(self):
        for count, expected in (
            (3, None),
            (2000, "c2d033c06cbf1c520b1f963365ca6f4ba3bf4c8b832653c7d5d63fe6c7e8baa6"),
        ):
            (wire,) = self.sender.values.serialize_call([[{"a": [1]}] * count], "", True)
            self.assertEqual(wire.get("canonical"), expected)

    def test_generator_that_yields_more_than_the_window(self):
        row = {}
        with mock.patch.object(_snapshots, "_WINDOW_BYTES", 0):
            items = list(_snapshots.zip_as_yielded(((row for row[0] in range(5)), range(5))))
        self.assertEqual(items, [({0: n}, n) for n in range(5)])

    def test_generator_that_reuses_a_large_buffer(self):
        class Local:
            pass

        row, snapshots, items = Local(), _snapshots.Snapshots([0]), []
        row.array, row.function = numpy.zeros(MIB), lambda: None
        for row.array[-1] in range(3):
            items.append(snapshots.take((row,)))
        restored = [_snapshots.restore(item)[0] for item in items]
        self.assertEqual([copy.array[-1] for copy in restored], [0, 1, 2])
        self.assertIs(restored[2], row)
        self.assertEqual([*map(_snapshots.needs_large_copy, items)], [True, True, False])
        blocks = {id(block): len(block) for item in items for block in item.blocks}
        self.assertLess(sum(blocks.values()), 1.1 * row.array.nbytes)

    @needs("pyarrow")
    def test_arrow_slice_stores_only_its_rows(self):
        import pyarrow

        numbers = pyarrow.array(numpy.arange(10**14, 10**14 + 100_000))
        text = numbers.cast("string")
        table = pyarrow.table(
            {
                "n": numbers,
                "text": text,
                "view": text.cast("string_view"),
                "struct": pyarrow.StructArray.from_arrays([numbers], ["x"]),
                "list": pyarrow.ListArray.from_arrays(numpy.arange(100_001), text),
            }
        )
        for part in (table.slice(777, 100), table.to_batches(100)[3], table["text"][5:50]):
            self.assertTrue(self.call(part)[0].equals(part))
        self.assertLess(self.written(self.sender), 100_000)

    @needs("polars", "pyarrow")
    def test_polars(self):
        import polars

        numbers = polars.int_range(200_000, eager=True)
        labels = (numbers % 2).cast(polars.String)
        frame = polars.DataFrame(
            {
                "n": numbers,
                "text": (numbers + 10**15).cast(polars.String),
                "enum": labels.cast(polars.Enum(["1", "0", "unused"])),
                "category": labels.cast(polars.Categorical),
                "time": numbers.cast(polars.Datetime("ms", "Europe/Paris")),
            }
        )
        with mock.patch.object(_buffers, "MIN_POLARS_BYTES", MIB):
            wire = self.sender.values.serialize(frame)
            wide = frame.with_columns(numbers.cast(polars.Int128).alias("n"))
            self.assertEqual(self.call(wide)[0].schema, wide.schema)
        with mock.patch.dict("sys.modules", {"pyarrow.ipc": None}):
            without_arrow = self.receive([wire])[0]
        for got in (self.receive([wire])[0], without_arrow, load_as_older_version(wire)):
            self.assertTrue(got.equals(frame) and got.schema == frame.schema)
