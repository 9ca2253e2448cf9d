"""Triggers: @workflow(on=...). Nodes poll files themselves; _executing/_poll.py runs functions."""

from __future__ import annotations

import copy
import os

from coflux._options import milliseconds, secret_names, tags
from coflux._parameters import _KEYWORD_ONLY, _POSITIONAL_OR_KEYWORD, Parameters, unwrapped
from coflux._target import Target

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any, Literal

    from coflux._decorators import Decorator
    from coflux._options import Duration, Names, Tags

# The batch size that means no limit.
ALL = -1


class Source:
    """What a trigger watches."""

    def __init__(self, kind: str, subjects: list[str], **settings: object) -> None:
        self.settings: dict[str, Any] = {"kind": kind, "what": subjects, **settings}

    def wire(self, target: Target[..., Any]) -> dict[str, object]:
        """Returns the source in manifest format."""
        out = dict(self.settings)
        out["bare"] = out.get("bare") or not target.parameters.kinds  # pass no argument
        if out["kind"] == "finished":
            out["what"] = [
                name if "/" in name else f"{target.module}/{name}" for name in out["what"]
            ]
        elif not out.get("node"):
            out["requires"] = out.get("requires") or target.options.requires
        if out["kind"] == "files":
            out["copy"] = _takes_files(target)
            if any(pattern.startswith("s3://") for pattern in out["what"]):
                out["secrets"] = [name for name in target.secrets if name.startswith("AWS_")]
        return {name: value for name, value in out.items() if value}


class Trigger(Source):
    """A polling function, as returned by @trigger.

    Call it like the function, for example in tests.
    """

    remember = 0  # the deduplication window, in milliseconds

    def __init__(self, fn: Callable[..., Any], **settings: object) -> None:
        self.__name__: str = getattr(fn, "__name__", type(fn).__name__)
        super().__init__("function", [self.__name__], **settings)
        self.fn = self.__wrapped__ = fn
        self.__doc__ = fn.__doc__
        parameters = Parameters(fn)
        self.has_state = bool(parameters.kinds)
        names = list(parameters.kinds)
        if isinstance(fn, Target):
            raise TypeError(
                f"{self.__name__} is a {fn.kind}: a trigger must be a separate function, passed to"
                " @workflow(on=...)"
            )
        if names and (
            parameters.kinds[names[0]] > _POSITIONAL_OR_KEYWORD
            or not isinstance(parameters.defaults.get(names[0]), (dict, type(None)))
        ):
            raise TypeError(
                f"the parameter of trigger {self.__name__} receives a dict that the mesh"
                f" stores: write def {self.__name__}(state), and state.get({names[0]!r})"
            )
        _require_defaults(f"trigger {self.__name__} receives only its state", parameters, names[1:])

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        return self.fn(*args, **kwargs)

    def poll(self, state: dict[str, Any], status: int | bool) -> tuple[Any, int | bool]:
        """Calls the function for a node, and returns its result and the new status.

        The status is the number of existing items that wait for a choice, or the choice: whether
        they start runs. Only new_rows and new_mail use it.
        """
        return self.fn(state) if self.has_state else self.fn(), status


