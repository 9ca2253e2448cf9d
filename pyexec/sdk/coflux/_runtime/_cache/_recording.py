"""Checks the inputs of earlier results before a call, and records those of the call."""

from __future__ import annotations

import os
import sys
import time

from coflux._code import _hash, _import_reads
from coflux._code._import_reads import ALL
from coflux._parameters import is_generator_function
from coflux._runtime._cache import _observer, _references, _variables
from coflux._runtime._cache._checks import ARGUMENT, ENVIRONMENT, OWN, PROJECT, Checks
from coflux._runtime._cache._digests import CHANGED, Digests
from coflux._runtime._cache._named_files import NamedFiles
from coflux._runtime._cache._project import Project
from coflux._runtime._cache._reads import ProcessReads, Reads

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._execution._interfaces import Parts
    from coflux._target import Target

# These differ between the executions of one node.
_PER_EXECUTION = ("COFLUX_", "CUDA_VISIBLE_DEVICES", "PWD", "TMPDIR")

_process_reads = ProcessReads()


class Recording:
    """The inputs of one execution. Its job has a call.Cache."""

    def __init__(self, context: Parts, target: Target[..., Any]) -> None:
        assert context.job.cache is not None
        self._context = context
        self._target = target
        self._settings = context.job.cache
        self._fn = target.wrapped_task[1] if target.wrapped_task else target.fn
        self._project = project = Project(context.job, context.process, target.module)
        self._digests = Digests(self._settings["key"], project.root if project.is_deployed else "")
        self._environment = _import_reads.raw_environment()  # the call may change it
        self._secrets = _import_reads.secret_names(context.job.secrets)
        self.reads: Reads | None = None  # set while the function runs
        self._report: dict[str, object] | None = None

    def reuse(self) -> bool:
        """Reports whether an earlier result has the same inputs, so that the function need not run."""
        for entry in self._settings.get("entries", ()):
            if all(self._digest(check) == check["digest"] for check in entry.get("checks", ())):
                self._report = {"reused": entry["execution"]}
                return True
        return False

    def _digest(self, check: dict[str, str]) -> str:
        if check["method"] == "variable":
            return self._digests.of_text(self._environment.get(os.fsencode(check["name"])))
        if check["method"] == "constants":
            return self._digests.of_text(_hash.digest(self._fn))
        if check["method"] == "definition":
            return self._digests.of_text(_hash.digest(_references.find_definition(check["name"])))
        path = os.path.normpath(os.path.join(self._project.root, check["name"]))
        return self._digests.of_path(check["method"], path)

    def _check(self, kind: str, method: str, name: str) -> dict[str, str]:
        check = {"kind": kind, "method": method, "name": name}
        return {**check, "digest": self._digest(check)}

    def start(self, arguments: list[Any]) -> None:
        job = self._context.job
        project = self._project
        self._constants = [self._check(OWN, "constants", "")] if self._has_own_constants() else []
        ignored = self._settings.get("ignored", ())
        compared = [value for index, value in enumerate(arguments) if index not in ignored]
        contents = _references.Contents(compared)
        self._strings = contents.strings
        if project.root:
            names = contents.definitions()
            self._constants += [self._check(PROJECT, "definition", name) for name in names]
        paths = map(project.resolve, contents.paths)
        resolved = [path for path in paths if not project.is_temporary(path)]
        is_kept = job.reuse or bool(job.shared_calls)
        self.reads = Reads(project, _process_reads if is_kept else ProcessReads(), resolved)
        self.reads.is_incomplete = is_kept  # an earlier call may not have been recorded
        self._modules = {*sys.modules}
        self._started_ns = time.time_ns()
        _observer.install()

    def _has_own_constants(self) -> bool:
        """Reports whether the call's key may not cover the constants that this process has."""
        version = self._settings.get("version", "")
        if _hash.HIDDEN in version:
            return True
        is_imported = self._context.process.import_seconds() > 0
        if "+" not in version or not (is_imported or _import_reads.has_read(self._secrets)):
            return False
        # The key of a submitted workflow has the hash of an import that may be days old.
        is_workflow = self._target.kind == "workflow"
        own_version = _hash.cache_version(self._fn, self._secrets)
        return (is_imported and is_workflow) or not version.endswith(own_version)

    def finish(self, value: object = None) -> dict[str, object] | None:
        """Stops recording, and returns a call.CacheReport. Later calls return the same."""
        if (reads := self.reads) is not None:
            self.reads = None
            try:
                self._report = self._describe(reads, value)
            except Exception as exc:  # the call must keep its result
                self._context.logs.log(4, "the result is not cached: {error}", {"error": repr(exc)})
                check = {"kind": ARGUMENT, "method": "", "name": "", "digest": CHANGED}
                self._report = {"checks": [check]}
        return self._report

    def _describe(self, reads: Reads, value: object) -> dict[str, object]:
        context = self._context
        if context.streams.open_count or is_generator_function(
            self._fn
        ):  # its reads are still to come
            reads.is_incomplete = True
            reads.process.variables.add(ALL)
        imported = [sys.modules.get(name) for name in {*sys.modules} - self._modules]
        references = _references.References(self._fn)
        for module in imported:  # by a computed name, which the code hash cannot follow
            attributes = getattr(module, "__dict__", {})
            file = attributes.get("__file__")
            if isinstance(file, str) and not references.covers_module(
                attributes.get("__name__", "")
            ):
                reads.add_name(file)
        checks = Checks(reads, self._started_ns)
        checks.add_observed(_import_reads.files if references.has_objects else {})
        if self._project.root:
            strings = references.strings | self._strings
            checks.add_named(NamedFiles(reads, strings, references.modules))
        checks.add_arguments()
        checks.add_result(_references.Contents(value).paths)

        names, environment = self._describe_variables(reads, references)
        return {
            "variables": sorted(names),
            "checks": [*checks.describe(self._digests), *environment, *self._constants],
        }

    def _describe_variables(
        self, reads: Reads, references: _references.References
    ) -> tuple[set[str], list[dict[str, str]]]:
        """Returns the names that the leader compares, and checks for the values from elsewhere."""
        context = self._context
        at_import = _variables.of_import(references)
        names = reads.process.variables | at_import | _variables.of_native_code()
        names |= {*(context.job.secrets or ())} & {*_import_reads.variables}
        if reads.is_incomplete:
            names |= {text for text in references.strings if text.isupper() and text.isidentifier()}
        names = _variables.expand(names, self._secrets)
        own = reads.process.own_variables | (set() if ALL in at_import else at_import)
        # A test may change the environment while its node is running.
        node_kind = (
            ENVIRONMENT if context.process.owns_process or context.job.shared_calls else ARGUMENT
        )
        of_node = own | (names & self._secrets)
        # The import may set variables, and another version of the code those that are unset now.
        of_code = _variables.matching(names, _import_reads.assigned)
        if self._project.is_deployed or _import_reads.assigned:
            of_code |= {name for name in own if os.fsencode(name) not in self._environment}
        return names, [
            self._check(kind, "variable", name)
            for kind, found in ((node_kind, of_node), (PROJECT, of_code - self._secrets))
            for name in sorted(found)
            if name.isascii() and not name.startswith(_PER_EXECUTION)
        ]
