"""once=: claims the key of an effect before its function is called. See scheduler/once/claim.go."""

from __future__ import annotations

import itertools
import operator
import sys
from enum import Enum
from string import Formatter

from coflux import _errors, _failures
from coflux._calls import _identity
from coflux._channel import RequestFailed
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from typing import Any

    from coflux._base._messages import Error
    from coflux._effects._traffic import Traffic
    from coflux._execution._interfaces import Parts, Values
    from coflux._target import Target

# Besides str and int, the types whose text identifies a value, by module.
_KEY_TYPES = {"datetime": "date", "decimal": "Decimal", "uuid": "UUID"}

_NO_DEFAULT = object()

_MAX_KEY_BYTES = 200  # see once.CheckOnceKey

# A key is compared with those whose Decimals have up to this many places, within a total.
_SIMILAR_PLACES = 8
_SIMILAR_KEYS = 100

_WORD_ADVICE = (
    "\nTo let such a failure be retried, send coflux.current().idempotency_key to a receiver that"
    " recognizes it. Or raise coflux.RetryAfter where you know that nothing has happened, which does"
    " not count after a lost response or an accepted write."
)


class OnceWindow(int):
    """The once_window option, in milliseconds.

    The pickles of sent code refer to this class, and cache keys hash them.
    """


class Claim:
    """The permission of an execution to call its function."""

    def __init__(self, target: Target[..., Any], key: str, generation: int, repeats: bool) -> None:
        self.target, self.key = target, key
        self.generation = generation
        self.repeats = repeats  # an earlier attempt may have had the effect
        self.traffic: Traffic | None = None

    def observe(self, context: Parts, announces: bool) -> None:
        """Starts to record what the attempt does to the outside."""
        from coflux._effects import _traffic

        link = context.link
        values = context.values
        working, temporary = values.paths.directories[:2]
        sent = vars(context.job).get("values_dir", "")  # the default is shared
        directories = (working, temporary, sent, values.download_directory() or "")
        announce = (lambda: link.notify("may_have_effect", {})) if announces else None
        self.traffic = _traffic.Traffic(directories, link.is_connected, announce)

    def describe_error(
        self, context: Parts, exc: BaseException, describe: Callable[..., Error]
    ) -> Error:
        """Describes the function's exception. A refusal counts only if it covers every attempt."""
        doubt, is_observed = self._judge(context, exc)
        if isinstance(exc, _errors.EffectRefused) and self.repeats:
            earlier = f'an earlier attempt with the key "{self.key}" may have had its effect'
            exc = self._unknown_outcome(context, exc, f"was refused ({exc}), but {earlier}")
        elif doubt and context.keys.reports_key_use:  # it has not read its idempotency key
            cause = f"{type(exc).__name__}: {_failures.text(exc)}"
            exc = self._unknown_outcome(context, exc, f"{doubt} ({cause})", _WORD_ADVICE)
        error = describe(exc, self.target, context.keys.has_had_effect)
        if doubt and error["kind"] not in ("unknown", "refused"):
            error["kind"] = "doubt"
        elif is_observed and error["kind"] == "other":
            error["kind"] = "no_effect"
        return error

    def _judge(self, context: Parts, exc: BaseException) -> tuple[str, bool]:
        """Returns why the outcome is unknown or "", and whether it was seen to have no effect."""
        if (
            self.traffic is None
            or context.keys.has_had_effect
            or isinstance(exc, _errors.EffectUnknown)
        ):
            return "", False
        try:
            from coflux._effects import _doubt

            module = self.target.fn.__module__ or ""
            attempt = _doubt.Attempt(exc, self.traffic, module, context.process.owns_process)
            doubt = attempt.explain()
            if doubt and not context.keys.reports_key_use and attempt.has_replaced_error():
                return (
                    "",
                    False,
                )  # a repetition is safe, and the task has chosen what its callers get
            return doubt, not doubt and attempt.is_observed()
        except Exception as problem:  # for example, it is out of memory or descriptors
            return f"failed, and its requests could not be checked because of {problem!r}", False

    def _unknown_outcome(
        self, context: Parts, cause: BaseException, reason: str, advice: str = ""
    ) -> Exception:
        """Returns an EffectUnknown, which query.DescribeKeyInDoubt rewrites up to the advice."""
        step = context.execution_id.rpartition(":")[0]
        unknown = _errors.EffectUnknown(
            f"{self.target.name} {reason}.\nCheck whether it has had its effect, and report that"
            f" with 'coflux failures resolve {step}'.{advice}"
        )
        return _caused_by(cause, unknown)


