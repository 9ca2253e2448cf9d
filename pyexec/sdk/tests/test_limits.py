import unittest

from coflux import task
from coflux._definitions import _limits


class LimitsTest(unittest.TestCase):
    def test_values(self):
        self.assertEqual(_limits.parse(None), {})
        self.assertEqual(
            _limits.parse({"memory": "2G", "cpu": 60, "files": 64}),
            {"memory": 2 << 30, "cpu": 60, "files": 64},
        )
        self.assertEqual(_limits.parse({"memory": 1 << 30}), {"memory": 1 << 30})
        self.assertEqual(_limits.parse({"memory": "65536K"}), {"memory": 64 << 20})

    def test_sizes_have_the_same_forms_as_in_flags(self):
        for text in ("1.5G", "1.5 GiB", "1.50gb", "1536Mi", "1536MB", "1610612736", "1610612736B"):
            with self.subTest(text):
                self.assertEqual(_limits.parse({"memory": text}), {"memory": 3 << 29})
        for text in ("", "G", ".G", "1.2.3G", "-1G", "1GG", "1610612736iB", "nan"):
            with self.subTest(text), self.assertRaisesRegex(ValueError, "or a size such as"):
                _limits.parse({"memory": text})

    def test_invalid_limits(self):
        for limits, pattern in (
            ({"disk": 1}, "unknown limit 'disk'"),
            ({"memory": "lots"}, "limits: 'memory' cannot be 'lots'"),
            ({"memory": "1M"}, "The minimum is"),
            ({"memory": 1.5}, "an integer"),
            ({"cpu": "60"}, "a duration such as"),
            ({"cpu": True}, "an integer"),
            ({"cpu": 0}, "The minimum is 1"),
            ({"files": 3}, "The minimum is 32"),
            ({"memory": "²G"}, "cannot be"),
        ):
            with self.subTest(limits):
                with self.assertRaisesRegex(ValueError, pattern):
                    _limits.parse(limits)
        with self.assertRaisesRegex(TypeError, "must be a dict"):
            _limits.parse("2G")

    def test_needs(self):
        self.assertEqual(_limits.resources(None), {})
        self.assertEqual(
            _limits.resources({"gpu": 2, "memory": "8G", "my-licence_1": 0.25}),
            {"gpu": 2, "memory": 8 << 30, "my-licence_1": 0.25},
        )
        for needs, pattern in (
            ({"gpu": 0}, "'gpu' cannot be 0. Use a number"),
            ({"gpu": 1.5}, "Use an integer, or a fraction of one GPU"),
            ({"gpu": True}, "cannot be True"),
            ({"gpu": "1"}, "cannot be '1'"),
            ({"gpu": float("nan")}, "cannot be nan"),
            (
                {"memory": "1,5G"},
                "needs: 'memory' cannot be '1,5G'. Use an integer, or a size such as '200M'",
            ),
            ({"a b": 1}, "'a b' is not a valid resource name"),
            ({"": 1}, "'' is not a valid resource name"),
        ):
            with self.subTest(needs), self.assertRaisesRegex(ValueError, pattern):
                _limits.resources(needs)
        with self.assertRaisesRegex(TypeError, "needs must be a dict"):
            task(needs=["gpu"])(lambda: None)

    def test_memory_request_is_also_a_limit(self):
        for limits, memory in ((None, 1 << 30), ({"memory": "2G"}, 2 << 30), ({"cpu": 5}, 1 << 30)):
            with self.subTest(limits):
                target = task(needs={"memory": "1G"}, limits=limits)(lambda: None)
                self.assertEqual(
                    (target.limits["memory"], target.needs), (memory, {"memory": 1 << 30})
                )

    def test_decorator(self):
        @task(limits={"cpu": 5})
        def bounded():
            return 1

        self.assertEqual(bounded.limits, {"cpu": 5})
        self.assertEqual(bounded(), 1)

    def test_invalid_concurrency_limits(self):
        for concurrency, pattern in (
            ({"db": 0}, "cannot be limited to 0. Use a positive integer"),
            ({"db": True}, "cannot be limited to True"),
            ({"": 1}, "'' is not a valid name"),
            ({"a\nb": 1}, "is not a valid name"),
            ({"{customer}": 1}, r"has \{customer\}, but the parameters of load\(\) are: table"),
            ({"{table": 1}, "the braces in '{table' are unbalanced"),
        ):
            with self.subTest(concurrency), self.assertRaisesRegex(ValueError, pattern):

                @task(concurrency=concurrency)
                def load(table): ...

        with self.assertRaisesRegex(TypeError, "concurrency must be a dict"):

            @task(concurrency=["db"])
            def other(): ...

    def test_rates(self):
        @task(rate={"api": "10/m", "{table}": "100/15m"}, concurrency={"api": 2})
        def load(table): ...

        api_limits = [
            ("api", {"limit": 2}),
            ("api", {"limit": 0, "rate": {"count": 10, "period": 60_000}}),
        ]
        self.assertEqual(
            load.shared,
            [*api_limits, ("{table}", {"limit": 0, "rate": {"count": 100, "period": 900_000}})],
        )
        for rate in (
            "10",
            "/m",
            "0/m",
            "10/0m",
            "10/w",
            "10/32d",
            "-1/m",
            "1.5/s",
            "10/m ",
            "²/m",
            10,
            None,
        ):
            with (
                self.subTest(rate),
                self.assertRaisesRegex(
                    ValueError, "rate: 'api' cannot have the rate .* such as '10/m'"
                ),
            ):

                @task(rate={"api": rate})
                def invalid(): ...

        with self.assertRaisesRegex(ValueError, r"rate: '\{x\}' has \{x\}"):

            @task(rate={"{x}": "1/s"})
            def other(): ...


if __name__ == "__main__":
    unittest.main()
