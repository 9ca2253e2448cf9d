"""The functions and classes of a script reach the nodes, and behave there as they do locally.

Each script checks its own results. The nodes have no packages unless a test needs some.
"""

import json
import textwrap

import pytest
from harness import Mesh

PRELUDE = """
import os, pathlib, sys
import coflux, pytest
from coflux import task, workflow
coflux.connect(progress=False)
PROJECT = pathlib.Path(os.environ["PROJECT"])
"""

SERVED = """
import coflux

@coflux.task
def apply(function, value):
    return function(value)

@coflux.workflow
def apply_twice(function, value):
    try:
        return apply(function, apply(function, value))
    except ValueError as error:
        return type(error).__name__

@coflux.workflow
def loaded():
    import sys
    new = "cloudpickle _connect _sent _packer _by_value _embedded _classes _arrays _plain_calls"
    coflux.Client
    apply(abs, -1)
    return [name for name in sys.modules if any(part in name.split(".") for part in new.split())]
"""


@pytest.fixture(scope="module")
def bare_mesh(tmp_path_factory, bare_python):
    """One node without packages, which serves the module served."""
    directory = tmp_path_factory.mktemp("served")
    (directory / "served.py").write_text(SERVED)
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))
    try:
        mesh.add_nodes(1, bare_python)
        mesh.cli("deploy", "--name", "served", cwd=directory)
        yield mesh
    finally:
        mesh.stop()


@pytest.fixture
def run(project, bare_mesh):
    """Runs a connected script, and returns its stdout."""

    def run(source, mesh=bare_mesh, **env):
        return project.run(mesh, PRELUDE + textwrap.dedent(source), env=env).stdout

    return run


def test_functions(run):
    run("""
        import contextlib, functools, multiprocessing, threading

        def traced(function):
            @functools.wraps(function)
            def wrapper(*args):
                return "traced", function(*args)
            return wrapper

        @functools.cache
        def fib(n):
            return n if n < 2 else fib(n - 1) + fib(n - 2)

        def is_even(n): return n == 0 or is_odd(n - 1)
        def is_odd(n): return n != 0 and is_even(n - 1)
        def adder(k): return lambda x: x + k

        @contextlib.contextmanager
        def scale():
            yield SCALE

        @task
        @traced
        def compute(function, n):
            with scale() as factor:
                return fib(n), is_even(n), function(n) * factor

        @task
        def factorial(n):
            return 1 if n < 2 else n * factorial(n - 1)

        @task
        def make_adder(k):
            return adder(k)

        for SCALE in (1, 2):
            assert compute(adder(1), 30) == ("traced", (832040, True, 31 * SCALE))
        assert factorial(4) == 24
        assert [add(1) for add in make_adder.map(range(3), chunksize=3)] == [1, 2, 3]

        @task
        def in_subprocess():
            with multiprocessing.get_context("fork").Pool(1) as pool:
                return pool.map(is_even, [1, 2])

        assert in_subprocess() == [False, True]

        @task
        def factorial(n):
            return "redefined"

        assert factorial(4) == "redefined"

        LOCK, REPORT = threading.Lock(), coflux.File(__file__)
        with pytest.raises(TypeError, match="uses the variable LOCK"):
            task(name="locks")(lambda: LOCK)()
        def helper(): return [LOCK for _ in "a"]
        with pytest.raises(TypeError, match="because helper uses the variable LOCK"):
            task(name="delegates")(lambda: helper())()
        with pytest.raises(TypeError, match="REPORT.*can only be sent as an argument"):
            task(name="reads")(lambda: REPORT)()
    """)


