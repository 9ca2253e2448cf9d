"""Prints the package's API reference as Markdown, from its docstrings and signatures.

A docstring documents each argument on its own line, "name: description". Continuation lines are
indented.
"""

from __future__ import annotations

import ast
import re
import sys
from pathlib import Path

PACKAGE = Path(__file__).parent.parent / "coflux"

# The names in each section, in order. The decorators return a Target, and Handle is the base class
# of Execution and Input.
SECTIONS = {
    "Tasks and workflows": ["task", "workflow", "stub", "Target"],
    "Options": ["Retries", "RetryAfter", "Cache", "Defer", "Streams"],
    "Waiting for calls": [
        "Execution",
        "Handle",
        "select",
        "cancel",
        "group",
        "suspense",
        "suspend",
        "continue_as_new",
        "shield",
    ],
    "The current call": ["current", "Call", "forget_undone"],
    "Time": ["sleep", "asleep", "now"],
    "Events": ["wait_for_event", "next_event", "EventHandle", "send_event", "EventTypeError"],
    "Streams": ["stream", "Stream", "StreamIterator"],
    "Checkpoints": ["Checkpoint", "flush"],
    "State": ["State", "StateError"],
    "Schedules": ["Schedule", "ScheduleInfo", "scheduled_time"],
    "Triggers": ["new_files", "new_mail", "Mail", "new_rows", "trigger", "Skipped", "finished"],
    "Errors": [
        "CofluxError",
        "ExecutionError",
        "NondeterminismError",
        "LimitLostError",
        "EffectRefused",
        "EffectUnknown",
        "OnceError",
        "Interrupted",
        "ExecutionTerminated",
        "ExecutionCancelled",
        "ExecutionTimeout",
        "ExecutionAbandoned",
        "ExecutionCrashed",
        "StreamSuperseded",
        "InputDismissed",
        "ClassChanged",
        "PackagesChanged",
    ],
    "Approvals and questions": ["Prompt", "Input", "ModelSchema"],
    "Files": ["File", "asset", "Asset", "AssetEntry", "AssetMetadata"],
    "Logs and metrics": [
        "log_debug",
        "log_info",
        "log_warning",
        "log_error",
        "progress",
        "label",
        "Metric",
        "MetricGroup",
        "MetricScale",
    ],
    "From other programs": [
        "Client",
        "Run",
        "tenant",
        "Cost",
        "ClientError",
        "OutcomeUnknown",
        "IncompleteSubmission",
    ],
    "SQLAlchemy": ["Outbox"],
    "Django": ["coflux.django.Backend", "coflux.django.options", "coflux.django.setup"],
    "Celery": ["coflux.celery.Transport", "coflux.celery.setup"],
    "Shell commands": ["coflux.shell.run", "coflux.shell.whoami", "coflux.shell.CommandFailed"],
    "From notebooks and scripts": ["connect", "Connection", "Executor", "register_joblib"],
    "Testing with pytest": ["coflux_mesh", "Mesh", "MeshRun", "StuckError", "ReplayError"],
}
# The modules that define the names which coflux/__init__.py does not import.
UNEXPORTED = {
    "Handle": "_handles",
    "Outbox": "sqlalchemy",
    "coflux.django.Backend": "django._backend",
    "coflux.django.options": "django._options",
    "coflux.django.setup": "django.__init__",
    "coflux.celery.Transport": "celery._transport",
    "coflux.celery.setup": "celery.__init__",
    "coflux.shell.run": "shell",
    "coflux.shell.whoami": "shell",
    "coflux.shell.CommandFailed": "shell",
    "coflux_mesh": "pytest_plugin",
    "Mesh": "_testing._mesh",
    "MeshRun": "_testing._mesh",
}
# Names that only a framework or this package calls, so their signatures and methods are not shown.
DOCSTRING_ONLY = (
    "coflux.django.Backend",
    "coflux.celery.Transport",
    "coflux.shell.CommandFailed",
    "coflux_mesh",
)
# Private base classes, whose methods are listed with those of their subclass.
MIXINS = {"ScheduleMethods": "_client._schedules", "Definition": "_definitions._definition"}
# Classes that users do not instantiate, so their constructors are not shown.
NO_CONSTRUCTOR = (
    "Target",
    "Handle",
    "Run",
    "Connection",
    "Execution",
    "Input",
    "Asset",
    "AssetEntry",
    "AssetMetadata",
    "ModelSchema",
    "Stream",
    "StreamIterator",
    "Mesh",
    "MeshRun",
    "StuckError",
    "ReplayError",
    "ClassChanged",
)
INTERNAL = (
    "ClassChanged.about",
    "Target.definition",
    "Target.problem",
    "Cache.wire",
    "Target.wire",
    "Defer.wire",
    "Retries.wire",
    "Streams.wire",
    "Retries.accepts",
    "Handle.add_done_callback",
    "MetricGroup.wire",
    "MetricScale.wire",
)

