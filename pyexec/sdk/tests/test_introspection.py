"""A task looks like its function to inspect, typing and the libraries that build on them."""

import __future__

import asyncio
import functools
import importlib.util
import inspect
import itertools
import os
import pickle
import sys
import types
import typing
import unittest
from pathlib import Path
from unittest import mock

from coflux import task, workflow
from coflux._code import _hash
from coflux._signatures import _placeholders


def needs(*names):
    return unittest.skipUnless(all(map(importlib.util.find_spec, names)), f"needs {names}")


def for_each_style(source):
    """Runs a test with a module: with def and async def, and with both kinds of annotations."""

    def decorate(test):
        def run(self):
            lazy = __future__.annotations.compiler_flag
            for keyword, flags in itertools.product(("def", "async def"), (0, lazy)):
                module = sys.modules["styled"] = types.ModuleType("styled")
                self.addCleanup(sys.modules.pop, "styled", None)
                vars(module).update(task=task, Annotated=typing.Annotated, Path=Path)
                with self.subTest(keyword=keyword, lazy=bool(flags)):
                    text = inspect.cleandoc(source).replace("DEF", keyword)
                    exec(compile(text, "styled.py", "exec", flags), vars(module))
                    test(self, module)

        return run

    return decorate


class LibraryTest(unittest.TestCase):
    @for_each_style("""
        @task
        DEF load(path: Path, n: Annotated[int, "rows"] = 1, *, dry: bool = False) -> list[Path]:
            "Loads a file."
    """)
    def test_inspect(self, module):
        for target in (module.load, module.load.with_retries(2)):
            for read in (
                typing.get_type_hints,
                functools.partial(typing.get_type_hints, include_extras=True),
                functools.partial(inspect.get_annotations, eval_str=True),
                functools.partial(inspect.signature, eval_str=True),
                lambda fn: typing.get_type_hints(functools.wraps(fn)(lambda: None)),
                inspect.getdoc,
            ):
                self.assertEqual(read(target), read(target.fn))

    @for_each_style("@task\nDEF load(): ...\n@task\nDEF rows(): yield")
    def test_decorators_and_mocks_keep_treating_it_as_synchronous(self, module):
        self.assertFalse(inspect.iscoroutinefunction(module.load))
        self.assertFalse(inspect.isgeneratorfunction(module.rows))
        self.assertFalse(inspect.isasyncgenfunction(module.rows))
        with mock.patch.object(module, "load", return_value=1):
            self.assertEqual(module.load(), 1)

    def test_getfullargspec(self):
        self.assertEqual(inspect.getfullargspec(task(needs)), inspect.getfullargspec(needs))

    def test_without_annotations(self):
        self.assertEqual(typing.get_type_hints(task(name="f")(lambda x: x)), {})

    @unittest.skipIf(sys.version_info < (3, 14), "annotations are evaluated immediately")
    @for_each_style("@task\nDEF first[T](items: list[T], later: Later) -> T: ...")
    def test_deferred_annotations(self, module):
        module.Later = int
        self.assertEqual(*map(typing.get_type_hints, (module.first, module.first.fn)))

    @needs("typer")
    @for_each_style("""
        import typer
        app = typer.Typer()
        @app.command()
        @task
        DEF load(n: Annotated[int, typer.Argument()], out: Path = typer.Option("out"),
                 truncate: bool = typer.Option(False)):
            return n, out, truncate
    """)
    def test_typer(self, module):
        run = functools.partial(module.app, standalone_mode=False)
        self.assertEqual(run(["1", "--truncate"]), (1, Path("out"), True))
        self.assertEqual([run(["1"]), module.load(1)], [(1, Path("out"), False)] * 2)

    @needs("click")
    @for_each_style("""
        import click
        @click.command()
        @click.option("--n", default=1)
        @click.pass_context
        @task
        @click.option("--truncate", is_flag=True)
        DEF load(context: click.Context, n: int, truncate: bool):
            "Loads."
            return context.command.name, context.command.help, n, truncate
    """)
    def test_click(self, module):
        self.assertEqual(
            module.load(["--n=2"], standalone_mode=False), ("load", "Loads.", 2, False)
        )

    @needs("fastapi", "httpx")
    @for_each_style("""
        import fastapi, pydantic
        app, sent = fastapi.FastAPI(), []
        class Order(pydantic.BaseModel):
            n: int
        @task
        DEF factor(times: int = fastapi.Query(2)):
            sent.append(times)
            return times
        @app.post("/")
        @task
        DEF place(order: Order, later: fastapi.BackgroundTasks, by: int = fastapi.Depends(factor)) -> Order:
            later.add_task(factor)
            return Order(n=order.n * by)
    """)
    def test_fastapi(self, module):
        import httpx

        client = httpx.AsyncClient(transport=httpx.ASGITransport(module.app))
        response = asyncio.run(client.post("http://localhost/?times=3", json={"n": "5"}))
        self.assertEqual((response.json(), module.sent), ({"n": 15}, [3, 2]))
        self.assertIn("Order", module.app.openapi()["components"]["schemas"])
        with self.assertRaisesRegex(TypeError, "missing the argument 'by'.*Depends"):
            module.place(None, None)

    @needs("pydantic")
    @for_each_style("""
        import functools, pydantic
        @task
        @pydantic.validate_call
        DEF checked(path: Path, n: int = pydantic.Field(None, alias="count")):
            return path, n
        @task
        DEF plain(path: Path, n: int = pydantic.Field(0)):
            return path, n
        wrapped = pydantic.validate_call(functools.wraps(plain)(lambda *a, **k: plain(*a, **k)))
    """)
    def test_pydantic(self, module):
        self.assertEqual(module.checked("a"), (Path("a"), None))
        adapter = module.pydantic.TypeAdapter(module.plain)
        self.assertEqual(adapter.json_schema()["required"], ["path"])
        self.assertEqual(adapter.validate_python({"path": "a", "n": "2"}), (Path("a"), 2))
        self.assertEqual([module.wrapped("a"), module.plain(Path("a"))], [(Path("a"), 0)] * 2)