CLASSES = """
        import abc, collections, dataclasses, enum, functools, pickle, typing
        T = typing.TypeVar("T")
        K = 2

        @dataclasses.dataclass(frozen=True, slots=True)
        class Frozen:
            x: int
            def scaled(self): return Frozen(self.x * K)

        @dataclasses.dataclass(slots=True)
        class Slotted(typing.Generic[T]):
            x: T
            tags: list = dataclasses.field(default_factory=list)

        class Color(enum.Enum):
            RED = 1
            def lower(self): return self.name.lower()

        class Mode(enum.IntFlag):
            READ, WRITE = 1, 2

        class Pair(typing.NamedTuple):
            a: int
            b: Color
            def scaled(self): return self.a * K

        class Shape(abc.ABC):
            subclasses = []
            def __init_subclass__(cls): Shape.subclasses.append(cls.__name__)
            @abc.abstractmethod
            def area(self): ...
            def __eq__(self, other): return type(self) is type(other)

        class Square(Shape):
            class Side(str): pass
            @functools.cached_property
            def side(self): return K
            def area(self): return self.side ** 2

        class Bag(dict): pass

        VALUES = [
            Frozen(1), Slotted(1, ["a"]), Color.RED, Mode.READ | Mode.WRITE, Pair(1, Color.RED),
            Square(), Square.Side("s"), Bag(a=Frozen(2)), Frozen, {Frozen(1), Frozen(2)},
            collections.namedtuple("Anonymous", "a")(1),
        ]
"""

ROUND_TRIPS = """
        @task
        def echo(value):
            return value

        @task
        def check(value, index):
            assert value == VALUES[index] and type(value) is type(VALUES[index])
            return echo(value)

        @workflow(durable=True)
        def check_all(values):
            return check.map(values, range(len(values)), chunksize=3)

        def with_types(values):
            return [(value, type(value)) for value in values]

        indexes = range(len(VALUES))
        for target in (check, check.with_cache(True), check.with_memo(True)):
            assert with_types(target.map(VALUES, indexes)) == with_types(VALUES)
        assert with_types(check_all(VALUES)) == with_types(VALUES)
        assert echo.with_cache(True)(VALUES * 500) == VALUES * 500
"""


def test_classes(run):
    checks = """
        assert Shape.subclasses == ["Square"]
        K = 3
        assert (Frozen(1).scaled(), Square().area()) == (Frozen(3), 9)  # no method was replaced

        @task
        def use(frozen):
            global K
            K = 5
            assert pickle.loads(pickle.dumps(frozen)) == frozen
            return set(Shape.__abstractmethods__), echo(frozen).scaled(), Frozen(2).scaled()

        @task
        def scale(frozen):
            global K
            K = 4
            return frozen.scaled()

        assert scale(Frozen(1)) == Frozen(4)  # the class of an argument has the task's globals
        assert use(Frozen(1)) == ({"area"}, Frozen(5), Frozen(10))

        @task
        def make(k):
            class LocalClass:
                value = k
            return LocalClass()

        assert [made.value for made in make.map([1, 2, 1])] == [1, 2, 1]
    """
    run(CLASSES + ROUND_TRIPS + checks)


def test_pydantic_models(run, mesh):
    models = """
        import pydantic, typing
        T = typing.TypeVar("T")

        class Item(pydantic.BaseModel):
            name: str
            @pydantic.field_validator("name")
            @classmethod
            def strip(cls, name): return name.strip()

        class Page(pydantic.BaseModel, typing.Generic[T]):
            items: list[T]

        VALUES = [Item(name="a"), Page[Item](items=[Item(name="b")]), Page[int](items=[1]), Item]

        @task
        def parse(name):
            return Page[Item](items=[{"name": name}])

        assert parse(" c ") == Page[Item](items=[Item(name="c")])
        with pytest.raises(pydantic.ValidationError):
            parse(1)
    """
    run(models + ROUND_TRIPS, mesh)


def test_exception_classes(run):
    run("""
        import dataclasses, traceback

        @dataclasses.dataclass
        class Order:
            id: int

        class Rejected(ValueError):
            def __init__(self, order):
                super().__init__(f"order {order.id}")
                self.order = order

        @task(retries=coflux.Retries(1, backoff=(0, 0), when=KeyError))
        def ship(n):
            attempt = PROJECT / f"attempt-{n}"
            if n == 3 and not attempt.exists():
                attempt.touch()
                raise KeyError(n)
            if n % 2 == 0:
                raise Rejected(Order(n))
            return n

        @workflow
        def guarded(n):
            try:
                ship(n)
            except Rejected as error:
                return error.order, error

        order, returned = guarded(2)
        assert order == returned.order == Order(2) and type(returned) is Rejected
        with pytest.raises(Rejected) as caught:
            ship(4)
        assert "raise Rejected(Order(n))" in "".join(traceback.format_exception(caught.value))
        results = ship.map(range(6), chunksize=3, return_exceptions=True)
        assert results[1::2] == [1, 3, 5]
        assert [error.order for error in results[::2]] == [Order(0), Order(2), Order(4)]
    """)


