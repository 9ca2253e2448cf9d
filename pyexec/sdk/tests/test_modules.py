"""Discovery: which targets a module serves, under which names, and which calls are rejected."""

import json
import os
import pickle
import subprocess
import sys
import tempfile
import unittest

from fake_engine import EngineTest

import coflux
import coflux as cf

HEADER = "from coflux import task, workflow\n"


class Project:
    """A temporary directory of modules."""

    def __init__(self, test, **files):
        directory = tempfile.TemporaryDirectory()
        test.addCleanup(directory.cleanup)
        self.path = directory.name
        for name, text in files.items():
            file = os.path.join(self.path, *name.split("__in__")) + ".py"
            os.makedirs(os.path.dirname(file), exist_ok=True)
            with open(file, "w") as out:
                out.write(HEADER + text)

    def discover(self, *names):
        package = os.path.dirname(os.path.dirname(coflux.__file__))
        env = dict(
            os.environ,
            PYTHONPATH=os.pathsep.join([self.path, package]),
            PYTHONDONTWRITEBYTECODE="1",
        )
        run = subprocess.run(
            [sys.executable, "-m", "coflux", "discover", *names],
            env=env,
            capture_output=True,
            text=True,
            check=True,
        )
        return json.loads(run.stdout)

    def target_names(self, *names):
        manifest = self.discover(*names)
        assert "errors" not in manifest, manifest["errors"]
        return [f"{target['module']}/{target['name']}" for target in manifest["targets"]]


STEPS = "@task()\ndef clean(x): return x + 1\n"


