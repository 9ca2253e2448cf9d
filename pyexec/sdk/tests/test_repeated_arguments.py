"""Content that many calls share is written once, wherever it is in their arguments."""

import collections
import dataclasses
import hashlib
import os
import random
from pathlib import Path
from unittest import mock

from coflux._base import _json, _wire
from coflux._calls import _identity
from coflux._execution import _context
from coflux._serialization import _repeats
from test_value_layouts import LayoutTest, has_graph, key, load_as_older_version

SEEDS = range(int(os.environ.get("COFLUX_VALUE_SEEDS", 40)))
SIZE = 300_000

Pair = collections.namedtuple("Pair", "shared own")


@dataclasses.dataclass
class Box:
    shared: object
    own: object = None


class Forgetful(Box):
    def __getstate__(self):
        return {"own": self.own}


def text(rng, length):
    return rng.randbytes(length // 2).hex()


PAYLOADS = {
    "string": lambda rng: text(rng, SIZE),
    "large string": lambda rng: text(rng, 4 * SIZE),
    "bytes": lambda rng: rng.randbytes(SIZE),
    "rows": lambda rng: [{"id": n, "text": text(rng, 1000)} for n in range(SIZE // 1000)],
    "mapping": lambda rng: {text(rng, 1000): float("inf") for _ in range(SIZE // 1000)},
    "named tuples": lambda rng: [Pair(text(rng, 1000), n) for n in range(SIZE // 1000)],
    "tiny objects": lambda rng: [Box(rng.randbytes(1000)) for _ in range(SIZE // 1000)],
    "small objects": lambda rng: {n: Box(rng.randbytes(SIZE // 10)) for n in range(10)},
}

WRAPPERS = {
    "args": lambda shared, own: (own, shared),
    "kwargs": lambda shared, own: {"z": own, "a": shared},
    "sorted kwargs": lambda shared, own: {"a": shared, "z": own},
    "batch": lambda shared, own: [[shared, own], [shared, -own]],
    "named tuple": Pair,
    "object": Box,
    "whole pickle": lambda shared, own: [shared, *(Box(own) for _ in range(33))],
}


def node_key(wire):
    """Returns what the scheduler hashes, the canonical key, and the hash of a map's item."""
    own, json, canonical, references = key(wire)
    content = own or hashlib.sha256(_json.dumps(json)).hexdigest()
    return content, canonical, references, _identity.hash_arguments([wire])


def content(wire):
    """Returns the JSON and the files of a wire value."""
    return [_json.dumps(_wire.plain(wire)), *(Path(r[2]).read_bytes() for r in wire["references"])]


class RepeatedArgumentsTest(LayoutTest):
    def setUp(self):
        super().setUp()
        _repeats._fingerprints.clear()

    def written(self, context):
        stats = [
            entry.stat(follow_symlinks=False) for entry in os.scandir(context.values.directory)
        ]
        return sum({stat.st_ino: stat.st_size for stat in stats}.values())

    def test_generated_shapes(self):
        for seed in SEEDS:
            rng = random.Random(seed)
            payload = [*PAYLOADS][seed % len(PAYLOADS)]
            wrappers = rng.choices([*WRAPPERS], k=rng.randrange(3))
            with self.subTest(seed=seed, payload=payload, wrappers=wrappers):
                self.check_shape(PAYLOADS[payload](rng), wrappers, canonical=rng.random() < 0.5)

    def check_shape(self, shared, wrappers, canonical):
        sender, unsplit = self.new_context(), self.new_context()
        unsplit.has_secrets = True
        os.makedirs(sender.values.directory, exist_ok=True)
        for own in range(1, 5):
            value, before = shared, self.written(sender)
            for name in wrappers:
                value = WRAPPERS[name](value, own)
            (wire,) = sender.values.serialize_call([value], "", canonical)
        self.assertLess(self.written(sender) - before + len(_json.dumps(wire)), SIZE / 10)
        self.assertTrue(self.receive([wire]) == [value])
        if has_graph(wire):
            self.assertTrue(load_as_older_version(wire) == value)
        self.assertEqual(
            node_key(wire), node_key(*unsplit.values.serialize_call([value], "", canonical))
        )

    def test_changed_argument_arrives_changed(self):
        for name, wrap in WRAPPERS.items():
            for row in (list, lambda cells: Box(cells * 8)):
                rows = [row([text(random.Random(n), 1000)]) for n in range(100)]
                for own in range(1, 7):
                    if own > 3:
                        getattr(rows[50], "shared", rows[50])[0] = str(own)
                    self.assertTrue(self.call(wrap(rows, own)) == [wrap(rows, own)], name)

    def test_equal_fingerprints_do_not_mix_up_arguments(self):
        with mock.patch.object(_repeats, "hash", create=True, return_value=1):
            for own in range(3):
                value = (str(own) * SIZE, bytes([own]) * SIZE)
                self.assertTrue(self.call(value) == [value])

    def test_repeating_the_calls_does_not_write_each_one(self):
        shared = "a" * SIZE
        for own in [*range(10)] * 2:
            self.sender.values.serialize_call([(shared, own)], "", False)
        self.assertLess(self.written(self.sender), 3.5 * SIZE)

    def test_identity_is_kept(self):
        rows = [[text(random.Random(n), 1000)] for n in range(100)]
        for own in range(3):
            (got, first, _), box = self.call((rows, rows[0], own), Box(rows[1], own))
            self.assertIs(got[0], first)
            self.assertIs(got[1], box.shared)
            (box,) = self.call(Box(rows, [rows[2], own]))
            self.assertIs(box.shared[2], box.own[0])

    def test_omitted_attribute_is_not_sent(self):
        hidden = "hidden" * SIZE
        for own in range(3):
            self.call((hidden, own))
            (wire,) = self.sender.values.serialize_call(
                [Forgetful(hidden, str(own) * SIZE)], "", False
            )
            self.assertFalse(any(b"hidden" in data for data in content(wire)))

    def test_json_is_complete_for_other_readers(self):
        shared = "shared" * SIZE
        self.call((shared, 0))
        (wire,) = _context.keeping_json(self.sender.values.serialize_call, [(shared, 1)], "", False)
        self.assertEqual(wire["references"], [])

    def test_json_is_complete_once_a_secret_has_arrived(self):
        shared = "s3cret" * SIZE
        self.call((shared, 0))
        self.sender.values.deserialize({"type": "inline", "value": "s3cret", "secret": True})
        for context in (self.sender, self.new_context(layouts=False)):
            (wire,) = context.values.serialize_call([(shared, 1)], "", False)
            self.assertEqual([b"s3cret" in data for data in content(wire)], [True])