def test_calls_share_a_process_but_no_state(run):
    run("""
        SEEN, MODEL = [], None

        class Counter:
            total = 0
            def factor(self): return FACTOR

        @task
        def count():
            import __main__
            SEEN.append(1)
            Counter.total += 1
            leaked = hasattr(Counter, "extra") or hasattr(__main__, "extra")
            Counter.extra = __main__.extra = True
            return os.getpid(), (len(SEEN), Counter.total, leaked)

        @task(reuse_process=True)
        def predict(counter):
            global MODEL
            MODEL = MODEL or os.urandom(8)
            return (os.getpid(), FACTOR), MODEL, counter.factor(), type(counter) is Counter

        FACTOR = 0
        results = [count() for _ in range(6)]
        assert len(dict(results)) < 6 and {state for _, state in results} == {(1, 1, False)}
        models = {}
        for FACTOR in (1, 2) * 4:
            process, model, *rest = predict(Counter())
            assert models.setdefault(process, model) == model and rest == [FACTOR, True]
        assert len(models) < 8
    """)


def test_cache_keys_cover_the_code(run, project):
    project.write("scaling.py", "FACTOR = 1")
    project.write("unrelated.py", "def zero(): return 0")
    source = f"""{CLASSES}
        import importlib, scaling
        WORDS = {{"a", "b", "c", "d"}}

        def helper(): return 1

        @task(cache=True)
        def compute(function, value):
            return os.urandom(8).hex(), (function(value), helper(), scaling.FACTOR, len(WORDS)), Square()

        def misses(function=lambda value: value.scaled(), value=Pair(1, Color.RED)):
            token, result, square = compute(function, value)
            assert result == compute.fn(function, value)[1] and type(square) is Square
            is_new = token not in tokens
            tokens.append(token)
            return is_new

        tokens = []
        assert misses() and not misses()
        assert misses(value=Frozen(1)) and not misses(value=Frozen(1))
        assert misses(lambda value: 1) and misses(lambda value: 2)
        Pair.scaled = lambda self: "changed"
        assert misses()
        WORDS.add("e")
        assert misses()
        def helper(): return 2
        assert misses()
        import unrelated
        assert coflux.Executor().submit(unrelated.zero).result() == 0
        assert not misses()
        (PROJECT / "scaling.py").write_text("FACTOR = 100")
        importlib.reload(scaling)
        assert misses()
        print(tokens)
    """
    tokens = []
    for seed in "12":
        project.write("scaling.py", "FACTOR = 1")
        script = project.write("same.py", PRELUDE + textwrap.dedent(source))
        launcher = f"import runpy; runpy.run_path({str(script)!r}, run_name='__main__')"
        tokens.append(run(launcher, PYTHONHASHSEED=seed))
    assert tokens[0] == tokens[1]


def test_cache_hits_in_a_new_kernel(bare_mesh, project):
    nbclient, nbformat = pytest.importorskip("nbclient"), pytest.importorskip("nbformat")
    definitions = textwrap.dedent("""
        import dataclasses

        @dataclasses.dataclass
        class Token:
            text: str

        @task(cache=True)
        def issue(previous):
            return Token(os.urandom(8).hex())

        token = issue(Token(""))
        print(type(token) is Token, token.text)
    """)
    outputs = []
    for cells in ([PRELUDE, definitions], [PRELUDE, "1", definitions, definitions]):
        notebook = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, cells)))
        nbclient.NotebookClient(notebook).execute(env=project.environment(bare_mesh))
        outputs += [cell.outputs[0].text for cell in notebook.cells if cell.source == definitions]
    assert outputs[0].startswith("True") and outputs == outputs[:1] * 3


