"""An LLM agent that answers a customer, and refunds an order if a person approves."""

import asyncio
import json
import os
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from coflux import InputDismissed, Prompt, Retries, RetryAfter, task, workflow

Message = dict[str, Any]

MODEL = "mock"
MAX_TURNS = 6
INSTRUCTIONS = "You are the support agent of a shop. Look up an order before you refund it."
TOOLS = {"get_order": "Look up an order.", "refund_order": "Refund an order in full."}
PARAMETERS = {"type": "object", "properties": {"order": {"type": "integer"}}, "required": ["order"]}

approve = Prompt("Refund {cents} cents for order {order} to {customer}?", bool)


class Unavailable(Exception):
    """A server error or a lost connection."""


RETRIES = Retries(8, when=Unavailable)


def post(url: str, body: dict[str, Any], key: str = "", limit: str | None = None) -> Any:
    """Sends a request. If the server is overloaded, the named rate limit is paused."""
    request = Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    if key:
        request.add_unredirected_header("Authorization", f"Bearer {key}")
    try:
        with urlopen(request, timeout=120) as response:
            return json.load(response)
    except HTTPError as error:
        error.close()
        if error.code == 429:
            raise RetryAfter(error.headers["Retry-After"], pause=limit) from None
        if error.code >= 500:
            raise Unavailable(str(error)) from None
        raise RuntimeError(str(error)) from None
    except (OSError, HTTPException) as error:
        raise Unavailable(str(error)) from None


# The model is called in a task, so a replay gets the same reply and does not pay for it again.
# Its calls mostly wait, so they share a process and a slot.
@task(retries=RETRIES, rate={"llm": "60/m"}, secrets=("LLM_URL", "LLM_API_KEY"), share_process=100)
async def complete(messages: list[Message]) -> Message:
    tools = [
        {"type": "function", "function": dict(name=name, description=text, parameters=PARAMETERS)}
        for name, text in TOOLS.items()
    ]
    body = {"model": MODEL, "messages": messages, "tools": tools}
    url, key = f"{os.environ['LLM_URL']}/chat/completions", os.environ["LLM_API_KEY"]
    reply = await asyncio.to_thread(post, url, body, key, limit="llm")
    return dict(reply["choices"][0]["message"])


@task(retries=RETRIES, secrets=("SHOP_URL",))
def get_order(order: int) -> Any:
    """Returns the order, or None if it does not exist."""
    return post(f"{os.environ['SHOP_URL']}/get_order", {"order": order})


@task(retries=RETRIES, secrets=("SHOP_URL",))
def refund_order(order: int) -> Any:
    """Returns the refunded order. The shop refunds an order only once, so a retry is safe."""
    return post(f"{os.environ['SHOP_URL']}/refund_order", {"order": order})


def use_tool(customer: str, name: str, arguments: str) -> Any:
    """Runs a tool call. The model's output is untrusted, so invalid calls return an error."""
    try:
        number = json.loads(arguments)["order"]
    except (ValueError, KeyError, TypeError):
        number = None
    if name not in TOOLS or type(number) is not int:
        return {"error": f"call one of {list(TOOLS)} with an integer 'order'"}
    order = get_order(number)
    if order is None or order["customer"] != customer:
        return {"error": "this customer has no such order"}
    if name == "get_order" or order["refunded"]:
        return order
    try:
        approved = approve(cents=order["cents"], order=number, customer=customer)
    except InputDismissed:
        approved = False
    return refund_order(number) if approved else {"error": "the refund was declined"}


@workflow(durable=True)
def answer(customer: str, question: str) -> str:
    messages: list[Message] = [
        {"role": "system", "content": INSTRUCTIONS},
        {"role": "user", "content": question},
    ]
    for turn in range(1, MAX_TURNS + 1):
        reply = complete(messages)
        if not reply.get("tool_calls"):
            return str(reply["content"])
        if turn == MAX_TURNS:
            break  # No turns remain to report a tool's result to the customer.
        messages.append(reply)
        for call in reply["tool_calls"]:
            result = use_tool(customer, call["function"]["name"], call["function"]["arguments"])
            content = json.dumps(result, sort_keys=True)
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": content})
    raise RuntimeError(f"the model has not answered after {MAX_TURNS} turns")
