"""The client's records of what it has sent stay correct after interrupts and races."""

import hashlib
import io
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path
from unittest import mock

from coflux._client import _local_modules, _uploads


class LocalModulesTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)
        patch = mock.patch.object(sys, "path", [directory.name, *sys.path])
        patch.start()
        self.addCleanup(patch.stop)
        self.modules = _local_modules.LocalModules()

    def archived_source(self, name):
        archive, _ = self.modules.archive([name], [])
        return zipfile.ZipFile(io.BytesIO(archive.data)).read(f"{name}.py")

    def test_interrupt_leaves_no_stale_archive(self):
        (self.directory / "edited.py").write_text("1")
        self.assertEqual(self.archived_source("edited"), b"1")
        (self.directory / "edited.py").write_text("22")
        with mock.patch.object(_local_modules, "_zip", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, self.archived_source, "edited")
        self.assertEqual(self.archived_source("edited"), b"22")

    def test_module_over_the_limit_does_not_affect_later_calls(self):
        (self.directory / "huge.py").write_text("#" * (2 << 20))
        (self.directory / "tiny.py").write_text("1")
        with mock.patch.object(_local_modules, "MAX_BYTES", 1 << 20):
            self.assertRaisesRegex(
                ValueError, "too large .* because of huge", self.archived_source, "huge"
            )
            self.assertEqual(self.archived_source("tiny"), b"1")

    def test_digest_covers_only_the_modules_that_a_call_can_import(self):
        for name, source in {"static": "", "dynamic": "import importlib", "other": "1"}.items():
            (self.directory / f"{name}.py").write_text(source)

        def digests():
            return [self.modules.archive([name], [])[1] for name in ("other", "static", "dynamic")]

        before = digests()
        (self.directory / "other.py").write_text("22")
        self.assertEqual([a == b for a, b in zip(before, digests())], [False, True, False])


class UploadsTest(unittest.TestCase):
    def test_array_that_changes_while_it_is_hashed(self):
        uploads, array = _uploads.Uploads(mock.Mock()), bytearray(b"old")
        for _ in range(_uploads.COPY_AFTER - 1):
            uploads.store_array(memoryview(array))

        def hash_then_change(data, sha256=_uploads._hash):
            digest = sha256(data)
            array[:] = b"new"
            return digest

        with mock.patch.object(_uploads, "_hash", hash_then_change):
            uploads.store_array(memoryview(array))
        self.assertEqual(uploads.store_array(memoryview(array)), hashlib.sha256(b"new").hexdigest())

    def test_change_after_a_copy_was_made(self):
        for kind in (bytes, bytearray):
            uploads = _uploads.Uploads(mock.Mock())
            for last in [b"a"] * (_uploads.COPY_AFTER + 1) + [b"b"]:
                chunks = [b"head", b"", kind(bytes(100_000) + last)]
                key = hashlib.sha256(b"".join(chunks)).hexdigest()
                self.assertEqual(uploads.store_blob(chunks), key)