def test_tasks_as_values(run, project):
    project.write(
        "library.py",
        """
        import coflux
        coflux.connect()

        @coflux.task
        def double(x):
            return 2 * x

        @coflux.workflow
        def apply(target, x):
            return target(double(x))
        """,
    )
    run("""
        import functools, library, coflux.shell

        @task
        def increment(x): return x + 1

        @task
        def choose(): return increment

        @workflow
        def pipeline(targets, x):
            for target in targets:
                x = target(x)
            return library.apply(targets[0], x)

        assert pipeline([increment, library.double, increment.with_retries(1)], 1) == 11
        assert choose() is increment
        assert list(increment.imap(library.double(i) for i in range(3))) == [1, 3, 5]
        with coflux.Executor() as pool:
            assert pool.submit(functools.partial(increment, 1)).result() == 2
            assert list(pool.map(library.double, [1, 2])) == [2, 4]
        coflux.shell.run(f"touch {PROJECT}/installed")
        assert (PROJECT / "installed").exists()
    """)


def test_served_code_receives_code(run):
    run("""
        import dataclasses

        @dataclasses.dataclass
        class Point:
            x: int

        class TooFar(ValueError): pass

        def step(point):
            if point.x > 5:
                raise TooFar
            return Point(point.x + 1)

        @coflux.stub("served")
        def apply(function, value): ...

        @coflux.stub("served", type="workflow")
        def apply_twice(function, value): ...

        @workflow
        def both(point):
            return apply_twice(step, apply(step, point))

        client = coflux.Client()
        assert client.submit("served/apply_twice", step, Point(0)).result() == Point(2)
        assert client.submit(apply_twice, step, Point(5)).result() == "TooFar"
        assert apply_twice(step, Point(0)) == Point(2)
        assert both(Point(0)) == Point(3)
        assert client.submit("served/loaded").result() == []
    """)


def test_features_in_sent_workflows(run):
    run("""
        import asyncio, dataclasses

        @dataclasses.dataclass
        class Row:
            n: int

        @task
        def rows(count):
            yield from map(Row, range(count))

        @task
        def shout(file: coflux.File) -> coflux.File:
            pathlib.Path("loud.txt").write_text(file.read_text().upper())
            return coflux.File("loud.txt")

        @task
        def bundle():
            pathlib.Path("a.txt").write_text("a")
            return coflux.asset()

        @task(wait=True)
        def unwrap(handle):
            return handle.result()

        @task
        async def make(n):
            return Row(n)

        @task
        def remember():
            checkpoint = coflux.Checkpoint("row")
            checkpoint.set(Row(5))
            return checkpoint.get()

        @workflow(durable=True)
        async def use_all_features(file: coflux.File):
            total = coflux.State("total", default=Row(0))
            total.set(Row(total.get().n + 1))
            coflux.sleep(0.01)
            winner, _ = coflux.select([make.submit(1)])
            return [
                list(rows(2)), shout(file).read_text(), [entry.path for entry in bundle().entries],
                unwrap(make.submit(2)), await make(3), winner.result(), total.get(),
                remember(), coflux.wait_for_event("go"),
            ]

        (PROJECT / "in.txt").write_text("quiet")
        file = coflux.File(PROJECT / "in.txt")
        assert shout(file).read_text() == "QUIET"
        assert list(rows(2)) == [Row(0), Row(1)]
        assert unwrap(make.submit(2)) == Row(2)
        assert [entry.path for entry in bundle().entries] == ["a.txt"]
        assert coflux.select([handle := make.submit(1)])[0] is handle

        async def main():
            return await make(1), await make.submit(2)

        assert asyncio.run(main()) == (Row(1), Row(2))
        client = coflux.Client()
        started = client.submit(use_all_features, str(file))
        client.send_event("go", 7)
        assert started.result() == [
            [Row(0), Row(1)], "QUIET", ["a.txt"], Row(2), Row(3), Row(1), Row(1), Row(5), 7
        ]
    """)


