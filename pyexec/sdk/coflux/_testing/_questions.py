"""Answers the questions that the workflows of a test ask."""

from __future__ import annotations

import datetime
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from coflux._errors import InputDismissed
from coflux._local._local import fill_template
from coflux._prompt import Prompt
from coflux._values import _codec

NO_ANSWER = object()  # the side_effect list is exhausted

Responder = Callable[["Question"], object]


@dataclass
class Question:
    template: str
    title: str | None
    placeholders: dict[str, Any]
    is_open: bool = True

    @classmethod
    def from_request(cls, params: dict[str, Any]) -> Question:
        """Reads a submit_input request before it is sent, while the files of its values exist."""
        values = {
            name: _codec.deserialize(value)
            for name, value in params.get("placeholders", {}).items()
        }
        return cls(params["template"], params.get("title"), values)


def responder(side_effect: Iterable[object] | Callable[..., object]) -> Responder:
    if callable(side_effect):
        return lambda question: side_effect(**question.placeholders)
    answers = iter(side_effect)
    return lambda question: next(answers, NO_ANSWER)


class Questions:
    """The questions that have been asked, and the test's answers.

    post: sends an idempotent request to the node's API.
    """

    def __init__(self, post: Callable[[str, dict[str, Any]], object]) -> None:
        self._post = post
        self._lock = threading.RLock()
        self._responders: dict[str, Responder] = {}  # by template or title
        self._questions_by_id: dict[str, Question] = {}  # by input id

    def answer(self, prompt: Prompt[Any] | str, respond: Responder) -> None:
        """Answers a prompt's open and future questions."""
        if not isinstance(prompt, (Prompt, str)):
            raise TypeError(f"expected a Prompt, or its template or title, not {prompt!r}")
        with self._lock:
            self._responders[prompt if isinstance(prompt, str) else prompt._template] = respond
            for input_id in list(self._questions_by_id):
                self._respond(input_id)

    def record(self, input_id: str, question: Question) -> None:
        with self._lock:
            if input_id not in self._questions_by_id:  # a replay asks again
                self._questions_by_id[input_id] = question
                self._respond(input_id)

    def text(self, input_id: str) -> str | None:
        question = self._questions_by_id.get(input_id)
        return fill_template(question.template, question.placeholders) if question else None

    def _respond(self, input_id: str) -> None:
        question = self._questions_by_id[input_id]
        respond = self._responders.get(question.template) or self._responders.get(
            question.title or ""
        )
        if not question.is_open or respond is None or self._has_ended(input_id):
            return
        answer = respond(question)
        if answer is NO_ANSWER:
            return
        try:
            if answer is InputDismissed:
                self._post("/api/dismiss_input", {"inputId": input_id})
            else:
                self._post(
                    "/api/respond_input", {"inputId": input_id, "value": _to_json_value(answer)}
                )
        except (RuntimeError, TypeError) as exc:
            raise ValueError(
                f"{answer!r} is not a valid answer to {question.template!r}: {exc}"
            ) from None
        question.is_open = False

    def _has_ended(self, input_id: str) -> bool:
        """Reports whether a question was cancelled, or answered through the API."""
        input_details: Any = self._post("/api/get_input", {"inputId": input_id})
        return input_details["response"] is not None


def _to_json_value(answer: object) -> object:
    """Converts an answer to the JSON that a user would send."""
    if hasattr(type(answer), "model_dump"):
        return answer.model_dump(mode="json")  # type: ignore[attr-defined]
    if isinstance(answer, (datetime.date, datetime.time)):
        return answer.isoformat()
    return answer