def new_files(
    *patterns: str | os.PathLike[str],
    node: str | None = None,
    every: Duration = "10s",
    rest: Duration | None = None,
    marker: str | None = None,
    batch: bool | int = False,
    existing: bool = True,
    exclude: str | os.PathLike[str] | Sequence[str | os.PathLike[str]] = (),
    identity: Literal["path", "content"] = "path",
    name: str | None = None,
    expect: str | None = None,
) -> Source:
    """Starts a workflow for each new or changed file: `@workflow(on=new_files("/drop/*.csv"))`.

    The workflow's first parameter receives the path. If it is annotated as `File`, it receives a
    copy of the file, on whichever node the workflow runs.

    A folder name matches all its files. Wildcards always skip:

    * names that start with `.` or `~$`;
    * temporary names that end in `.part`, `.partial`, `.filepart`, `.crdownload`, `.opdownload`,
      `.tmp`, `._COPYING_`, `.gstmp`, `.!qB` or `~` (case-insensitive);
    * `Thumbs.db`, `desktop.ini`, and system folders such as `#recycle`, `$RECYCLE.BIN`, `@eaDir`,
      `__MACOSX` and `_temporary`.

    To match one of these, name it explicitly, as in `/drop/*.tmp`.

    For S3, a parameter that is not a `File` receives the URL, such as
    `"s3://exports/daily/a.json"`. The poll uses the workflow's secrets whose names start with
    `AWS_`, such as `AWS_ENDPOINT_URL`, and falls back to the node's settings.

    patterns: absolute paths with `*`, `?`, `[...]` and `**`, or `s3://bucket/prefix/*.csv`. A
        trailing slash matches all files in that folder.
    node: the name of the node that has the folder. Without it, all nodes that serve the module are
        expected to see the same folder.
    every: the polling interval.
    rest: the settle time, or how long a file's size and modification time must stay unchanged
        before it counts as complete. The default is 10 seconds, or 0 for S3. Use 0 if files are
        renamed into place once they
        are complete.
    marker: the file that marks others as complete: a suffix such as ".done", or a name such as
        "_SUCCESS", which applies to its folder and all folders below. With a marker, rest defaults
        to 0. It adds to the wait after a suffix marker, and replaces the wait after a named marker.
    batch: True passes all new files to one run, as a list; a number limits the list's length.
    existing: whether files that already exist at the first poll also start runs.
    exclude: patterns of files and folders to ignore, such as "done" or "*.bak". They match at any
        depth, unless they begin with a slash.
    identity: with "content", a file is ignored if the same content has already started a run, as
        with moves and restored backups.
    name: identifies the trigger in its workspace, so that it keeps its state when the workflow or
        the module is renamed.
    expect: a cron expression, such as "0 8 * * *". If nothing has arrived by that time, 'missed'
        alerts fire. It uses the workflow's timezone and calendar.
    """
    if not patterns:
        raise TypeError('new_files() needs a pattern, such as "/drop/*.csv"')
    globs = [_pattern(pattern) for pattern in patterns]
    if marker is not None and (
        not isinstance(marker, str) or not marker.strip(".") or "/" in marker or "*" in marker
    ):
        raise ValueError(
            f"marker must be a suffix such as '.done' or a name such as '_SUCCESS', not {marker!r}"
        )
    if rest is None:
        rest = 0 if marker or all(glob.startswith("s3://") for glob in globs) else 10
    if node is not None and (not isinstance(node, str) or not node):
        raise TypeError(f"node must be a node name, as shown by 'coflux nodes', not {node!r}")
    if identity not in ("path", "content"):
        raise ValueError(f"identity must be 'path' or 'content', not {identity!r}")
    return Source(
        "files",
        globs,
        node=node,
        every=_every(every),
        rest=milliseconds("rest", rest),
        marker=marker,
        batch=_batch(batch),
        skipExisting=not existing,
        exclude=_exclusions(exclude),
        byContent=identity == "content",
        **_common_options(name, expect),
    )


def finished(
    *workflows: str | Target[..., Any],
    all: bool = False,
    failed: bool = False,
    result: bool = True,
    name: str | None = None,
    expect: str | None = None,
) -> Source:
    """Starts a workflow whenever a run of another workflow succeeds:
    `@workflow(on=finished("etl.load"))`.

    The workflow's first parameter receives the result. Its other parameters receive the upstream
    arguments of the same names, and `scheduled_time()` is that of the upstream run.
    `finished(a, b)` starts a run after either workflow, so two runs if both succeed. To wait for
    both, pass `all=True`.

    If you rename the upstream workflow, update `finished(...)` in the same deployment. Runs that
    finish while the trigger is paused start their downstream runs when it is resumed, unless it has
    never been active.

    workflows: the upstream workflows: the objects themselves, "module.name", or only the name if
        the module is the same.
    all: start one run when each workflow has succeeded for the same period: with equal values of the
        parameters that they share, or else in the same hour, day, week or month of their schedules.
        Parameters with the shared names receive the values. Any other first parameter receives a
        dict from each "module/name" to its run ID, for `Client().run(id).result()`.
    failed: start on runs that failed after all retries instead. The parameter receives a dict with
        `run`, `workflow` and `error`.
    result: with False, the first parameter is treated like the others.
    name: same as in `new_files`.
    expect: same as in `new_files`.
    """
    if not workflows:
        raise TypeError('finished() needs a workflow, such as "etl.load"')
    if all and failed:
        raise ValueError(
            "finished(all=True) waits for successes, so it cannot have failed=True: handle failures"
            " in a separate workflow"
        )
    return Source(
        "finished",
        [_workflow_name(workflow) for workflow in workflows],
        all=bool(all),
        failed=bool(failed),
        bare=not result,
        **_common_options(name, expect),
    )


