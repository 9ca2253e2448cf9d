"""Detecting the blocks that a function skips when it resumes from a checkpoint."""

import os
import tempfile
import textwrap
import unittest

from coflux._durable import _loops

# Maps a function body to the state of call() after the checkpoint write: done, maybe or replayed.
CASES = {
    "while done.get() < 4:\n  call()\n  done.set(1)": "done",
    "n = done.get()\nwhile n < 4:\n  call()\n  n += 1\n  done.set(n)": "done",
    "total = 0\nwhile done.get() < 4:\n  total += call()\n  done.set(1)": "done",
    "while True:\n  call()\n  if done.get() > 3:\n    break\n  done.set(1)": "done",
    "while True:\n  page = call(done.get())\n  done.set(page)": "done",
    "state.load(done.get())\nwhile state.position < 4:\n  call()\n  done.set(1)": "done",
    "for i in range(done.get(), 4):\n  call()\n  done.set(i + 1)": "done",
    "rest = amounts[done.get():]\nfor amount in rest:\n  call(amount)\n  done.set(1)": "done",
    "for x in xs:\n  if x in done.get():\n    continue\n  call()\n  done.set(1)": "done",
    "for x in xs:\n  if x not in done.get():\n    call()\n    done.set(1)": "done",
    "if done.get() < 4:\n  call()\n  done.set(1)\n  suspend(1)": "done",
    "if done.get() > 3:\n  return\ncall()\ndone.set(1)\ncoflux.suspend(1)": "done",
    "if not done.get():\n  call()\n  done.set(True)": "maybe",
    "i = 0\nwhile i < 9 and done.get() < 1:\n  call(i)\n  i += 1\n  done.set(1)": "maybe",
    "if done.get() < 9:\n  if call().poll():\n    return\n  done.set(1)\n  suspend(1)": "maybe",
    "start = done.get()\ncall()\nfor i in range(start, 4):\n  done.set(i)": "replayed",
    "for x in xs:\n  call(x)\n  if x in done.get():\n    continue\n  done.set(1)": "replayed",
    "for x in self.items:\n  call(x)\n  self.done.set(self.done.get() + 1)": "replayed",
    "best = done.get()\nfor i in range(4):\n  score = call(i)\n  if score > best:\n    done.set(score)": "replayed",
    "while queue:\n  call(queue.pop())\n  done.set(done.get() + 1)": "replayed",
    "while True:\n  call()\n  print(done.get())\n  done.set(1)": "replayed",
    "for i in range(3): call(); done.set(done.get() + 1)": "replayed",
    "for i in range(done.get(), 3): call(); done.set(i + 1)": "done",
    "for x in islice(rest(done.get()), 3):\n  call()\n  done.set(1)": "maybe",
    "for i, x in enumerate(xs):\n  if i < done.get():\n    continue\n  call(x)\n  done.set(i + 1)": "done",
    "for x in xs:\n  if done.get() + x < 1000:\n    call(x)\n    done.set(1)": "maybe",
    "for x in xs:\n  if done.get() > 1000:\n    continue\n  call(x)\n  done.set(1)": "maybe",
    "while queue and done.get() < 1000:\n  call(queue.pop())\n  done.set(1)": "maybe",
    "i = 0\nwhile done.get() < 1000:\n  call(xs[i])\n  i += 1\n  done.set(1)": "maybe",
    "n = done.get()\ncall()\ndone.set(n + 1)": "replayed",
}


class LoopsTest(unittest.TestCase):
    def test_blocks(self):
        with tempfile.TemporaryDirectory() as directory:
            for number, (body, want) in enumerate(CASES.items()):
                path, source = (
                    os.path.join(directory, f"{number}.py"),
                    f"def f{number}():\n" + textwrap.indent(body, "  "),
                )
                with open(path, "w") as file:
                    file.write(source)
                namespace = {}
                exec(compile(source, path, "exec"), namespace)
                reads, (write,), (call,) = (
                    [n for n, line in enumerate(source.splitlines(), 1) if part in line]
                    for part in (".get()", ".set(", "call(")
                )
                blocks, _ = _loops.blocks(
                    namespace[f"f{number}"].__code__,
                    write,
                    frozenset(reads),
                    frozenset(reads),
                    frozenset([call]),
                    False,
                )
                got = next(
                    (
                        "done" if block.certain else "maybe"
                        for block in sorted(blocks, key=lambda block: not block.certain)
                        if block.first <= call <= block.last
                    ),
                    "replayed",
                )
                with self.subTest(body):
                    self.assertEqual(got, want)

    def test_without_source_nothing_is_certain(self):
        blocks, _ = _loops.blocks(
            compile("pass", "<string>", "exec"),
            1,
            frozenset([1]),
            frozenset([1]),
            frozenset(),
            False,
        )
        self.assertEqual([block.certain for block in blocks], [False])
