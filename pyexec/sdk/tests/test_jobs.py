import json
import unittest

from coflux._client._jobs import Job

PARENT = f"00-{'1' * 32}-{'2' * 16}-01"


class JobTest(unittest.TestCase):
    def test_a_long_tracestate_loses_single_entries(self):
        for state, kept in [
            ("", ""),
            (" a=1,b=2", " a=1,b=2"),
            (f" a=1,b={'x' * 150},c=3", " a=1,c=3"),
            (f" a={'x' * 142},b=2", f" a={'x' * 142}"),
            (f" a={'x' * 143}", ""),
        ]:
            stored = Job("m", "f", [], trace=PARENT + state).dumps()
            self.assertEqual(Job.loads(stored).trace, PARENT + kept)

    def test_the_signature_is_stored_where_older_relays_accept_it(self):
        for signature in ["", "(ref,cents=)", f"({'ä' * 100})", f"({'name=,' * 100})"]:
            job = Job("m", "f", [], labels={"a": "b"}, signature=signature)
            stored = json.loads(job.dumps())
            self.assertNotIn("signature", stored)
            self.assertLessEqual(max(len(text.encode()) for text in stored["labels"].values()), 200)
            self.assertEqual(Job.loads(job.dumps()), job)

    def test_a_signature_without_room_is_reported(self):
        job = Job("m", "f", [], labels={f"l{i}": "x" for i in range(32)}, signature="(ref)")
        with self.assertWarnsRegex(UserWarning, "use at most 31 labels"):
            self.assertEqual(Job.loads(job.dumps()).labels, job.labels)