def test_prompt_in_a_sent_workflow(bare_mesh, project):
    source = """
        approve = coflux.Prompt("Refund {amount}?", bool)

        @workflow(durable=True)
        def refund():
            with coflux.suspense(0):
                return approve(amount=3)

        assert refund() is True
    """
    script = project.start(bare_mesh, PRELUDE + textwrap.dedent(source))
    (question,) = script.wait_for(lambda: json.loads(bare_mesh.cli("inputs", "list", "-o", "json")))
    bare_mesh.cli("inputs", "respond", question, "true")
    script.wait()


def test_durable_workflow_resumes(run):
    run("""
        import dataclasses

        @dataclasses.dataclass
        class Order:
            id: int

        @task
        def record(value):
            with open(PROJECT / "ledger", "a") as ledger:
                print(value.id, file=ledger)
            return value

        def crash_once(name):
            if not (PROJECT / name).exists():
                (PROJECT / name).touch()
                os._exit(1)

        @workflow(durable=True)
        def process():
            class Local:
                id = "local"

            first = record(Order("first")), record(Local()).id
            crash_once("before")
            for i in range(4):
                record(Order(i))
                if i == 2:
                    crash_once("within")
            return first

        assert coflux.Client().submit(process).result() == (Order("first"), "local")
        assert (PROJECT / "ledger").read_text().split() == ["first", "local", "0", "1", "2", "3"]
    """)


def test_local_packages(run, project):
    project.write("src/shop/__init__.py", "from .prices import price")
    project.write("src/shop/prices.py", "def price():\n    from . import tax\n    return tax.RATE")
    project.write("src/shop/tax.py", "import rates.eu\nRATE = rates.eu.RATE")
    project.write("src/shop/broken.py", "def broken(:")
    project.write("rates/eu.py", "RATE = 20\ndef fail():\n    raise KeyError(__file__)")
    project.write("served.py", "WHERE = 'local'")
    project.write("colorsys.py", "WHERE = 'local'")
    project.write("resource.py", "WHERE = 'local'")
    (project.directory / "latin.py").write_bytes(b"# coding: latin-1\nTEXT = '\xe9'\n")
    run("""
        import traceback
        sys.path.append(str(PROJECT / "src"))
        sys.modules.pop("resource", None)
        import shop

        @task
        def evaluate():
            import colorsys, latin, resource, served
            return shop.price(), colorsys.WHERE, vars(resource).get("WHERE"), served.WHERE, latin.TEXT

        @task
        def fail():
            import rates.eu
            rates.eu.fail()

        @task
        def import_broken():
            import shop.broken

        assert evaluate() == evaluate.fn()
        with coflux.Executor(deployment="served") as pool:
            assert pool.submit(evaluate.fn).result()[3] == "local"
        with pytest.raises(KeyError) as caught:
            fail()
        path = PROJECT / "rates" / "eu.py"
        assert caught.value.args[0].endswith("/rates/eu.py") and caught.value.args != (str(path),)
        assert f'"{path}", line 3, in fail\\n    raise KeyError' in str(caught.value.__cause__)
        with pytest.raises(SyntaxError) as caught:
            import_broken()
        assert caught.value.filename == str(PROJECT / "src" / "shop" / "broken.py")
    """)


def test_editable_install(run, project):
    """As in setuptools, a finder maps a name to a directory that is not on sys.path."""
    project.write("checkout/lib/__init__.py", "from mapped.core import VALUE")
    project.write("checkout/lib/core.py", "VALUE = 1")
    run("""
        import importlib.util

        class Finder:
            def find_spec(name, path, target=None):
                if name == "mapped":
                    path = PROJECT / "checkout" / "lib" / "__init__.py"
                    return importlib.util.spec_from_file_location(name, path)

        sys.meta_path.append(Finder)

        @task
        def read():
            import mapped
            return mapped.VALUE

        assert read() == 1
    """)


