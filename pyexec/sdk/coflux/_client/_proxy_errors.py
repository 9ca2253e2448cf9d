"""Describes responses that do not come from a node, such as a redirect or a proxy's login page."""

from __future__ import annotations

import re
import urllib.parse
from email.message import Message

_LOGIN = "a proxy in front of the node probably requires a login"
_LOGIN_HINT = (
    "Use a URL that leads directly to a node, or let the proxy pass requests that have an"
    " Authorization header"
)


def is_web_page(headers: Message) -> bool:
    """Reports whether a response is HTML, which no node sends to this client."""
    return headers.get("Content-Type", "").lower().startswith("text/html")


def describe(url: str, status: int, headers: Message, body: bytes) -> str:
    """Returns the status, the location or content, and the likely cause."""
    url = url.partition("?")[0]
    start = f"not a response from a node: {url} returned HTTP {status}"
    if status // 100 == 3 and (location := headers.get("Location")):
        return f"{start}, {_describe_redirect(url, location)}"
    text = body[:65536].decode(errors="replace")
    if not is_web_page(headers):
        content = f": {text[:200]}" if text else ""
        return start + content
    title = re.search(r"(?is)<title[^>]*>(.*?)</title>", text)
    start += f", a web page ({' '.join(title[1].split())[:80]!r})" if title else ", a web page"
    if status < 300 or status in (401, 403):
        return f"{start}: {_LOGIN}, or the URL is not that of a node. {_LOGIN_HINT}"
    if status >= 500:
        return f"{start}: a proxy probably cannot reach the node"
    return f"{start}: a proxy has refused the request, or the URL is not that of a node"


def _describe_redirect(url: str, location: str) -> str:
    """Describes a location without its query, which may hold secrets."""
    try:
        to = urllib.parse.urlsplit(urllib.parse.urljoin(url, location))
    except ValueError:
        return "a redirect to an invalid URL"
    origin = f"{to.scheme}://{to.netloc.rpartition('@')[2]}"
    start = f"a redirect to {origin}{to.path}"
    if to.path == urllib.parse.urlsplit(url).path:
        return f"{start}: the node probably has another URL. Use {origin} in the client's address"
    return f"{start}: {_LOGIN}. {_LOGIN_HINT}"
