"""Reads the source of a function to find the blocks that a checkpoint lets it skip.

This analysis is frozen: it serves released programs, and gets no more shapes (pyexec/DESIGN.md).

Nothing at run time distinguishes `for i in range(done.get(), n)`, which resumes at a later
iteration, from a loop that only reports its progress and therefore restarts. The difference is
whether the value of the checkpoint flows into a condition.
"""

from __future__ import annotations

import ast
import functools
import linecache
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from types import CodeType
from typing import NamedTuple

from coflux._code import _snapshot

_FOR = (ast.For, ast.AsyncFor)
_LOOPS = (ast.While, *_FOR)
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


class Block(NamedTuple):
    """The lines that a write completes. Unless certain is set, a resume may repeat them."""

    first: int
    last: int
    certain: bool
    loop: bool = False
    tail: range = range(0)  # the lines that follow the write within its iteration
    final: int = 0  # the line of the last statement in the tail
    indexed: frozenset[int] = frozenset()  # lines whose calls take the loop index as an argument
    # The loop may exit after a write, so on resume it would run an extra iteration.
    has_trailing_exit: bool = False
    accumulator: str = ""  # a variable that loses the results of earlier iterations on resume
    may_lose_state: bool = False  # a replay may lose other state, or the lines are ambiguous


@functools.cache
def blocks(
    code: CodeType,
    line: int,
    reads: frozenset[int],
    direct_reads: frozenset[int],
    calls: frozenset[int],
    inherited: bool,
) -> tuple[list[Block], bool]:
    """Returns the blocks that a write completes, outermost first, and whether the value propagates.

    reads: the lines at which the checkpoint was read.
    direct_reads: the subset that read it directly, not through the function that the line calls.
    calls: the lines that have called tasks.
    inherited: whether the arguments of the function depend on the checkpoint.
    """
    tree = _parse(code.co_filename)
    if tree is None:
        return [Block(0, sys.maxsize, False)] if direct_reads else [], inherited
    # Outermost first.
    path = [
        node
        for node in ast.walk(tree)
        if isinstance(node, ast.stmt) and node.lineno <= line <= _last_line(node)
    ]
    start = max(
        (index for index, node in enumerate(path) if isinstance(node, _FUNCTIONS)), default=None
    )
    if start is None or code.co_name.startswith("<"):  # a lambda or a comprehension
        return [], inherited
    function, path = path[start], path[start:]
    assert isinstance(function, _FUNCTIONS)
    later_reads = _read_lines(function, line)  # a test at the end of the loop has not run yet
    reads, direct_reads = reads | later_reads, direct_reads | later_reads
    flow, completed = _Flow(function, reads, inherited), []
    for index, node in enumerate(path):
        if isinstance(node, ast.If) and line <= _last_line(node.test):
            continue  # the write is in a function that the condition calls
        if block := flow.block(node, path[:index], calls, line in reads - direct_reads):
            tail = _tail(path[index:], line)
            nested = any(isinstance(parent, _LOOPS) for parent in path[:index]) or _suspends(
                list(ast.walk(function))
            )
            completed.append(
                block._replace(
                    loop=isinstance(node, _LOOPS),
                    tail=range(line + 1, _last_line(tail) + 1) if tail else range(0),
                    final=tail.lineno if tail else 0,
                    indexed=frozenset() if nested else _indexed(node),
                    has_trailing_exit=flow.has_trailing_exit(node, line),
                    accumulator=flow.find_accumulator(node, function, calls),
                    may_lose_state=line in flow.multi_statement_lines
                    or bool(flow.carried(node, function, calls)),
                )
            )
    return completed, _Flow(function, direct_reads, inherited).depends(path[-1])


@functools.cache
def accumulates_in_loop(code: CodeType, line: int) -> bool:
    """Reports whether a write adds to the value that it reads, in each iteration."""
    tree = _parse(code.co_filename)
    enclosing = (
        [
            node
            for node in ast.walk(tree)
            if isinstance(node, (ast.stmt, ast.Call)) and node.lineno <= line <= _last_line(node)
        ]
        if tree
        else []
    )
    writes = [
        node
        for node in enclosing
        if isinstance(node, ast.Call)
        and getattr(node.func, "attr", "") in ("set", "update")
        and _checkpoint_reads(node)
    ]
    return any(isinstance(node, _LOOPS) for node in enclosing) and any(
        isinstance(child, (ast.Add, ast.Sub)) for write in writes for child in ast.walk(write)
    )


def _checkpoint_reads(node: ast.AST) -> list[ast.Attribute]:
    return [
        child
        for child in ast.walk(node)
        if isinstance(child, ast.Attribute) and child.attr in ("get", "is_set", "update")
    ]