def _caused_by(cause: BaseException, exc: Exception) -> Exception:
    exc.__cause__ = cause
    return exc.with_traceback(cause.__traceback__)


def forget_undone(key: str, generation: int | None = None) -> None:
    """Ends one generation of a once= key, because this task undoes its effect, as a refund does.

    The next call with the key runs, with any arguments and a new idempotency key. If that
    generation has already ended, nothing happens. The audit log records the call. It works only
    inside a task, and does nothing outside of a mesh.

    Call it before you send the refund. A repeated refund cannot undo a later charge. The next call
    waits for this task. If it fails or is cancelled, the effect may remain, so that call raises
    `EffectUnknown` until you have decided.

    It raises `OnceError` if this run has no result for the key, and no generation is given.

    key: the key of the effect, such as "charge:A-17".
    generation: by default, the one whose result this run has received. In any other run, pass the
        `current().generation` of the call that had the effect.
    """
    is_valid = generation is None or type(generation) is int and generation >= 1
    if not isinstance(key, str) or not is_valid:
        raise TypeError(
            "forget_undone() takes a key as a string, and optionally a generation from 1, not"
            f" {key!r:.80} and {generation!r:.80}"
        )
    context = _context.entered()
    if context is None and _context.local().call.get(None) is not None:
        return
    if context is None or context.function.is_workflow or not _context.active():
        raise RuntimeError(
            "forget_undone() can only be used inside a task: call it in the one that undoes the"
            " effect. Elsewhere, run 'coflux once forget --undone KEY'"
        )
    params = {"key": key, "generation": generation or 0}
    try:
        context.channel.wait(context.link.start("undo_once", params))
    except RequestFailed as refusal:
        raise _errors.OnceError(f"forget_undone() has failed: {refusal.message}") from None


def template_problems(target: Target[..., Any]) -> list[str]:
    """Returns the reason if no arguments can give a valid key.

    It fails a deploy but not the import, which versions that are already deployed must pass.
    """
    parts = Formatter().parse(target.once)
    shortest = "".join(literal + "x" * (field is not None) for literal, field, _, _ in parts)
    if (size := len(shortest.encode(errors="replace"))) > _MAX_KEY_BYTES:
        problem = f"has at least {size} bytes, but the limit is {_MAX_KEY_BYTES}. Shorten it"
    elif any(c < " " or "\x7f" <= c <= "\x9f" for c in shortest):
        problem = "has a control character, such as a newline. Remove it"
    else:
        return []
    return [f"{target.module}.{target.name} cannot run: its once= key {problem}"]


def is_observed(target: Target[..., Any]) -> bool:
    """Reports whether the failures of a function with once= are judged by what it has done."""
    return target.stops_callers or (target.kind == "task" and not target.has_old_defaults)


