"""JSON without the json package, whose import of re would double the startup time.

This uses the C accelerators directly, and falls back to json if they are missing or behave
differently.
"""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, TypeAlias

    Functions: TypeAlias = tuple[Callable[[object], bytes], Callable[[bytes], Any]]


def _reject(value: object) -> object:
    raise TypeError(f"{type(value).__name__} is not JSON serializable")


class _ScannerSettings:
    """The settings that the C scanner reads."""

    strict = False
    object_hook = None
    object_pairs_hook = None
    array_hook = None
    parse_float = float
    parse_int = int
    parse_constant = float
    memo: dict[str, str] = {}


def _build() -> Functions:
    from _json import encode_basestring, encode_basestring_ascii, make_encoder, make_scanner

    plain = make_encoder(None, _reject, encode_basestring, None, ":", ",", False, False, False)
    ascii_only = make_encoder(
        None, _reject, encode_basestring_ascii, None, ":", ",", False, False, False
    )
    scan = make_scanner(_ScannerSettings)  # type: ignore[arg-type]

    def dumps(value: object) -> bytes:
        # The C encoder needs a container, so wrap the value in a list and strip the brackets.
        try:
            return "".join(plain([value], 0))[1:-1].encode()
        except UnicodeEncodeError:  # a lone surrogate is not valid UTF-8
            return "".join(ascii_only([value], 0))[1:-1].encode()

    def loads(data: bytes) -> Any:
        text = data.decode().strip(" \t\r\n")
        try:
            value, end = scan(text, 0)
        except StopIteration:
            end = -1
        if end != len(text):
            raise ValueError("invalid JSON")
        return value

    sample = {"a": [1, 2.5, True, None, "\u00e9\n"], "b": {}}
    if (
        dumps(sample) != '{"a":[1,2.5,true,null,"\u00e9\\n"],"b":{}}'.encode()
        or loads(dumps(sample)) != sample
    ):
        raise ImportError("the C accelerators of json behave differently")
    return dumps, loads


def _build_fallback() -> Functions:
    import json

    plain = json.JSONEncoder(
        ensure_ascii=False, allow_nan=False, separators=(",", ":"), check_circular=False
    )
    ascii_only = json.JSONEncoder(allow_nan=False, separators=(",", ":"), check_circular=False)

    def dumps(value: object) -> bytes:
        try:
            return plain.encode(value).encode()
        except UnicodeEncodeError:
            return ascii_only.encode(value).encode()

    return dumps, json.loads


try:
    dumps, loads = _build()
except Exception:
    dumps, loads = _build_fallback()