def trigger(
    fn: Callable[..., Any] | None = None,
    /,
    *,
    every: Duration = "1m",
    timeout: Duration = "1m",
    batch: bool | int = False,
    requires: Tags | None = None,
    secrets: Names = (),
    remember: Duration = 0,
    name: str | None = None,
    expect: str | None = None,
) -> Trigger:
    """Turns a function into a trigger that polls for new events.

    `@workflow(on=function)` starts a run for each event in the list that it returns.

    If the function has a parameter, it receives a dict that the mesh stores between polls, and
    returns only what is new. A function without a parameter returns everything, and events that it
    did not return in the previous poll count as new.

    Those events are plain values, such as strings, numbers and dicts.

    The function runs on any node that serves the module. A module's triggers share processes, so
    close whatever you open. Tasks that the function calls run in the same process.

    fn: the function, if `@trigger` is written without parentheses.
    every: the polling interval.
    timeout: the time after which a poll is terminated and fails.
    batch: True passes all new events to one run, as a list; a number limits the list's length.
    requires: tags of the nodes that can poll; by default, the workflow's tags.
    secrets: names of secrets to provide to the function in os.environ.
    remember: for a function without a parameter, the deduplication window: how long a missing
        event is remembered, so that it does not count as new if it reappears, such as "30d".
    name: same as in `new_files`.
    expect: same as in `new_files`.
    """
    settings = poll_settings(every, timeout, batch, requires, secrets, name, expect)
    if fn is not None and not callable(fn):
        raise TypeError(f"trigger() takes keyword arguments: write @trigger(every={fn!r})")

    def decorate(fn: Callable[..., Any]) -> Trigger:
        instance = Trigger(fn, **settings)
        instance.remember = milliseconds("remember", remember)
        if instance.remember and instance.has_state:
            raise TypeError(
                f"remember is for a function without a parameter: {instance.__name__} uses its state"
                " to decide what is new"
            )
        return instance

    # Type checkers treat a call of a Trigger as Any.
    return decorate if fn is None else decorate(fn)  # type: ignore[return-value]


def poll_settings(
    every: Duration,
    timeout: Duration,
    batch: bool | int,
    requires: Tags | None,
    secrets: Names,
    name: str | None,
    expect: str | None,
) -> dict[str, object]:
    """Validates the options of a polling function, and returns them in manifest format."""
    limit = milliseconds("timeout", timeout)
    if not 0 < limit <= 30 * 60_000:
        raise ValueError(
            f"a trigger's timeout must be greater than 0 and at most 30 minutes, not {timeout!r}."
            " Move long-running work to the workflow"
        )
    return dict(
        every=_every(every),
        timeout=limit,
        batch=_batch(batch),
        requires=tags(requires),
        secrets=list(secret_names(secrets)),
        **_common_options(name, expect),
    )


def has_expect_option(on: object) -> bool:
    """Reports whether a trigger has expect=, which uses its workflow's calendar options."""
    return isinstance(on, Source) and bool(on.settings.get("expect"))


def with_trigger(on: object, decorator: Decorator, calendar: dict[str, object]) -> Decorator:
    """Wraps the decorator of a workflow with on=. calendar has the settings for expect=."""
    if isinstance(on, (list, tuple)):
        raise TypeError(
            "on= takes one trigger. new_files() and finished() take several patterns or workflows;"
            " for other combinations, write a small workflow for each"
        )
    if isinstance(on, Target):
        raise TypeError(f"write on=finished({on.name}) to start when that workflow finishes")
    if not isinstance(on, Source):
        raise TypeError(
            "on= takes new_files(...), new_mail(...), new_rows(...), finished(...) or a function"
            f" with @trigger, not {on!r}"
        )

    def decorate(fn: Any) -> Any:
        target = decorator(fn)
        names, omits_argument = list(target.parameters.kinds), on.settings.get("bare")
        if target.refusal:
            return target
        if (
            names
            and not omits_argument
            and target.parameters.kinds[names[0]]
            not in (_POSITIONAL_OR_KEYWORD - 1, _POSITIONAL_OR_KEYWORD, _KEYWORD_ONLY)
        ):
            raise TypeError(
                f"{target.name} has a trigger, so it needs a regular first parameter for the event"
            )
        if on.settings["kind"] == "finished" and {
            target.name,
            f"{target.module}/{target.name}",
        } & set(on.settings["what"]):
            raise ValueError(
                f"{target.name} would start itself forever: use recurrent=True or a schedule"
                " instead"
            )
        if not on.settings.get("all"):  # which passes the shared arguments by name
            _require_defaults(
                f"{target.name} has a trigger",
                target.parameters,
                names if omits_argument else names[1:],
            )
        has_times = on.settings["kind"] == "finished" and not on.settings.get("failed")
        if "deadlineAt" in (target.watch or {}) and not (
            has_times or target.schedule or target.schedules
        ):
            raise ValueError(
                f"{target.name} has a time of day as its deadline, which needs a schedule, or"
                " finished() after one. Use a duration such as '2h', or expect= on the trigger"
            )
        target.on = on
        if calendar:
            target.on = copy.copy(on)  # other workflows may share the source
            target.on.settings = {**on.settings, **calendar}
        return target

    return decorate


