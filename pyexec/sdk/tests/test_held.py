"""A serialized value reports the assets and runs that it refers to, at any depth."""

import collections
import dataclasses
import os
import pickle
import random
import tempfile
import unittest
import zlib

from object_graphs import Node, Record, Slotted

from coflux._base import _wire
from coflux._assets import Asset, AssetEntry, AssetMetadata
from coflux._handles import Execution, Input
from fake_engine import new_context
from coflux._streams import Stream

SEEDS = range(int(os.environ.get("COFLUX_VALUE_SEEDS", 200)))


@dataclasses.dataclass
class HiddenField:
    content: object = dataclasses.field(repr=False)


class Compressed:
    def __init__(self, content):
        self.content = content

    def __getstate__(self):
        return zlib.compress(pickle.dumps(self.content))


REFERENCES = [
    (lambda: Execution("Rhandle:2:1", "m", "t"), "Rhandle"),
    (lambda: Input("Rinput/i3"), "Rinput"),
    (lambda: Stream("Rstream:2_0", 1), "Rstream"),
    (lambda: Asset("Aasset", AssetMetadata(None, 1, 1)), "Aasset"),
    (lambda: AssetEntry("a", "0" * 64, 1, {}), "F" + "0" * 31),
]

CONTAINERS = [
    lambda x: [x],
    lambda x: (x, x),
    lambda x: {"x": x, "ids": list(range(2000))},
    lambda x: [x, b"." * 70_000],
    lambda x: [x, *map(Node, range(40))],
    lambda x: collections.deque([x]),
    lambda x: collections.defaultdict(list, x=x),
    lambda x: ValueError(x),
    Node,
    Slotted,
    Record,
    HiddenField,
    Compressed,
]


class HeldTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.context = new_context(None, directory.name)
        self.context.job.layouts = True

    def test_nested_references_are_reported(self):
        for seed in SEEDS:
            generator = random.Random(seed)
            create, held_id = generator.choice(REFERENCES)
            value = create()
            for wrap in generator.choices(CONTAINERS, k=generator.randint(0, 4)):
                value = wrap(value)
            argument = self.context.values.serialize_call([value, Node(1)], "", seed % 2 == 0)[0]
            for wire in (self.context.values.serialize(value), argument):
                direct = [r[1] for r in wire["references"] if r[0] != "fragment"]
                if "holds" not in wire:  # the node finds it in the JSON
                    direct.append(str(wire["value"]))
                with self.subTest(seed=seed):
                    self.assertIn(held_id, " ".join([*direct, *wire.get("holds", ())]))

    def test_value_without_references_has_an_empty_report(self):
        self.assertEqual(self.context.values.serialize(Node(1))["holds"], [])
        self.assertNotIn("holds", self.context.values.serialize([1]))

    def test_long_report_is_omitted(self):
        handles = Node([Execution(f"R{n}:1:1", "m", "t") for n in range(200)])
        self.assertNotIn("holds", self.context.values.serialize(handles))

    def test_reused_pickle_keeps_its_report(self):
        value = Node([Stream("Rstream:2_0"), os.urandom(2 << 20)])
        self.addCleanup(_wire.unchanged.reset, _wire.unchanged.set({}))
        for _ in range(2):
            wire = self.context.values.serialize_call([value], "", False)[0]
            self.assertEqual(wire["holds"], ["Rstream"])
