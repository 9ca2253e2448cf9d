"""A project whose task has its effect through one of many clients. See test_once_clients.py."""

import asyncio
import logging
import smtplib
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from coflux import EffectRefused, Retries, task, workflow

TIMEOUT = 60


def by_urllib(url):
    urllib.request.urlopen(url, b"x", timeout=TIMEOUT).read()


def by_requests(url, **options):
    import requests

    requests.post(url, "x", timeout=TIMEOUT, **options).raise_for_status()


def by_expired_card(url):
    by_requests(url)
    raise EffectRefused("the card has expired")


def by_proxy(url):
    by_requests("https://127.0.0.1:1", proxies={"https": url})


def by_retry(url):
    import requests
    from urllib3 import Retry

    with requests.Session() as session:
        retry = Retry(2, allowed_methods=None)
        session.mount("http://", requests.adapters.HTTPAdapter(max_retries=retry))
        session.post(url, "x", timeout=TIMEOUT).raise_for_status()


def by_status_check(url):
    import requests

    try:
        by_requests(url)
    except requests.ConnectionError:
        requests.get(url + "/status", timeout=TIMEOUT)


def by_thread(url):
    with ThreadPoolExecutor() as pool:
        pool.submit(by_requests, url).result()


def by_httpx(url):
    import httpx

    httpx.post(url, timeout=TIMEOUT).raise_for_status()


def by_task_group(url, timeout=TIMEOUT):
    import anyio
    import httpx

    async def post(client):
        (await client.post(url)).raise_for_status()

    async def main():
        async with httpx.AsyncClient(timeout=httpx.Timeout(60, read=timeout)) as client:
            async with anyio.create_task_group() as group:
                group.start_soon(post, client)

    asyncio.run(main())


def by_impatient_group(url):
    by_task_group(url, 0.5)


def by_aiohttp(url):
    import aiohttp

    async def main():
        async with aiohttp.ClientSession(raise_for_status=True) as session:
            await session.post(url, data=b"x")

    asyncio.run(main())


def by_stripe(url):
    import stripe

    stripe.api_key = "sk_test_dummy"
    stripe.api_base = url
    stripe.Refund.create(charge="ch_1", amount=500)


def by_boto3(url):
    import boto3

    keys = {"aws_access_key_id": "dummy", "aws_secret_access_key": "dummy"}
    client = boto3.client("sns", endpoint_url=url, region_name="us-east-1", **keys)
    client.publish(TopicArn="arn:aws:sns:us-east-1:1:topic", Message="paid")


def by_curl(url):
    subprocess.run(["curl", "-sf", "-d", "x", url], check=True)


def by_curl_timeout(url):
    subprocess.run(["curl", "-sf", "-d", "x", url], check=True, timeout=5)


def by_pycurl(url):
    import pycurl

    curl = pycurl.Curl()
    curl.setopt(pycurl.URL, url)
    curl.setopt(pycurl.POSTFIELDS, "x")
    try:
        curl.perform()
    except pycurl.error:
        raise RuntimeError("not paid") from None
    finally:
        curl.close()


def by_smtplib(url):
    with smtplib.SMTP("127.0.0.1", urlsplit(url).port, "local", timeout=TIMEOUT) as server:
        server.sendmail("a@example.com", "b@example.com", "Subject: invoice")


def by_psycopg(url):
    import psycopg

    address = f"host=127.0.0.1 port={urlsplit(url).port} sslmode=disable gssencmode=disable"
    with psycopg.connect(address, user="test", dbname="postgres") as connection:
        connection.execute("create table if not exists ledger (cents int)")
        connection.execute("insert into ledger values (500)")


def by_redis(url):
    import redis
    from redis.backoff import NoBackoff
    from redis.retry import Retry

    redis.Redis("127.0.0.1", urlsplit(url).port, retry=Retry(NoBackoff(), 0)).incrby("ledger", 1)


@task(once="pay:{marker}", retries=Retries(2, backoff=(1, 1)))
def pay(client, marker, arguments):
    try:
        globals()[client](*arguments)
    finally:
        logging.FileHandler(marker).close()  # the provider recovers, and a log is no effect


@workflow
def order(client, marker, arguments):
    pay(client, marker, arguments)