def test_changes_to_local_modules(run, project):
    project.write("settings.py", "def value(): return 1")
    project.write("other/late.py", "VALUE = 'other'")
    run("""
        import importlib, settings

        @task
        def read(): return settings.value()

        @task
        def read_late():
            import late
            return late.VALUE

        assert read() == 1
        (PROJECT / "settings.py").write_text("def value(): return 2")
        assert read() == 2
        (PROJECT / "settings.py").write_text("def value(): return 30")
        importlib.reload(settings)
        assert read() == 30

        pytest.raises(ModuleNotFoundError, read_late)
        sys.path.append(str(PROJECT / "other"))
        assert read_late() == "other"
        (PROJECT / "late.py").write_text("VALUE = 'new'")
        assert read_late() == "new"

        (PROJECT / "settings.py").unlink()
        with pytest.raises(ModuleNotFoundError, match="settings .* was deleted"):
            read()
        assert read_late() == "new"
    """)


def test_missing_package(run):
    run("""
        import numpy

        @task
        def at_load(x): return numpy.zeros(x)

        @task
        def in_body(x):
            import numpy

        @task
        def echo(x): return x

        for call in (
            lambda: at_load(1),
            lambda: in_body(1),
            lambda: echo(numpy.zeros(1)),
            lambda: echo([numpy.float32(1)]),
            lambda: echo(numpy.zeros(1 << 20)),
            lambda: at_load.map([1, 2], chunksize=2),
            lambda: in_body.map([1, 2], chunksize=2),
            lambda: echo.map([numpy.dtype(int)] * 2, chunksize=2),
        ):
            with pytest.raises(ModuleNotFoundError, match="'numpy' on node a. Install .*deployment="):
                call()
    """)


def test_other_major_version(run, mesh):
    run(
        """
        import numpy, pandas
        FRAME = pandas.DataFrame({"a": [1]})
        pandas.__version__ = "1.5.3"

        @task
        def total(frame=None): return FRAME.a.sum()

        @task
        def size(frame): return len(frame)

        @task
        def make(): return pandas.DataFrame({"a": [1]})

        for call in (total, lambda: size({"nested": [0, FRAME]})):
            with pytest.raises(ImportError, match="pandas 1.5.3, but node . has pandas .* Install"):
                call()
        with pytest.warns(RuntimeWarning, match="this process has pandas 1.5.3"):
            make()
        """,
        mesh,
    )


def test_data_files_of_a_package(run, project):
    project.write(
        "pricing/__init__.py",
        "import pathlib\nHERE = pathlib.Path(__file__).parent\nRATE = (HERE / 'rate.txt').read_text()",
    )
    for name in ("rate.txt", "sample-data/a.csv", "server.key", ".env"):
        project.write(f"pricing/{name}", "7")
    project.write("pricing/model.bin", "x" * (2 << 20))
    output = run("""
        sys.stderr = sys.stdout
        import pricing

        @task
        def rate(): return pricing.RATE.strip()

        @task
        def read(name): return (pricing.HERE / name).read_text().strip()

        assert [rate(), read("sample-data/a.csv")] == ["7", "7"]
        (pricing.HERE / "rate.txt").write_text("9")
        assert [rate() for _ in range(6)] == ["9"] * 6
        for name in ("server.key", ".env", "model.bin"):
            with pytest.raises(FileNotFoundError):
                read(name)
    """)
    assert "only the files inside a package are sent" in output


def test_differences_from_a_local_call_are_reported(run):
    output = run("""
        sys.stderr = sys.stdout
        import glob, optuna

        @task
        def draw(_): return 1

        @task
        def listing(): return glob.glob("inputs/*.csv")

        assert listing() == []
        with pytest.raises(TypeError, match="never get the suggested parameters"):
            optuna.create_study().optimize(draw, n_trials=1)
    """)
    assert "found nothing at inputs. It runs in an empty directory" in output


def test_type_whose_module_is_not_a_string(run):
    run("""
        class Compiled:  # like the type of Cython's functions
            __module__ = property(lambda self: "math")
            def __reduce__(self): return int, ("7",)

        value = Compiled()
        assert task(name="uses")(lambda: value)() == 7
    """)
