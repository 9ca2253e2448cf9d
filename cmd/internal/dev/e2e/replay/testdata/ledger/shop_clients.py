"""Sends the requests of TestLedgerOfShop through client libraries, with their own retries."""

import json
import os
import signal
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import boto3
import botocore.exceptions
import httpx
import requests
import stripe
import urllib3

from coflux import EffectRefused, current

# Its connections outlive a call, as in most programs.
session = requests.Session()
session.mount("http://", requests.adapters.HTTPAdapter(max_retries=urllib3.Retry(3)))


def provider_url(order):
    """Returns the address at which the gateway serves only this order."""
    seed = int(order.rpartition("-")[2])
    return f"http://127.1.{seed // 250 % 250}.{seed % 250 + 1}:{os.environ['PROVIDER_PORT']}"


def trace_headers():
    call = current()
    # The private attribute does not count as reading the key.
    return {"Execution": f"{call.run_id}:{call.step}:{call.attempt}", "Reference": call._key}


def crash_if_asked(headers):
    if headers.get("crash"):
        os.kill(os.getpid(), signal.SIGKILL)


def post(action, **fields):
    """Has an effect, and returns its ID. It handles only a decline, and sends no key of ours."""
    order = fields["order"]
    send = globals()["send_with_" + order.partition("-")[0]]
    try:
        headers, body = send(provider_url(order), action, fields)
    except Exception as error:
        if status_of(error) == 402:
            raise EffectRefused("declined") from None
        raise
    crash_if_asked(headers)
    return body["id"]


def status_of(error):
    if isinstance(error, HTTPError):
        return error.code
    if isinstance(error, (requests.HTTPError, httpx.HTTPStatusError)):
        return error.response.status_code
    if isinstance(error, botocore.exceptions.ClientError):
        return error.response["ResponseMetadata"]["HTTPStatusCode"]
    return error.http_status if isinstance(error, stripe.StripeError) else None


def send_with_urllib(url, action, fields):
    request = Request(f"{url}/{action}", json.dumps(fields).encode(), trace_headers())
    with urlopen(request, timeout=600) as response:
        return response.headers, json.load(response)


def send_with_requests(url, action, fields):
    response = session.post(f"{url}/{action}", json=fields, headers=trace_headers(), timeout=600)
    response.raise_for_status()
    return response.headers, response.json()


def send_with_httpx(url, action, fields):
    with httpx.Client(transport=httpx.HTTPTransport(retries=2, verify=False)) as client:
        response = client.post(f"{url}/{action}", json=fields, headers=trace_headers(), timeout=600)
    return response.headers, response.raise_for_status().json()


def send_with_stripe(url, action, fields):
    client = stripe.StripeClient("sk_test_x", base_addresses={"api": url}, max_network_retries=2)
    response = client.raw_request("post", f"/v2/{action}", headers=trace_headers(), **fields)
    return response.headers, response.data


def send_with_boto3(url, action, fields):
    client = boto3.client(
        "lambda", "us-east-1", endpoint_url=url, aws_access_key_id="x", aws_secret_access_key="x"
    )
    client.meta.events.register(
        "before-send", lambda request, **_: request.headers.update(trace_headers())
    )
    response = client.invoke(FunctionName=action, Payload=json.dumps(fields))
    return response["ResponseMetadata"]["HTTPHeaders"], json.load(response["Payload"])
