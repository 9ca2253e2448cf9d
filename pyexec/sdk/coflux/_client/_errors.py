"""The exceptions of the client. Each is also an instance of the built-in class for its cause."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from coflux._errors import CofluxError

if TYPE_CHECKING:
    from coflux._client._runs import Run

MAY_BE_APPLIED = "the change may have been applied, or may be applied later"


class ClientError(CofluxError):
    """The mesh has refused a client's request, or has not responded.

    The exception is also a ConnectionError if no node responds or the mesh has no quorum, a
    LookupError if something does not exist, a TypeError if the arguments do not match, a
    PermissionError if the token may not send code, and usually a RuntimeError otherwise.

    code: the error code of the HTTP API, such as "unauthorized" or "disk_full", or "no_answer" if no
        node responds. Unlike the message, it does not change between versions.
    status: the HTTP status of the error, or None if there was no error response.
    """

    code: str
    status: int | None


class OutcomeUnknown(ClientError):
    """A client's write has failed, but it may have been applied, or may be applied later.

    The exception is also an instance of the class for its cause, usually ConnectionError.

    retry_key: pass it to Client.with_retry_key() to retry safely. It is None if the key has
        expired, and for Run.cancel(), which is always safe to repeat.
    """

    retry_key: str | None = None

    def __str__(self) -> str:
        text = annotate(super().__str__())
        if self.retry_key:
            text += (
                ". To retry safely, repeat the call within ten minutes on"
                f" client.with_retry_key({self.retry_key!r})"
            )
        return text


class IncompleteSubmission(ClientError, RuntimeError):
    """Client.submit_many() has not started a run for every item. Its code is "incomplete".

    runs: the run of each item that the call has read, in order, or None if the item has an error.
    errors: the exception of each such item, by its index, as submit() would raise it. Only an item
        with an OutcomeUnknown may have a run anyway.
    stopped: whether the call has ended early, because the mesh took no more runs or an iterable has
        raised. Items after those in `runs` were not sent, and `__cause__` is the reason.
    retry_key: pass it to Client.with_retry_key(), and repeat the call with all items in the same
        order, to start only the missing runs. It is None if the call took over five minutes, or
        the mesh has refused the key as expired.
    """

    code, status = "incomplete", None
    runs: list[Run[Any] | None]
    errors: dict[int, Exception]
    stopped: bool
    retry_key: str | None


class ClientConnectionError(ClientError, ConnectionError):
    pass


class ClientRuntimeError(ClientError, RuntimeError):
    pass


class ClientLookupError(ClientError, LookupError):
    pass


class ClientTypeError(ClientError, TypeError):
    pass


class ClientPermissionError(ClientError, PermissionError):
    pass


class OutcomeUnknownConnectionError(OutcomeUnknown, ConnectionError):
    pass


class OutcomeUnknownRuntimeError(OutcomeUnknown, RuntimeError):
    pass


class OutcomeUnknownLookupError(OutcomeUnknown, LookupError):
    pass


class OutcomeUnknownTypeError(OutcomeUnknown, TypeError):
    pass


class OutcomeUnknownPermissionError(OutcomeUnknown, PermissionError):
    pass


# For a known and for an unknown outcome, by built-in class.
_SUBCLASSES: dict[type[Exception], tuple[type[ClientError], type[OutcomeUnknown]]] = {
    ConnectionError: (ClientConnectionError, OutcomeUnknownConnectionError),
    RuntimeError: (ClientRuntimeError, OutcomeUnknownRuntimeError),
    LookupError: (ClientLookupError, OutcomeUnknownLookupError),
    TypeError: (ClientTypeError, OutcomeUnknownTypeError),
    PermissionError: (ClientPermissionError, OutcomeUnknownPermissionError),
}

# Earlier versions raised the built-in classes, whose names programs may log or compare.
for _kind, (_known, _unknown) in _SUBCLASSES.items():
    _known.__name__ = _kind.__name__
    _known._coflux_reported_as = _unknown._coflux_reported_as = _kind


def annotate(message: str) -> str:
    """Adds the unknown outcome to a message, unless the node has already done so."""
    return message if MAY_BE_APPLIED in message else f"{message}; {MAY_BE_APPLIED}"


def error(
    kind: type[Exception], message: str, code: str, status: int | None = None, unknown: bool = False
) -> ClientError:
    """Returns an exception of a built-in class, which is an OutcomeUnknown if unknown is set."""
    exc = _SUBCLASSES[kind][unknown](message)
    exc.code, exc.status = code, status
    return exc


def not_found(*reasons: str) -> ClientError:
    """Returns the exception for something that a successful response does not contain."""
    return error(LookupError, "; ".join(reasons), "not_found")


def reword(exc: ClientError, kind: type[Exception], message: str) -> ClientError:
    """Returns an exception like exc, with another built-in class and message."""
    reworded = error(kind, message, exc.code, exc.status, isinstance(exc, OutcomeUnknown))
    vars(reworded).update(vars(exc))
    return reworded


def with_outcome(exc: ClientError, unknown: bool) -> ClientError:
    """Returns an exception like exc, for one of the writes that it has failed."""
    kind = next(kind for kind in _SUBCLASSES if isinstance(exc, kind))
    message = exc.args[0].removesuffix(f"; {MAY_BE_APPLIED}")
    copy = error(kind, message, exc.code, exc.status, unknown)
    copy.__cause__ = exc.__cause__
    return copy