def claim(context: Parts, target: Target[..., Any], arguments: Sequence[object]) -> None:
    """Returns if the function may be called. Ends the process if it gets another call's outcome."""
    given = dict(zip(target.parameters.kinds, arguments))
    values = {**target.parameters.defaults, **given}
    if target.parameters.has_placeholders():
        from coflux._signatures import _placeholders

        values = dict(zip(values, _placeholders.with_constants(values.values())))
    key, *similar_keys = _format_keys(target, values)
    digests = _hash_arguments(context.values, target, given)
    compared = target.once_compare
    names = [n if compared is None or n in compared else "" for n in target.parameters.kinds]
    params: dict[str, object] = {
        "key": key,
        "similar_keys": similar_keys,
        "parameters": names,
        "signature": target.parameters.signature,
        "digests": [digests.get(name, "").partition(" ")[2] for name in names],
        "arguments": _combine(digest for name, digest in digests.items() if name in names),
    }
    if compared is not None:
        params |= {"compares_some": True, "all_arguments": _combine(digests.values())}
    if target.once_window:
        params["window"] = int(target.once_window)
    if target.stops_callers:
        params["stops"] = True
    announces = is_observed(target) and context.process.owns_process
    if announces:
        params["announces"] = True
    try:
        reply: Any = context.channel.wait(context.link.start("claim_once", params))
    except RequestFailed as refusal:
        kind = _errors.EffectUnknown if refusal.code == "once_unknown" else _errors.OnceError
        again = "" if context.execution_id.endswith(":1") else " again"
        error = kind(f"{target.name} was not run{again}: {refusal.message}")
        vars(error)["_coflux_refused"] = True
        raise error from None
    if not reply["idempotency_key"]:
        context.channel.drain()
        context.process.exit()
    context.job.key = reply["idempotency_key"]
    permission = Claim(target, key, reply["generation"], reply["repeats"])
    if is_observed(target):
        permission.observe(context, announces)
    context.keys.claim = permission
    context.keys.reports_key_use = True
    context.keys.once = target.kind == "task"


def _format_keys(target: Target[..., Any], values: dict[str, object]) -> list[str]:
    """Returns the key, and then those that differ from it only in a Decimal's trailing zeros."""
    formatter = Formatter()
    parts: list[list[str]] = []  # the spellings of each
    for literal, field, spec, _ in formatter.parse(target.once):
        parts.append([literal])
        if field is None:
            continue
        problem = f"{target.name} was not run: {{{field}}} in once={target.once!r}"
        try:
            value = formatter.get_field(field, (), values)[0]
            text = _format_value(value, spec or "")
        except (AttributeError, LookupError, TypeError, ValueError) as exc:
            raise _errors.OnceError(f"{problem} has no value: {exc!r}") from None
        if not text:
            raise _errors.OnceError(
                f"{problem} is {value!r:.80}, which does not identify an effect. Use a non-empty"
                " string, an integer, a date, a Decimal, a UUID or an enum"
            )
        parts.append([text] if spec else [text, *_other_spellings(value, text)])
    return ["".join(key) for key in itertools.islice(itertools.product(*parts), _SIMILAR_KEYS)]


def _other_spellings(value: Any, text: str) -> list[str]:
    """Returns the texts of the Decimals that equal a value, besides its own."""
    decimal = sys.modules.get("decimal")
    if decimal is None or not isinstance(value, decimal.Decimal) or not value.is_finite():
        return []
    if abs(value.adjusted()) > _MAX_KEY_BYTES:
        return []
    spellings = [format(value, f".{places}f") for places in range(_SIMILAR_PLACES + 1)]
    equal = (s for s in (*spellings, str(value.normalize())) if decimal.Decimal(s) == value)
    return [s for s in dict.fromkeys(equal) if s != text]


def _format_value(value: Any, spec: str) -> str:
    """Returns the text of a value in a key, or "" if it is no identifier."""
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, bool):
        return ""
    if hasattr(value, "__index__"):  # also NumPy's integers
        return format(operator.index(value), spec)
    kinds = (getattr(sys.modules.get(module), name, str) for module, name in _KEY_TYPES.items())
    return format(value, spec) if isinstance(value, (str, *kinds)) else ""


def _hash_arguments(
    serializer: Values, target: Target[..., Any], given: dict[str, object]
) -> dict[str, str]:
    """Hashes each argument with its position, except defaults, so that a parameter can be added."""
    parts = {}
    for position, (name, value) in enumerate(given.items()):
        digest = _identity.hash_values(serializer, [value], True)
        default = target.parameters.defaults.get(name, _NO_DEFAULT)
        if (
            type(default) is not type(value)
            or _identity.hash_values(serializer, [default], True) != digest
        ):
            parts[name] = f"{position} {digest}"
    return parts


def _combine(digests: Iterable[str]) -> str:
    return _identity.derive("arguments", " ".join(digests))
