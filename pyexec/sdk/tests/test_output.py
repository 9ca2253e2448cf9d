"""The printed output and logs of a task, as received by the engine."""

import io
import json
import logging
import os
import sys
import tempfile
import traceback
import unittest
from unittest import mock

from fake_engine import EngineTest

from coflux import _logs, _options
from coflux._runtime._monitoring import _display, _output


class OutputTest(EngineTest):
    def setUp(self):
        super().setUp()
        read, write = os.pipe()
        self.raw, self.original = (
            os.fdopen(read, "rb"),
            io.TextIOWrapper(os.fdopen(write, "wb", 0), "utf-8"),
        )
        self.stream = _output.Output(self.context, 3, self.original, "<stderr>")

    def tearDown(self):
        self.raw.close()
        self.original.close()
        super().tearDown()

    def lines(self):
        return [
            (
                line["level"],
                line["template"],
                {k: v["value"] for k, v in line.get("values", {}).items()},
            )
            for line in self.sent("log")
        ]

    def test_logging_keeps_level_and_name(self):
        for number, level in ((10, 0), (20, 2), (30, 4), (40, 5), (50, 5)):
            with self.subTest(number):
                self.received.clear()
                handler = logging.StreamHandler(self.stream)
                handler.emit(
                    logging.LogRecord("shop.prices", number, __file__, 1, "no %s", ("price",), None)
                )
                self.assertEqual(self.lines(), [(level, "no price", {"logger": "shop.prices"})])

    def test_logging_keeps_a_custom_format(self):
        handler = logging.StreamHandler(self.stream)
        handler.setFormatter(logging.Formatter(logging.BASIC_FORMAT))
        handler.emit(logging.LogRecord("shop", 40, __file__, 1, "first\nsecond", (), None))
        self.stream.write("plain\n")
        self.assertEqual(
            self.lines(), [(5, "ERROR:shop:first", {}), (5, "second", {}), (3, "plain", {})]
        )

    def test_tracebacks_omit_package_frames(self):
        try:
            _options.Retries(-1)
        except ValueError:
            logging.StreamHandler(self.stream).emit(
                logging.LogRecord("root", 40, __file__, 1, "failed", (), sys.exc_info())
            )
            traceback.print_exc(file=self.stream)
        logged = [line for _, line, _ in self.lines()]
        self.assertEqual(
            [line.split(",")[0] for line in logged if "File" in line], [f'  File "{__file__}"'] * 2
        )
        self.assertEqual([line for line in logged if "raise" in line], [])

    def test_record_does_not_continue_a_progress_bar(self):
        self.stream.write("\r 50%")
        logging.StreamHandler(self.stream).emit(
            logging.LogRecord("root", 40, __file__, 1, "bad", (), None)
        )
        self.assertEqual(self.lines(), [(3, " 50%", {}), (5, "bad", {})])

    def test_progress_replaces_its_line(self):
        cases = {
            "tqdm": (["\r 0%", "\r 50%", "\r100%", "\n"], ["100%"]),
            "trailing carriage return": (["1%\r", "2%\r", "3%\r"], ["3%"]),
            "erased": (["\r 50%", "\r    \r", "done\n"], ["done"]),
            "erased at the end": (["\r 50%", "\r    \r"], []),
            "Windows line endings": (["a\r\n", "b\r\n"], ["a", "b"]),
        }
        for name, (writes, want) in cases.items():
            with self.subTest(name), mock.patch.object(_output, "PROGRESS_INTERVAL", float("inf")):
                self.received.clear()
                for text in writes:
                    self.stream.write(text)
                    self.stream.flush()
                self.stream._send_partial_line(final=True)
                self.assertEqual([line for _, line, _ in self.lines()], want)

    def test_slow_progress_bar_is_logged_periodically(self):
        with mock.patch.object(_output, "PROGRESS_INTERVAL", 0):
            for text in ("\r 1%", "\r 2%"):
                self.stream.write(text)
                self.stream.flush()
        self.assertEqual([line for _, line, _ in self.lines()], [" 1%", " 2%"])

    def test_notebook_gets_progress_bars_at_a_limited_rate(self):
        with mock.patch.object(_display, "for_notebook", True):
            for second in range(1000):
                with mock.patch.object(_output.time, "monotonic", return_value=1 + second / 10):
                    self.stream.write(f"\r{second}")
                    self.stream.flush()
            self.stream.write("\n")
        *frames, last = self.lines()
        self.assertEqual(frames[:2], [(0, text, {"coflux_bar": 3}) for text in "05"])
        self.assertLess(len(frames), 70)
        self.assertEqual(last, (3, "999", {}))

    def simulate_fork(self):
        """Simulates a child forked by user code, and returns the list of its writes."""
        self.addCleanup(setattr, self.context.channel, "pid", os.getpid())
        self.context.channel.pid += 1
        written = []
        for patch in (
            mock.patch.object(
                os, "write", lambda fd, data: written.append(bytes(data)) or len(data)
            ),
            mock.patch.object(_output, "_outputs", [self.stream]),
        ):
            patch.start()
            self.addCleanup(patch.stop)
        return written

    def test_forked_process_sends_each_message_in_one_write(self):
        written = self.simulate_fork()
        print("line", 1, "ends here", file=self.stream)
        logging.StreamHandler(self.stream).emit(
            logging.LogRecord("shop", 40, __file__, 1, "two\nlines", (), None)
        )
        _logs.log_info("value {x}", x=1)
        messages = []
        for data in written:
            self.assertTrue(data.endswith(b"\n"))
            lines = [json.loads(line.removeprefix(_output.MARK)) for line in data.splitlines()]
            messages.append(
                [
                    (line["level"], line["template"], sorted(line.get("values", {})))
                    for line in lines
                ]
            )
        self.assertEqual(
            messages,
            [
                [(3, "line 1 ends here", [])],
                [(5, "two", ["logger"]), (5, "lines", [])],
                [(2, "value {x}", ["x"])],
            ],
        )

    def test_long_lines_from_a_forked_process(self):
        written = self.simulate_fork()
        self.stream.write("\x01" * 30000 + "\n")
        lines = written[0].splitlines()
        self.assertLess(max(map(len, lines)), 65536)
        self.assertEqual(
            "".join(json.loads(line.removeprefix(_output.MARK))["template"] for line in lines),
            "\x01" * 30000,
        )

    def test_forked_process_can_redirect_its_output(self):
        written = self.simulate_fork()
        with tempfile.TemporaryFile() as file:
            os.dup2(file.fileno(), self.original.fileno())
            print("into the file", file=self.stream)
        self.assertEqual(b"".join(written), b"into the file\n")

    def test_partial_lines_are_marked(self):
        for text in (".", ".", " done\nnext\n"):
            self.stream.write(text)
            self.stream.flush()
        parts = [(line["template"], line.get("open")) for line in self.sent("log")]
        self.assertEqual(parts, [(".", True), (".", True), (" done", False), ("next", None)])

    def test_newline_terminates_a_flushed_partial_line(self):
        self.stream.write("all")
        self.stream.flush()
        self.stream.write("\n\n")
        self.assertEqual(
            [(line["template"], line.get("open")) for line in self.sent("log")],
            [("all", True), ("", False)],
        )

    def test_supports_the_text_stream_interface(self):
        self.stream.reconfigure(
            encoding="utf-8", errors="replace", line_buffering=True, write_through=True
        )
        self.assertEqual(self.stream.name, sys.__stderr__.name)
        self.assertEqual(self.stream.mode, "w")


if __name__ == "__main__":
    unittest.main()
