"""Checkpoints: their wire messages, and the values that an attempt reads."""

import pickle
import unittest

import coflux as cf
from coflux._execution import _context
from fake_engine import EngineTest, Refusal

page = cf.Checkpoint("page", default=1)
attempts = cf.Checkpoint("attempts", default=0)


def inline(value):
    return {"type": "inline", "format": "json", "value": value, "references": []}


class CheckpointTest(EngineTest):
    def test_attempt_reads_stored_values(self):
        self.context.checkpoints.values = {
            "page": inline(4),
            "done": inline({"type": "set", "items": [1, 2]}),
        }
        self.assertEqual((page.get(), page.is_set(), cf.Checkpoint("other").get()), (4, True, None))
        self.assertEqual(cf.Checkpoint("done", default=set()).get(), {1, 2})
        self.assertEqual(self.sent("checkpoint_update"), [])

    def test_changes(self):
        self.assertEqual((page.get(), page.is_set()), (1, False))
        self.assertEqual(page.update(lambda n: n + 1), 2)
        self.assertEqual((page.get(), page.is_set()), (2, True))
        page.set(None)
        self.assertEqual((page.get(), page.is_set()), (None, True))
        page.reset()
        page.reset()
        self.assertEqual((page.get(), page.is_set()), (1, False))
        self.assertEqual(
            self.sent("checkpoint_update"),
            [{"set": {"page": inline(2)}}, {"set": {"page": inline(None)}}, {"reset": ["page"]}],
        )

    def test_flush(self):
        self.handlers["flush"] = lambda params: {}
        self.assertIsNone(cf.flush())

        def refuse(params):
            raise Refusal("flush_error", "too large")

        self.handlers["flush"] = refuse
        with self.assertRaisesRegex(RuntimeError, "flush_error: too large"):
            cf.flush()

    def test_unserializable_value_changes_nothing(self):
        with self.assertRaisesRegex(TypeError, "the checkpoint 'page'"):
            page.set(page)
        self.assertFalse(page.is_set())

    def test_use_after_the_task_returns(self):
        self.context.link.finished = True
        for use in (page.get, page.is_set, page.reset, lambda: page.set(1), cf.flush):
            with self.assertRaisesRegex(RuntimeError, "has already returned"):
                use()


class OutsideRunTest(unittest.TestCase):
    def test_names(self):
        for name in ("", "_cursor"):
            with self.assertRaises(ValueError):
                cf.Checkpoint(name)
        with self.assertRaises(TypeError):
            cf.Checkpoint(3)

    def test_checkpoint_cannot_be_pickled(self):
        with self.assertRaisesRegex(TypeError, "Pass the result of its get"):
            pickle.dumps(page)

    def test_outside_of_a_task(self):
        self.assertIsNone(_context.entered())
        for use in (page.get, page.is_set, page.reset, lambda: page.set(1), cf.flush):
            with self.assertRaisesRegex(RuntimeError, "inside a task"):
                use()

    def test_without_a_mesh(self):
        """Each call has its own checkpoints, which survive a suspension."""

        @cf.task
        def inner():
            return attempts.update(lambda n: n + 10)

        @cf.workflow
        def outer():
            if attempts.update(lambda n: n + 1) < 3:
                cf.suspend()
            cf.flush()
            return attempts.get(), inner()

        self.assertEqual(outer(), (3, 10))
        self.assertEqual(outer(), (3, 10))


if __name__ == "__main__":
    unittest.main()
