"""A program uses the cache entries from before its classes changed."""

# The fields come from a file, as if from an installed package, so the code keeps its cache keys.
MODULE = """
import collections, pathlib

Entry = collections.namedtuple("Entry", pathlib.Path(%r).read_text())
"""

PROGRAM = """
import coflux, entries

@coflux.task(cache=True)
def create(amount):
    return entries.Entry(*[amount] * len(entries.Entry._fields))

@coflux.task(cache=True)
def debit(entry):
    return entry.debit

with coflux.connect(progress=False):
    entry = entries.Entry(*range(len(entries.Entry._fields)))
    assert debit(entry) == entry.debit
    assert [entry.debit for entry in (create(1), *create.map([2, 3]))] == [1, 2, 3]
with coflux.Executor(progress=False) as pool:
    future = pool.submit(create, 4)
assert future.result(0).debit == 4
"""


def test_cache(mesh, project, tmp_path):
    path = tmp_path / "fields"
    project.write("entries.py", MODULE % str(path))
    program = project.write("program.py", PROGRAM)  # its name is part of the keys
    script = f"import runpy; runpy.run_path({str(program)!r}, run_name='__main__')"
    for fields, misses in (("debit credit", 0), ("credit debit", 0), ("a debit credit", 4)):
        path.write_text(fields)
        assert project.run(mesh, script).stderr.count("was not used") == misses
    assert "was not used" not in project.run(mesh, script).stderr
