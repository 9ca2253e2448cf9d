"""The progress of a run, and the questions that it is waiting for."""

from __future__ import annotations

import dataclasses
import json
import urllib.parse
from typing import TYPE_CHECKING, Any

from coflux._client._errors import error

if TYPE_CHECKING:
    from coflux._client._client import Client

_ALL = 2**31 - 1


@dataclasses.dataclass(frozen=True)
class RunProgress:
    """How far a run has come. See Run.progress."""

    count: float
    total: float | None
    message: str
    waiting: bool


class Question:
    """A question that a run is waiting for. See Run.questions."""

    def __init__(self, client: Client, run_id: str, document: dict[str, Any]) -> None:
        self._client, self._run_id = client, run_id
        self.id: str = document["inputId"]
        self.text: str = document["text"]
        self.schema: dict[str, Any] | None = json.loads(document["schema"] or "null")

    def answer(self, value: object = None) -> None:
        """Answers the question with JSON data or a pydantic model."""
        if hasattr(value, "model_dump"):
            value = value.model_dump(mode="json", by_alias=True)
        try:
            json.dumps(value, allow_nan=False)
        except (TypeError, ValueError) as exc:
            raise TypeError(
                f"the answer to {self.id} must be JSON data or a pydantic model: {exc}"
            ) from None
        self._close("/api/respond_input", value=value)

    def dismiss(self) -> None:
        """Declines to answer, which raises InputDismissed in the run."""
        self._close("/api/dismiss_input")

    def _close(self, path: str, **fields: object) -> None:
        # A node also accepts an answer after the run has ended, and keeps it for a rerun.
        if all(other.id != self.id for other in fetch_questions(self._client, self._run_id)):
            message = f"run {self._run_id} is no longer waiting for an answer to {self.id}"
            raise error(RuntimeError, message, "already_responded", 409, False)
        self._client._post_once(path, {"inputId": self.id, **fields})

    def __repr__(self) -> str:
        return f"<Question {self.id} {self.text!r}>"


def fetch_progress(client: Client, run_id: str) -> RunProgress:
    reply = _fetch(client, runId=run_id)
    return RunProgress(reply["count"], reply["total"], reply["message"], reply["waiting"])


def fetch_questions(client: Client, run_id: str) -> list[Question]:
    reply = _fetch(client, runId=run_id, questions=_ALL)
    return [Question(client, run_id, document) for document in reply["questions"]]


def _fetch(client: Client, **parameters: str | int) -> Any:
    query = urllib.parse.urlencode({"workspaceId": client._find_workspace(), **parameters})
    return client._request("GET", f"/api/run_progress?{query}")
