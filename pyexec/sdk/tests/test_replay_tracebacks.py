"""The traceback of a failed call is the same in every attempt of a durable step."""

import asyncio
import sys
import traceback

import coflux as cf
from coflux._base._package import ROOT
from coflux._durable._history import History
from fake_engine import EngineTest


@cf.stub("m")
def charge(number):
    pass


@cf.stub("m")
async def charge_async(number):
    pass


async def format_awaited(start):
    try:
        await start()
    except ValueError:
        return traceback.format_exc()


def format_called(call):
    try:
        call()
    except ValueError:
        return traceback.format_exc()


WAITS = {
    "call": lambda: format_called(lambda: charge(1)),
    "result": lambda: format_called(lambda: charge.submit(1).result()),
    "poll": lambda: format_called(lambda: charge.submit(1).poll()),
    "map": lambda: format_called(lambda: charge.map([1, 2])),
    "imap": lambda: format_called(lambda: list(charge.imap([1, 2]))),
    "return_exceptions": lambda: "".join(
        traceback.format_exception(charge.map([1], return_exceptions=True)[0])
    ),
    "await handle": lambda: asyncio.run(format_awaited(lambda: charge.submit(1))),
    "await call": lambda: asyncio.run(format_awaited(lambda: charge_async(1))),
}


class TracebackTest(EngineTest):
    def setUp(self):
        super().setUp()
        error = {"type": "builtins.ValueError", "message": "declined"}
        self.handlers["select"] = lambda params: {"winner": 0, "status": "error", "error": error}

    def attempt(self, wait, replay):
        data = {"next_id": 1, "strict": True, "calls": replay}
        self.context.replay.history = History(self.context, data, None)
        return wait()

    def test_replay_has_the_same_text(self):
        for name, wait in WAITS.items():
            with self.subTest(name):
                first = self.attempt(wait, replay=False)
                self.assertIn("ValueError: declined", first)
                self.assertEqual(self.attempt(wait, replay=True), first)

    def test_text_does_not_depend_on_the_location_of_the_package(self):
        for name, wait in WAITS.items():
            with self.subTest(name):
                text = self.attempt(wait, replay=False)
                self.assertLessEqual(text.count(ROOT), int(sys.version_info < (3, 11)), text)

    def test_other_steps_keep_all_frames(self):
        self.assertIn("in _value", WAITS["call"]())