class DiscoverTest(unittest.TestCase):
    def test_module_serves_what_it_imports(self):
        for statement in (
            "from steps import clean",
            "import steps",
            "from steps import clean as other",
            "import indirect",
        ):
            project = Project(
                self,
                steps=STEPS,
                indirect="import steps\n",
                flows=f"{statement}\n@workflow()\ndef main(): ...\n",
            )
            self.assertEqual(
                project.target_names("flows"), ["flows/main", "steps/clean"], statement
            )

    def test_package_serves_all_its_modules_in_any_import_order(self):
        flow = "from {} import clean\n@workflow()\ndef main(): ...\n"
        for name in ("steps", "a_steps", "_steps"):
            files = {
                "shop__in____init__": "",
                f"shop__in__{name}": STEPS,
                "shop__in__flows": flow.format("." + name),
            }
            self.assertEqual(
                Project(self, **files).target_names("shop"),
                sorted(["shop.flows/main", f"shop.{name}/clean"]),
            )

    def test_package_without_init_files(self):
        project = Project(
            self, shop__in__flows="@workflow()\ndef main(): ...\n", shop__in__deep__in__steps=STEPS
        )
        self.assertEqual(project.target_names("shop"), ["shop.deep.steps/clean", "shop.flows/main"])

    def test_targets_under_other_names_and_decorators(self):
        project = Project(
            self,
            flows="""
import functools

def timed(fn):
    @functools.wraps(fn)
    def wrapper(*args): return fn(*args)
    return wrapper

@timed
@task()
def one(): ...

@functools.lru_cache
@task()
def two(): ...

class Steps:
    @staticmethod
    @task()
    def three(): ...

def make(name):
    @task(name=name)
    def generated(): ...
    return generated

ALL = [make("four"), make("five")]
""",
        )
        self.assertEqual(
            project.target_names("flows"),
            [f"flows/{name}" for name in ("five", "four", "one", "three", "two")],
        )

    def test_functions_from_other_modules(self):
        """The target belongs to the module whose import creates it."""
        project = Project(
            self,
            plain="def clean(x): ...\n",
            flows="import plain\nclean = task()(plain.clean)\n",
            helpers="def mytask(fn): return task(retries=1)(fn)\n",
            app="import helpers\n@helpers.mytask\ndef main(): ...\n",
        )
        self.assertEqual(
            (project.target_names("flows"), project.target_names("app")),
            (["flows/clean"], ["app/main"]),
        )

    def test_concurrency(self):
        project = Project(
            self,
            flows='@task(concurrency={"db": 3, "{b}:{a}": 1})\ndef a(a, b="x"): ...\n@workflow(concurrency={"db": 2})\ndef b(): ...\n@task()\ndef c(): ...',
        )
        per_argument_limit = {
            "name": "{b}:{a}",
            "limit": 1,
            "params": [{"index": 1, "default": '"x"'}, {"index": 0, "default": ""}],
        }
        self.assertEqual(
            [target.get("concurrency") for target in project.discover("flows")["targets"]],
            [
                [{"name": "db", "limit": 3, "params": []}, per_argument_limit],
                [{"name": "db", "limit": 2, "params": []}],
                None,
            ],
        )

    def test_needs(self):
        project = Project(
            self,
            flows='@task(needs={"gpu": 0.5, "memory": "1G"})\ndef a(): ...\n@workflow()\ndef b(): ...',
        )
        self.assertEqual(
            [target.get("needs") for target in project.discover("flows")["targets"]],
            [{"gpu": 0.5, "memory": 1 << 30}, None],
        )

    def test_secrets(self):
        project = Project(
            self,
            flows='@task(secrets=("DB_URL", "API_KEY"))\ndef a(): ...\n@workflow(secrets="DB_URL")\ndef b(): ...\n@task()\ndef c(): ...',
            early='import os\nos.environ["DB_URL"]',
            other='{}["DB_URL"]',
        )
        manifest = project.discover("flows", "early", "other")
        self.assertEqual(
            [target.get("secrets") for target in manifest["targets"]],
            [["DB_URL", "API_KEY"], ["DB_URL"], None],
        )
        early, other = [error["message"] for error in manifest["errors"]]
        self.assertIn(
            "list it in @task(secrets=('DB_URL',)) and read it inside the function", early
        )
        self.assertEqual(other, "'DB_URL'")
        for name in ("a b", "1A", "COFLUX_TOKEN", "DB-URL"):
            with self.assertRaisesRegex(ValueError, "is not a valid secret name"):
                cf.task(secrets=(name,))

    def test_without_parentheses(self):
        project = Project(self, flows="@task\ndef one(): ...\n@workflow\nasync def two(): ...\n")
        self.assertEqual(project.target_names("flows"), ["flows/one", "flows/two"])

    def test_unsupported_targets_do_not_affect_the_others(self):
        project = Project(
            self,
            flows="""
import functools

@task()
def good(path, *tables: str, sep=",", **extra): ...

class Model:
    @task()
    def fit(self, x): ...

    @task
    @classmethod
    def load(cls): ...

@task
class Report: ...

@workflow()
@task()
def both(): ...

unnamed = task()(lambda: 1)
partial = task(functools.partial(good.fn, 1))
named = task(name="named")(functools.partial(good.fn, 1))
""",
        )
        manifest = project.discover("flows")
        self.assertEqual([target["name"] for target in manifest["targets"]], ["good", "named"])
        self.assertEqual(
            [tuple(parameter.values())[:3] for parameter in manifest["targets"][0]["parameters"]],
            [
                ("path", None, None),
                ("tables", "list[str]", "[]"),
                ("sep", None, '","'),
                ("extra", "dict", "{}"),
            ],
        )
        refused = {
            text.split("/", 1)[1].split(" ")[0].split("(")[0]: text for text in manifest["refused"]
        }
        self.assertEqual(
            {
                name: text.split(": ", 1)[1].split(".")[0].split(",")[0]
                for name, text in refused.items()
            },
            {
                "<lambda>": "it has no name",
                "partial": "it has no name",
                "Report": "it is a class",
                "both": "it is already a task",
                "fit": "it is a method",
                "load": "it is a class method",
            },
        )
        self.assertRegex(
            refused["fit"],
            r"^the task flows/fit \(.*flows.py, line 9\) cannot run .* Write a function outside",
        )

    def test_functions_without_a_decorator(self):
        project = Project(
            self,
            jobs__in__deco="import os\ndef main(): ...\ndef _private(): ...\n@task\ndef clean(): ...\n",
        )
        self.assertEqual(project.discover("jobs")["plain"], ["jobs.deco/main"])

    def test_hint_for_a_file_name_given_as_a_module(self):
        project = Project(self, flows="")
        self.assertTrue(
            project.discover("flows.py")["errors"][0]["message"].endswith(
                ": omit .py, as in an import statement: flows"
            )
        )

    def test_annotations_have_no_module_prefixes(self):
        project = Project(
            self,
            flows="import pathlib, typing\n@task\ndef a(x: pathlib.Path, y: list[pathlib.Path], z: typing.Literal['a.b']): ...\n",
        )
        parameters = project.discover("flows")["targets"][0]["parameters"]
        plain = [
            parameter["annotation"].removeprefix("typing.").replace("pathlib.", "")
            for parameter in parameters
        ]
        self.assertEqual(plain, ["Path", "list[Path]", "Literal['a.b']"])

    def test_module_that_fails_to_import_serves_nothing(self):
        project = Project(self, steps=STEPS, flows="import steps\n1/0\n")
        self.assertEqual(project.discover("flows")["targets"], [])