HEADER = """# Python reference

Every public name of the package `coflux` and its modules. [Writing workflows](python.md) explains how the parts work together.

In the types below, a `Duration` is a number of seconds, a string such as `"30s"`, `"15m"`, `"1h30m"` or `"2d"`, or a `datetime.timedelta`.
`Names` are parameter names: a list, or a comma-separated string.
`Tags` map a name to a string, to `True` or `False`, or to several strings, one of which must match: `{"gpu": True, "region": ["eu", "us"]}`.

`coflux.__version__` follows the [protocol](migrating.md#coming-from-coflux) that the package
implements. It is not the product's version, which `coflux version` prints.
"""


class ReferenceBuildError(Exception):
    pass


def main() -> None:
    exported = read_exports()
    listed = [name for names in SECTIONS.values() for name in names]
    missing = [name for name in exported if name not in listed and name != "__version__"]
    if missing:
        raise ReferenceBuildError(
            f"{', '.join(missing)} is not in any section: add it to SECTIONS in"
            " pyexec/sdk/tests/reference.py"
        )
    out = [HEADER]
    for section, names in SECTIONS.items():
        out.append(f"\n## {section}\n")
        for name in names:
            module = exported.get(name) or UNEXPORTED[name]
            out.append(describe(name, find(module, name.rpartition(".")[2])))
    print("".join(out), end="")


def read_exports() -> dict[str, str]:
    """Returns the names that coflux re-exports, each with its module."""
    return {
        alias.name: node.module.removeprefix("coflux.")
        for node in ast.walk(ast.parse((PACKAGE / "__init__.py").read_text()))
        if isinstance(node, ast.ImportFrom) and node.module
        for alias in node.names
        if alias.asname == alias.name
    }


def find(module: str, name: str) -> ast.AST:
    for node in ast.parse((PACKAGE / f"{module.replace('.', '/')}.py").read_text()).body:
        if getattr(node, "name", None) == name:
            return node
    raise ReferenceBuildError(f"coflux/{module}.py does not define {name}")


def describe(name: str, node: ast.AST) -> str:
    if name in DOCSTRING_ONLY:
        return f"\n### {name}\n\n{render_doc(name, node, [])}"
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        return f"\n### {name}\n\n{signature(name, node)}{render_doc(name, node, arguments(node))}"
    assert isinstance(node, ast.ClassDef)
    mixins = [find(MIXINS[base], base) for base in map(ast.unparse, node.bases) if base in MIXINS]
    body = [stmt for cls in (node, *mixins) for stmt in ast.iter_child_nodes(cls)]
    methods = [stmt for stmt in body if isinstance(stmt, (ast.FunctionDef, ast.AsyncFunctionDef))]
    init = next((method for method in methods if method.name == "__init__"), None)
    bases = [ast.unparse(base).partition("[")[0] for base in node.bases]
    bases = [
        {"_Path": "pathlib.Path", "_handles.Handle": "Handle"}.get(base, base)
        for base in bases
        if base not in ("_Frozen", "Generic", "Protocol", "NamedTuple", "Exception", *MIXINS)
    ]
    out = f"\n### {name}\n\n"
    parameters = arguments(init) if init else fields(node)
    if name in NO_CONSTRUCTOR or name in SECTIONS["Errors"]:
        parameters = parameters if any(source(base) == "NamedTuple" for base in node.bases) else []
    else:
        out += signature(name, init) if init else call(name, parameters)
    out += render_doc(name, node, parameters)
    if bases:
        out += "\nIt is " + " and ".join(article(base) for base in bases) + ".\n"
    for method in methods:
        overloaded = any(ast.unparse(dec) == "overload" for dec in method.decorator_list)
        if method.name.startswith("_") or overloaded or f"{name}.{method.name}" in INTERNAL:
            continue
        qualified_name = f"{name}.{method.name}"
        if any(ast.unparse(dec) == "property" for dec in method.decorator_list):
            out += f"\n#### {qualified_name}\n\n{type_prefix(method.returns)}{render_doc(qualified_name, method, [])}"
        else:
            out += f"\n#### {qualified_name}\n\n{signature(method.name, method)}{render_doc(qualified_name, method, arguments(method))}"
    return out


def article(base: str) -> str:
    link = (
        f"[{base}](#{base.lower()})"
        if base in {name for names in SECTIONS.values() for name in names}
        else f"`{base}`"
    )
    return f"{'an' if base[0] in 'AEIOU' else 'a'} {link}"


