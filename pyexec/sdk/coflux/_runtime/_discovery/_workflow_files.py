"""Finds and hashes the files of a project that the strings in a workflow's code name."""

from __future__ import annotations

import os
from _blake2 import blake2b
from collections.abc import Iterable, Iterator
from functools import cache

from coflux._runtime._cache import _digests

# Only these count outside of deployed code, whose directory also has what runs have written.
_SOURCES = (".sql", ".yml", ".yaml", ".toml", ".j2", ".jinja", ".jinja2", ".sh", ".R", ".py")
_SEPARATORS = str.maketrans(dict.fromkeys("\"'`()[]{},;=<>|&", " "))
_MAX_STRING_LENGTH = 20_000
_CHUNK_BYTES = 1 << 20


class NamedFiles:
    """roots are the directories of the project's code."""

    def __init__(self, roots: Iterable[str]) -> None:
        deployed = os.environ.get("COFLUX_DEPLOYED", "")
        self._is_deployed = bool(deployed)
        directories = [deployed or os.environ.get("COFLUX_PROJECT_DIR", ""), *roots]
        self._roots = [os.path.realpath(directory) for directory in directories if directory]

    def describe(self, strings: set[str], modules: set[str]) -> set[str]:
        """Returns a line for each named file. modules has the files of the code with the strings."""
        bases = {base for file in modules for base in self._parents(os.path.realpath(file))}
        words = {word for text in strings for word in _words(text)}
        # A single word of a sentence may happen to be the name of a directory.
        paths = {word for word in words if word in strings or "/" in word}
        paths |= {os.path.dirname(path) for path in paths if "*" in path}
        directories = {*filter(os.path.isdir, _find(paths, bases))} - bases
        files = {*filter(os.path.isfile, _find(words, bases | directories))}
        suffixes = {word.rpartition("*")[2] for word in words}.intersection(_SOURCES) - {".py"}
        trees = [(base, "+" + suffix) for base in bases for suffix in suffixes]
        for directory in directories:
            has_named_file = any(file.startswith(directory + "/") for file in files)
            if _is_dbt_project(directory):
                trees.append((directory, "-.md"))
            elif suffixes or not has_named_file:
                trees.append((directory, "-.py"))
        if any(word.startswith("dbt") for word in words):
            for base in filter(_is_dbt_project, bases):
                trees += [(base, "+" + suffix) for suffix in (".sql", ".yml", ".csv")]
        files.update(file for tree in trees for file in _tree(*tree))
        return {
            f"{self._relative(file)} {_content(file)}"
            for file in files - modules
            if self._is_deployed or file.endswith(_SOURCES)
        }

    def _parents(self, file: str) -> Iterator[str]:
        while any(file.startswith(root + "/") for root in self._roots):
            file = os.path.dirname(file)
            yield file

    def _relative(self, file: str) -> str:
        return next(file[len(root) :] for root in self._roots if file.startswith(root + "/"))


def _words(text: str) -> list[str]:
    """Returns a string and its words, as those of a command or a query, if they could be paths."""
    if len(text) > _MAX_STRING_LENGTH:
        return []
    return [text, *text.translate(_SEPARATORS).split()]


def _find(words: set[str], directories: set[str]) -> Iterator[str]:
    """Yields the paths that the words would name below the directories, if their first part exists."""
    for word in words:
        parts = [part for part in word.split("/") if part not in ("", ".", "..")]
        if parts and not parts[-1].startswith("."):  # a file such as .env has secrets
            for directory in directories:
                if parts[0] in _entries(directory) and "\0" not in word:
                    yield os.path.join(directory, *parts)


@cache
def _entries(directory: str) -> frozenset[str]:
    try:
        return frozenset(os.listdir(directory))
    except OSError:
        return frozenset()


def _is_dbt_project(directory: str) -> bool:
    return "dbt_project.yml" in _entries(directory)


@cache
def _tree(directory: str, suffix: str) -> list[str]:
    try:
        return [*filter(os.path.isfile, _digests.walk(directory, [suffix]))]
    except _digests.TooLarge:  # such a directory has data
        return []


@cache
def _content(path: str) -> str:
    content = blake2b()
    try:
        with open(path, "rb") as file:
            while chunk := file.read(_CHUNK_BYTES):
                content.update(chunk)
    except OSError:
        pass  # the workflow fails with the same error if it reads the file
    return content.hexdigest()