@cf.task()
def twice():
    return 1


first = twice


@cf.task()  # noqa: F811
def twice():
    return 2


class Model:
    factor = 2

    @cf.task
    def fit(self, x):
        return self.factor * x

    @staticmethod
    @cf.task
    def above(x):
        return x

    @cf.task
    @staticmethod
    def below(x):
        return x


class NameConflictTest(unittest.TestCase):
    def test_discovery_warns_and_still_serves_the_last(self):
        for text in (
            "@task(name='load')\ndef a(): ...\n@task(name='load')\ndef b(): ...",
            "@task\ndef load(): ...\n@workflow\ndef load(): ...",
            "def make():\n    @task\n    def load(): ...\n    return load\na, b = make(), make()",
        ):
            with self.subTest(text):
                manifest = Project(self, flows=text).discover("flows")
                self.assertEqual([target["name"] for target in manifest["targets"]], ["load"])
                (warning,) = manifest["warnings"]
                self.assertRegex(warning, r"flows/load \(.*line \d\).* same name \(.*line \d\)")

    def test_one_function_may_be_decorated_or_imported_twice(self):
        project = Project(
            self,
            lib="def f(): ...\na, b = task(f), task(retries=1)(f)",
            flows="import sys, lib\ndel sys.modules['lib']\nimport lib",
        )
        self.assertNotIn("warnings", project.discover("flows"))


class OutsideRunTest(unittest.TestCase):
    def test_methods(self):
        self.assertEqual(
            [
                Model().fit(2),
                Model.fit(Model(), 2),
                Model().above(1),
                Model.below(1),
                Model().below(1),
            ],
            [4, 4, 1, 1, 1],
        )

    def test_targets_can_be_sent_to_other_processes(self):
        self.assertIs(pickle.loads(pickle.dumps(twice)), twice)
        changed = pickle.loads(pickle.dumps(twice.with_retries(3)))
        self.assertEqual((changed(), changed.options.retries), (2, cf.Retries(3)))
        with self.assertRaisesRegex(TypeError, "another task has the same name"):
            pickle.dumps(first)

    def test_script_targets_can_be_sent_to_process_pools(self):
        code = (
            "import coflux, concurrent.futures, copy, multiprocessing\n"
            "@coflux.task\ndef inc(x):\n    return x + 1\n"
            "def main():\n"
            "    for method in 'fork', 'spawn':\n"
            "        with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:\n"
            "            print(*pool.map(inc, [1, 2]), *pool.map(inc.with_retries(1), [3]))\n"
            "    print(copy.deepcopy(inc)(5))\n"
            "if __name__ == '__main__':\n    main()\n"
        )
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "script.py")
            with open(path, "w") as file:
                file.write(code)
            run = subprocess.run([sys.executable, path], capture_output=True, text=True)
        self.assertEqual(run.stdout.split("\n"), ["2 3 4", "2 3 4", "6", ""])
        warnings = [line.partition(":")[0] for line in run.stderr.splitlines()]
        self.assertEqual(warnings, ["inc ignores retries="] * 2)


class NameTest(EngineTest):
    def test_methods_are_rejected(self):
        for call in (lambda: Model().fit(1), lambda: Model().fit.submit(1)):
            with self.assertRaisesRegex(
                TypeError, r"test_modules/fit \(.*\).*: it is a method, .* Write a function"
            ):
                call()
        Model().above.submit(1)
        Model.below.submit(1)
        self.assertEqual(
            [params["target"] for params in self.sent("submit_execution")], ["above", "below"]
        )

    def test_calls_of_unimportable_targets_raise(self):
        @cf.task()
        def local():
            return 3

        with self.assertRaisesRegex(
            TypeError, r"test_modules/local \(.*test_modules.py, line \d+\) .* at the top level"
        ):
            local.submit()
        with self.assertRaisesRegex(
            TypeError, r"another task has the same name \(.*, line \d+\).*name=\"twice_2\""
        ):
            first()
        twice.submit()
        twice.with_retries(1).submit()
        self.assertEqual(
            [params["target"] for params in self.sent("submit_execution")], ["twice", "twice"]
        )
