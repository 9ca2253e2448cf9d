"""Discovery warns about Django storages that tasks do not share with the web application."""

import importlib.util
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

MODULE = """
import django, pathlib
from django.conf import settings
from django.core.files.storage import FileSystemStorage
from django.db import models
BASE_DIR = pathlib.Path(__file__).parent
LOCAL = "django.core.files.storage.FileSystemStorage"
settings.configure(INSTALLED_APPS=["django.contrib.contenttypes"], {settings})
django.setup()
class Meta:
    app_label = "contenttypes"
type("Upload", (models.Model,), dict(__module__=__name__, Meta=Meta, file=models.{field}))
"""


@unittest.skipUnless(importlib.util.find_spec("django"), "needs Django")
class StorageWarnings(unittest.TestCase):
    def discover(self, settings, field):
        with tempfile.TemporaryDirectory() as directory:
            Path(directory, "shop.py").write_text(MODULE.format(settings=settings, field=field))
            path = os.pathsep.join([str(Path(__file__).parent.parent), directory])
            env = {**os.environ, "PYTHONPATH": path, "COFLUX_DEPLOYED": directory}
            command = [sys.executable, "-m", "coflux", "discover", "shop"]
            manifest = json.loads(subprocess.check_output(command, env=env))
        self.assertNotIn("errors", manifest)
        return "\n".join(manifest.get("warnings", ()))

    def test_locations(self):
        text, file = "TextField()", "FileField()"
        reports = "STORAGES={'reports': {'BACKEND': LOCAL, 'OPTIONS': {'location': 'out'}}}"
        for settings, field, want in [
            ("", text, "^$"),
            ("MEDIA_ROOT='/srv/media'", file, "^$"),
            ("STORAGES={'default': {'BACKEND': 'missing.Storage'}}", file, "^$"),
            ("MEDIA_ROOT=None", file, "^MEDIA_ROOT is not set"),
            ("MEDIA_ROOT='uploads'", text, "^MEDIA_ROOT is the relative path 'uploads'"),
            ("MEDIA_ROOT=BASE_DIR / 'media'", file, r"^MEDIA_ROOT is inside .*\(media\).*$"),
            ("MEDIA_ROOT=BASE_DIR.parent / 'media'", file, "^MEDIA_ROOT is derived from"),
            (reports, text, r'^the location of STORAGES\["reports"\] is the relative'),
            ("", "FileField(storage=FileSystemStorage('own'))", "storage of contenttypes.Upload"),
        ]:
            with self.subTest(settings=settings, field=field):
                self.assertRegex(self.discover(settings, field), want)