def _read_lines(function: ast.stmt, line: int) -> frozenset[int]:
    """Returns the lines that read a checkpoint through the same name that sets it on line."""
    writes = [
        child
        for child in ast.walk(function)
        if isinstance(child, ast.Attribute)
        and child.attr in ("set", "update")
        and child.lineno == line
    ]
    receivers = {_path(child.value) for child in writes}
    return frozenset(
        child.lineno
        for child in _checkpoint_reads(function)
        if receivers == {_path(child.value)} - {""} and receivers
    )


def _tail(path: list[ast.stmt], line: int) -> ast.stmt | None:
    """Returns the last statement of path[0] that always follows a write in the same iteration."""
    if isinstance(path[-1], _FOR):  # a generator sets the checkpoint between two iterations
        return None
    block = next((node for node in reversed(path[1:-1]) if isinstance(node, ast.If)), path[0])
    body: list[ast.stmt] = getattr(block, "body")
    last = body[-1] if line <= _last_line(body[-1]) else getattr(block, "orelse")[-1]
    while isinstance(last, (ast.With, ast.AsyncWith)):
        last = last.body[-1]
    return last


def _indexed(loop: ast.stmt) -> frozenset[int]:
    """Returns the lines of a loop over a range whose calls all have its variable as an argument.

    The arguments identify the iteration, so the calls are matched wherever the loop resumes.
    """
    if (
        not isinstance(loop, ast.For)
        or not isinstance(loop.iter, ast.Call)
        or _path(loop.iter.func) != "range"
    ):
        return frozenset()
    lines: dict[bool, set[int]] = {True: set(), False: set()}
    for call in ast.walk(loop):
        if isinstance(call, ast.Call) and getattr(call.func, "attr", "") not in (
            "result",
            "append",
        ):
            arguments = [*call.args, *(child.value for child in call.keywords)]
            lines[
                any(
                    isinstance(child, ast.Name) and child.id == _path(loop.target)
                    for child in arguments
                )
            ].update(range(call.lineno, _last_line(call) + 1))
    return frozenset(lines[True] - lines[False])