def _require_defaults(reason: str, parameters: Parameters, names: list[str]) -> None:
    for name in names:
        if name not in parameters.defaults:
            raise TypeError(f"{reason}, so its parameter {name} needs a default")


def _pattern(pattern: object) -> str:
    text = os.fspath(pattern) if isinstance(pattern, (str, os.PathLike)) else None
    if not isinstance(text, str):
        raise TypeError(
            f'a pattern must be a string or a Path, such as "/drop/*.csv", not {pattern!r}'
        )
    text = os.path.expanduser(text)
    if not text.startswith(("/", "s3://")):
        raise ValueError(
            f"{text!r} must start with / or s3://, because each node has a different working"
            f" directory. For a path next to the module, use Path(__file__).parent / {text!r}"
        )
    return text


def _exclusions(exclude: object) -> list[str]:
    items: Sequence[Any] = exclude if isinstance(exclude, (list, tuple)) else [exclude]
    globs = [os.fspath(item) if isinstance(item, os.PathLike) else item for item in items]
    if not all(isinstance(glob, str) and glob for glob in globs):
        raise TypeError(
            'exclude must be a pattern or a list of patterns, such as ["done", "*.bak"], not'
            f" {exclude!r}"
        )
    return [os.path.expanduser(glob) if glob.startswith("~/") else glob for glob in globs]


def _common_options(name: object, expect: object) -> dict[str, object]:
    """Validates the options that all triggers share. The node checks the cron expression."""
    if name is not None and (not isinstance(name, str) or not name.strip()):
        raise TypeError(f'a trigger\'s name must be a string, such as "invoices", not {name!r}')
    if expect is not None and (not isinstance(expect, str) or not expect.strip()):
        raise TypeError(f'expect must be a cron expression, such as "0 8 * * *", not {expect!r}')
    return {"name": name, "expect": expect}


def _workflow_name(value: object) -> str:
    if isinstance(value, Target) and value.kind != "workflow":
        raise TypeError(f"{value.name} is a task, and finished() accepts only workflows")
    if isinstance(value, Target):
        return f"{value.module}/{value.name}"
    if not isinstance(value, str) or not value:
        raise TypeError(
            f'finished() takes workflows, or their names such as "etl.load", not {value!r}'
        )
    return value if "/" in value else "/".join(value.rsplit(".", 1))


def _every(every: object) -> int:
    interval = milliseconds("every", every)
    if interval < 1000:
        raise ValueError(f"every must be at least a second, not {every!r}")
    return interval


def _batch(batch: object) -> int:
    if batch is True:
        return ALL
    if not isinstance(batch, int) or batch < 0:
        raise ValueError(
            f"batch must be True or the maximum number of events per run, not {batch!r}"
        )
    return int(batch)


def _takes_files(target: Target[..., Any]) -> bool:
    """Reports whether the first parameter is annotated with File or Asset, or a list of them."""
    import typing

    from coflux._signatures._annotations import _eval_annotation, _raw_annotations

    def mentions_files(annotation: object) -> bool:
        is_file_type = (
            isinstance(annotation, type)
            and annotation.__module__.startswith("coflux")
            and annotation.__name__ in ("File", "Asset")
        )
        return is_file_type or any(mentions_files(part) for part in typing.get_args(annotation))

    fn = unwrapped(target.fn)
    return any(
        mentions_files(_eval_annotation(_raw_annotations(fn).get(name), fn))
        for name in list(target.parameters.kinds)[:1]
    )