@needs("typer", "fastapi")
class PlaceholderTest(unittest.TestCase):
    def setUp(self):
        import fastapi
        import pydantic
        import typer

        self.option = typer.Option
        self.kinds = typer.Option, typer.Argument, fastapi.Query, fastapi.Body, pydantic.Field

    def test_every_kind_of_parameter(self):
        for make in self.kinds:

            @task
            def f(z=1, a=make(0), /, b=make(None), c=2, *, d=make(default_factory=list), e=3):
                return a, b, d

            for kwargs in ({}, {"c": 1}, {"e": 1}):
                with self.subTest(make=make, kwargs=kwargs):
                    packed = pickle.loads(pickle.dumps(f.parameters.pack("f", (), kwargs)))
                    args, named = f._unpack(packed)
                    self.assertEqual([f(**kwargs), f.fn(*args, **named)], [(0, None, [])] * 2)
            self.assertEqual(f(1, 2, 3, d=4), (2, 3, 4))
            # Stored keys depend on this layout.
            self.assertEqual(f.parameters.pack("f", (), {}), [])
            self.assertIs(f.parameters.pack("f", (), {"b": 1})[1], f.__defaults__[1])

    def test_required(self):
        for make in self.kinds:

            def f(a=make(...), b=make(), c: bool = make(False)):
                return a, b, c

            with self.assertRaisesRegex(TypeError, "missing the argument 'b'"):
                task(f)(1)
            described = workflow(f).definition["parameters"]
            self.assertEqual(
                [(p["default"], "optional" in p) for p in described],
                [(None, False), (None, False), ("false", True)],
            )
            scheduled = workflow(schedule="0 6 * * *")(f).definition["parameters"]
            self.assertTrue(all(p["optional"] for p in scheduled))

    def test_environment_variable_is_not_ignored(self):
        @task
        def f(dry=self.option(False, envvar="DRY")):
            return dry

        self.assertIs(f(), False)
        with mock.patch.dict(os.environ, DRY="1"), self.assertRaisesRegex(TypeError, "from DRY"):
            f()

    def test_environment_variable_of_an_annotation_is_named(self):
        def f(dry=False):
            return dry

        f.__annotations__ = {"dry": typing.Annotated[bool, self.option(..., envvar="DRY")]}
        self.assertEqual(_placeholders.ignored_variables("f", f), [])
        with mock.patch.dict(os.environ, DRY="1"):
            self.assertRegex(*_placeholders.ignored_variables("f", f), "DRY is set.*'dry'")

    def test_code_hash_covers_the_value(self):
        digests = [_hash.digest(lambda n=self.option(n): n) for n in (1, 1, 2)]
        self.assertTrue(digests[0] == digests[1] != digests[2])