class _Flow:
    """Tracks which variables of a function depend on a checkpoint."""

    def __init__(
        self,
        function: ast.FunctionDef | ast.AsyncFunctionDef,
        reads: frozenset[int],
        inherited: bool,
    ) -> None:
        self._reads = reads
        starts = Counter(node.lineno for node in ast.walk(function) if isinstance(node, ast.stmt))
        # Lines with several statements.
        self.multi_statement_lines = {line for line, count in starts.items() if count > 1}
        self._shared_read_lines = {
            node.lineno for node in _checkpoint_reads(function)
        } & self.multi_statement_lines
        self._names = (
            {node.arg for node in ast.walk(function.args) if isinstance(node, ast.arg)}
            if inherited
            else set()
        )
        self._assignments = assignments = list(_assignments(function))
        while new_names := {
            name for name, value in assignments if name not in self._names and self.depends(value)
        }:
            self._names |= new_names

    def depends(self, node: ast.stmt | ast.expr) -> bool:
        lines = {line for line in self._reads if node.lineno <= line <= _last_line(node)}
        return bool(
            lines - self._shared_read_lines or lines and _checkpoint_reads(node)
        ) or not self._names.isdisjoint(_referenced_names(node))

    def block(
        self, node: ast.stmt, outer: list[ast.stmt], calls: frozenset[int], delegated: bool
    ) -> Block | None:
        """Returns the part of a statement around the write that a resumed function skips.

        delegated: a function that the statement calls both reads and sets the checkpoint.
        """
        if isinstance(node, _FOR):
            if self.depends(node.iter):  # a limit from islice or zip restarts on resume
                return Block(node.lineno, _last_line(node), not _is_limited(node.iter))
            if guards := self._guards(node, ast.Continue):
                return Block(guards[0].lineno, _last_line(node), _is_position(guards[0].test, node))
            if guards := self._guards(node, (ast.Break, ast.Return)):
                return Block(guards[0].lineno, _last_line(node), False)
        elif isinstance(node, ast.While):
            tests = [
                node.test,
                *(
                    guard.test
                    for guard in self._guards(node, (ast.Break, ast.Return, ast.Continue))
                ),
            ]
            restarts = self._restarts(node, calls)
            if (
                isinstance(node.test, ast.Constant)
                and not (delegated and restarts)
                and self._flows_into(node, calls)
                or any(map(self.depends, tests))
            ):
                return Block(
                    node.lineno, _last_line(node), not restarts and not self._polls(node, node.body)
                )
            exits = [
                child.test
                for child in _own_statements(node)
                if isinstance(child, ast.If) and isinstance(child.body[-1], (ast.Break, ast.Return))
            ]
            if isinstance(node.test, ast.Constant) and any(
                isinstance(child, ast.Call) and isinstance(child.func, ast.Name) and not child.args
                for test in exits
                for child in ast.walk(test)
            ):
                # A test such as finished() may read the checkpoint.
                return Block(node.lineno, _last_line(node), False)
        elif isinstance(node, ast.If) and self.depends(node.test):
            body = node.body + node.orelse
            loop = next((stmt for stmt in reversed(outer) if isinstance(stmt, _LOOPS)), None)
            repeats = (
                _suspends(body)
                or isinstance(loop, _FOR)
                and _is_position(node.test, loop)
                or isinstance(loop, ast.While)
                and not self._restarts(loop, calls)
            )
            return Block(node.lineno, _last_line(node), repeats and not self._polls(node, body))
        elif isinstance(node, _FUNCTIONS) and self._reads:
            if guards := self._guards(node, ast.Return):
                return Block(
                    guards[0].lineno,
                    _last_line(node),
                    _suspends(node.body) and not self._polls(node, node.body),
                )
            if _suspends(node.body):
                return Block(min(self._reads), _last_line(node), False)
        return None

    def _restarts(self, loop: ast.While, calls: frozenset[int]) -> bool:
        """Reports whether a loop has a position that the checkpoint does not restore."""
        counters, consumed = set(), set()
        for child in ast.walk(loop):
            if isinstance(child, ast.AugAssign):
                counters.add(_path(child.target))
            elif isinstance(child, ast.Assign) and _path(child.targets[0]) in _referenced_names(
                child.value
            ):
                counters.add(_path(child.targets[0]))
            elif (
                isinstance(child, ast.Call)
                and isinstance(child.func, ast.Attribute)
                and child.func.attr in ("pop", "popleft", "popitem", "remove")
            ):
                consumed.add(_path(child.func.value))
            elif isinstance(child, ast.Call) and _path(child.func) == "next" and child.args:
                consumed.add(_path(child.args[0]))
        uses = [
            loop.test,
            *(
                child
                for child in ast.walk(loop)
                if isinstance(child, ast.Subscript)
                or isinstance(child, ast.Call)
                and child.lineno in calls
            ),
        ]
        return bool(
            (consumed | counters & {name for child in uses for name in _referenced_names(child)})
            - self._names
            - {""}
        )

    def _flows_into(self, loop: ast.While, calls: frozenset[int]) -> bool:
        """Reports whether the checkpoint flows into a loop's task call or inner loop."""
        headers = [
            child.iter if isinstance(child, _FOR) else child.test
            for child in ast.walk(loop)
            if isinstance(child, _LOOPS)
        ]
        task_calls = [
            child
            for child in ast.walk(loop)
            if isinstance(child, ast.Call)
            and not calls.isdisjoint(range(child.lineno, _last_line(child) + 1))
        ]
        return any(self.depends(child) for child in [*headers, *task_calls])

    def has_trailing_exit(self, loop: ast.stmt, write: int) -> bool:
        """Reports whether a loop has an exit that its first test misses on resume."""
        if not isinstance(loop, _LOOPS):
            return False
        if any(
            isinstance(child, (ast.Break, ast.Return)) and child.lineno >= write
            for child in _own_statements(loop)
        ):
            return True
        initial = {
            name: value
            for name, value in sorted(self._assignments, key=lambda pair: pair[1].lineno)
            if value.lineno < loop.lineno
        }
        changed = {
            name
            for name, value in self._assignments
            if loop.lineno < value.lineno <= _last_line(loop)
        }
        return isinstance(loop, ast.While) and any(
            not self.depends(initial[name])
            for name in _referenced_names(loop.test) & changed & initial.keys()
        )

    def carried(
        self, loop: ast.stmt, function: ast.stmt, calls: frozenset[int]
    ) -> dict[str, ast.expr]:
        """Returns the variables that a loop changes and later code uses, with initial values."""
        if not isinstance(loop, _LOOPS):
            return {}
        inside, after = (
            _referenced_names(loop),
            {
                child.id
                for child in ast.walk(function)
                if isinstance(child, ast.Name) and child.lineno > _last_line(loop)
            },
        )
        return {
            name: value
            for name, value in self._assignments
            if value.lineno < loop.lineno
            and name in inside & after
            and not self.depends(value)
            and (value.lineno not in calls or value.lineno in self.multi_statement_lines)
        }

    def find_accumulator(self, loop: ast.stmt, function: ast.stmt, calls: frozenset[int]) -> str:
        """Returns a carried variable that the loop clearly adds to, or ""."""
        carried = self.carried(loop, function, calls)
        accumulators = {
            _path(child.target).partition(".")[0]
            for child in ast.walk(loop)
            if isinstance(child, ast.AugAssign)
        }
        for child in ast.walk(loop):
            if (
                isinstance(child, ast.Call)
                and isinstance(child.func, ast.Attribute)
                and child.func.attr in ("append", "extend", "add", "insert")
            ):
                accumulators.add(_path(child.func.value))
            elif isinstance(child, ast.Subscript) and isinstance(child.ctx, ast.Store):
                accumulators.add(_path(child))
        return min(accumulators & carried.keys(), default="")

    def _polls(self, node: ast.stmt, body: list[ast.stmt]) -> bool:
        """Reports whether a block may suspend in order to poll the same calls again.

        Such a block has an exit that is independent of the checkpoint, which only counts retries.
        """
        exits = (ast.Break, ast.Return)
        conditions = [
            child
            for child in _own_statements(node)
            if isinstance(child, ast.If) and not self.depends(child.test)
        ]
        return _suspends(body) and any(
            isinstance(child, exits) for condition in conditions for child in ast.walk(condition)
        )

    def _guards(
        self, loop: ast.stmt, exits: type[ast.stmt] | tuple[type[ast.stmt], ...]
    ) -> list[ast.If]:
        """Returns the loop's conditions that depend on the checkpoint and exit early."""
        return [
            node
            for node in _own_statements(loop)
            if isinstance(node, ast.If)
            and self.depends(node.test)
            and any(isinstance(child, exits) for child in node.body + node.orelse)
        ]