def arguments(node: ast.FunctionDef | ast.AsyncFunctionDef) -> list[tuple[str, str, str]]:
    """Returns the name (with any stars), type and default of each argument."""
    params = node.args
    positional = [*params.posonlyargs, *params.args]
    defaults = [None] * (len(positional) - len(params.defaults)) + list(params.defaults)
    out = [
        (arg.arg, source(arg.annotation), source(default))
        for arg, default in zip(positional, defaults)
    ]
    if params.vararg:
        out.append((f"*{params.vararg.arg}", "", ""))
    elif params.kwonlyargs:
        out.append(("*", "", ""))
    out += [
        (arg.arg, source(arg.annotation), source(default))
        for arg, default in zip(params.kwonlyargs, params.kw_defaults)
    ]
    if params.kwarg:
        out.append((f"**{params.kwarg.arg}", "", ""))
    return [arg for arg in out if arg[0] not in ("self", "cls") and not arg[0].startswith("_")]


def fields(node: ast.ClassDef) -> list[tuple[str, str, str]]:
    """Returns the fields of a dataclass or named tuple, in the format of arguments()."""
    out, starred = [], False
    for stmt in node.body:
        if isinstance(stmt, ast.AnnAssign) and isinstance(stmt.target, ast.Name):
            default = stmt.value
            if isinstance(default, ast.Call):  # field(default=..., kw_only=True)
                options = {keyword.arg: keyword.value for keyword in default.keywords}
                default = options.get("default") or (
                    ast.Name("...") if "default_factory" in options else None
                )
                if not starred and "kw_only" in options:
                    starred = True
                    out.append(("*", "", ""))
            out.append((stmt.target.id, source(stmt.annotation), source(default)))
    return out


def source(node: ast.AST | None) -> str:
    return "" if node is None else ast.unparse(node).replace("T_co", "T")


def type_prefix(node: ast.AST | None) -> str:
    return f"`{source(node)}`. " if node else ""


def signature(name: str, node: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    returns = source(node.returns)
    prefix = "await " if isinstance(node, ast.AsyncFunctionDef) else ""
    return call(prefix + name, arguments(node), "" if returns in ("None", "") else f" -> {returns}")


def call(name: str, params: list[tuple[str, str, str]], returns: str = "") -> str:
    parts = [f"{arg}={default}" if default else arg for arg, _, default in params]
    line = f"{name}({', '.join(parts)}){returns}"
    if len(line) > 100:
        line = f"{name}(\n    " + ",\n    ".join(parts) + f",\n){returns}"
    return f"```text\n{line}\n```\n\n"


def render_doc(name: str, node: ast.AST, parameters: list[tuple[str, str, str]]) -> str:
    """Renders a docstring, with the types and defaults of the arguments that it documents."""
    doc = ast.get_docstring(node)  # type: ignore[arg-type]
    if not doc:
        raise ReferenceBuildError(f"{name} has no docstring")
    types = {arg.lstrip("*"): (hint, default) for arg, hint, default in parameters if arg != "*"}
    out, documented, in_list, in_code = [], set(), False, False
    for line in doc.splitlines():
        word, colon, rest = line.partition(": ")
        if colon and word in types:
            documented.add(word)
            if not in_list:
                out.append("")
            hint, default = types[word]
            details = (
                (f" (`{hint}`" + (f", default `{default}`" if default else "") + ")")
                if hint
                else ""
            )
            out.append(f"* `{word}`{details}: {prose(rest)}")
            in_list = True
        elif in_list and line.startswith("    "):
            out.append("  " + prose(line.strip()))
        else:
            in_list = in_list and not line
            code = line.startswith("    ") or in_code and not line
            if code and not in_code:
                out.append("```python")
            elif in_code and not code:
                out.append("```\n")
            in_code = code
            out.append(line[4:] if code else prose(line))
    if in_code:
        out.append("```")
    undocumented = [
        arg for arg, *_ in parameters if arg not in documented and not arg.startswith("*")
    ]
    if undocumented:
        raise ReferenceBuildError(
            f"the docstring of {name} does not document {', '.join(undocumented)}: add a line"
            f" '{undocumented[0]}: ...'"
        )
    return re.sub(r"\n{3,}", "\n\n", "\n".join(out).strip("\n") + "\n").replace(
        "\n\n```\n", "\n```\n"
    )


def prose(line: str) -> str:
    """Formats calls, and names with an underscore, as inline code."""
    if line.startswith("* "):  # a list item
        return "* " + prose(line[2:])
    parts = re.split(r"(`[^`]*`)", line)
    pattern = r"(?<![\w.\"])((?:[A-Za-z_][\w.]*\([^() ]*\))|\w*[a-z]_\w+|@\w+(?:\([^)]*\))?)"
    parts[::2] = [
        re.sub(pattern, r"`\1`", part).replace("*", r"\*").replace("<", "&lt;")
        for part in parts[::2]
    ]
    return "".join(parts)


if __name__ == "__main__":
    try:
        main()
    except ReferenceBuildError as exc:
        sys.exit(str(exc))