def _own_statements(parent: ast.AST) -> Iterator[ast.AST]:
    """Walks a loop in source order, without the loops and functions inside it."""
    for node in ast.iter_child_nodes(parent):
        if not isinstance(node, (*_LOOPS, *_FUNCTIONS, ast.expr)):
            yield node
            yield from _own_statements(node)


def _assignments(function: ast.AST) -> Iterator[tuple[str, ast.expr]]:
    """Yields the variables of a function with the expressions assigned to them."""
    for node in ast.walk(function):
        targets: list[ast.expr]
        if isinstance(node, ast.Assign):
            targets, value = node.targets, node.value
        elif (
            isinstance(node, (ast.AugAssign, ast.AnnAssign, ast.NamedExpr))
            and node.value is not None
        ):
            targets, value = [node.target], node.value
        elif isinstance(node, _FOR):
            targets, value = [node.target], node.iter
        elif (
            isinstance(node, ast.Expr)
            and isinstance(node.value, ast.Call)
            and isinstance(node.value.func, ast.Attribute)
        ):
            targets, value = [node.value.func.value], node.value  # a method may change its object
        else:
            continue
        for target in targets:
            for child in target.elts if isinstance(target, (ast.Tuple, ast.List)) else [target]:
                if name := _path(child):
                    yield name, value


def _referenced_names(node: ast.AST) -> set[str]:
    return {
        _path(child) for child in ast.walk(node) if isinstance(child, (ast.Name, ast.Attribute))
    }


def _path(node: ast.AST) -> str:
    """Returns "a.b" for a.b and a.b[0], and "" for anything that is not a variable."""
    if isinstance(node, ast.Name):
        return node.id
    if isinstance(node, (ast.Subscript, ast.Starred)):
        return _path(node.value)
    return (
        f"{base}.{node.attr}"
        if isinstance(node, ast.Attribute) and (base := _path(node.value))
        else ""
    )


def _is_position(test: ast.expr, loop: ast.For | ast.AsyncFor) -> bool:
    """Reports whether a condition tests if an iteration is already done.

    Other conditions, such as a spending cap, stay true for such an iteration.
    """
    if any(isinstance(child, (ast.In, ast.NotIn)) for child in ast.walk(test)):
        return not _referenced_names(test).isdisjoint(_referenced_names(loop.target))
    index = loop.target.elts[0] if isinstance(loop.target, ast.Tuple) else loop.target
    is_counting_loop = isinstance(loop.iter, ast.Call) and _path(loop.iter.func) in (
        "range",
        "enumerate",
    )
    return (
        is_counting_loop
        and isinstance(test, ast.Compare)
        and _path(index) in map(_path, [test.left, *test.comparators])
    )


def _is_limited(items: ast.expr) -> bool:
    names = {name.rpartition(".")[2] for name in _referenced_names(items)}
    return "islice" in names or {"zip", "range"} <= names


def _suspends(body: Sequence[ast.AST]) -> bool:
    """Reports whether a block calls suspend() unconditionally, which makes it a loop."""
    calls = [
        child.value
        for child in body
        if isinstance(child, (ast.Expr, ast.Return)) and isinstance(child.value, ast.Call)
    ]
    return any(_path(call.func).rpartition(".")[2] == "suspend" for call in calls)


def _last_line(node: ast.stmt | ast.expr) -> int:
    return node.end_lineno or node.lineno


@functools.cache
def _parse(filename: str) -> ast.Module | None:
    _snapshot.prime_lines({filename})
    try:
        return ast.parse("".join(lines)) if (lines := linecache.getlines(filename)) else None
    except (SyntaxError, ValueError):
        return None
