"""Authentication and TLS: logins saved by `coflux login`, and pinning of the mesh's CA."""

from __future__ import annotations

import base64
import hashlib
import ipaddress
import os
from collections.abc import Callable, Mapping
from http.client import HTTPConnection
from typing import TYPE_CHECKING, Any

from coflux._base import _json

if TYPE_CHECKING:
    import ssl  # slow to import, and rarely needed

PREFIX = "cflx_"


def logins() -> Mapping[str, Any]:
    """Returns the contents of the file that `coflux login` writes."""
    # Windows sets USERPROFILE.
    home = os.environ.get("HOME") or os.environ.get("USERPROFILE") or os.sep
    directory = os.environ.get("XDG_CONFIG_HOME") or os.path.join(home, ".config")
    try:
        with open(os.path.join(directory, "coflux", "contexts.json"), "rb") as file:
            config = _json.loads(file.read())
    except (OSError, ValueError):
        return {}
    return config if isinstance(config, dict) else {}


def login_node_urls(login: Mapping[str, Any]) -> list[str]:
    """Returns the URLs of a login's nodes, starting with the one that responded most recently."""
    return list(
        dict.fromkeys([*(login.get("nodes") or []), *([login["url"]] if login.get("url") else [])])
    )


def find_login(config: Mapping[str, Any], node: str, scheme_given: bool) -> Mapping[str, Any]:
    """Returns the login of the mesh that has a node at this URL, or an empty mapping.

    Without an explicit scheme, only host and port are compared. A loopback address then needs its
    own login, because a development mesh may run there.
    """
    saved, address = config.get("contexts") or {}, node.partition("://")[2]
    if address in saved:
        return saved[address]  # type: ignore[no-any-return]
    local = is_loopback(address.rpartition(":")[0].strip("[]"))
    for name in [config.get("current"), *sorted(saved)]:
        login = saved.get(name) or {}
        for other in login.get("nodes") or []:
            if (
                other == node
                or not scheme_given
                and not local
                and other.partition("://")[2] == address
            ):
                return login
    return {}


def token_workspace(config: Mapping[str, Any], token: str | None) -> str:
    """Returns the only workspace of a saved token, or "" if it is valid for several."""
    saved = (config.get("contexts") or {}).values()
    return next(
        (login.get("workspace") or "" for login in saved if token and login.get("token") == token),
        "",
    )


def token_fingerprint(token: str) -> bytes:
    """Returns the CA fingerprint (a SHA-256 prefix) in a token, or b"" if it has none."""
    try:
        raw = base64.urlsafe_b64decode(token[len(PREFIX) :])
    except ValueError:
        return b""
    return raw[32:] if token.startswith(PREFIX) and len(raw) == 48 else b""


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")


def context(
    mesh_fingerprint: bytes,
    connect: Callable[[str, ssl.SSLContext], tuple[HTTPConnection, str, dict[str, str]]],
) -> tuple[ssl.SSLContext, bool]:
    """Returns the TLS context for a server, and whether the server belongs to the mesh.

    connect returns an unopened connection, the path to request and the headers. No secret is sent
    before the CA certificate has been verified against the token. A reverse proxy in front of the
    mesh needs a certificate that this machine trusts.
    """
    import ssl

    unverified = _context(ssl.CERT_NONE, mesh_fingerprint)
    connection, path, headers = connect(f"/ca.pem?mesh={mesh_fingerprint.hex()}", unverified)
    try:
        connection.request("GET", path, headers=headers)
        ca_pem = connection.getresponse().read(1 << 16).decode("ascii", "replace")
    finally:
        connection.close()
    try:
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(ca_pem)).digest()[
            : len(mesh_fingerprint)
        ]
    except ValueError:
        fingerprint = b""
    if fingerprint == mesh_fingerprint:
        pinned = _context(ssl.CERT_REQUIRED, mesh_fingerprint)
        pinned.load_verify_locations(cadata=ca_pem)
        connection, _, _ = connect("/ca.pem", pinned)
        try:
            connection.connect()
            return pinned, True
        except ssl.SSLCertVerificationError:
            pass  # a proxy forwarded the request
        finally:
            connection.close()
    return ssl.create_default_context(), False


def _context(verify: ssl.VerifyMode, mesh_fingerprint: bytes) -> ssl.SSLContext:
    """Returns a context without trusted CAs.

    Host names are not checked: only nodes have certificates from the mesh's CA, and any node may
    respond.
    """
    import ssl

    tls_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls_context.check_hostname = False
    tls_context.verify_mode = verify
    # ALPN selects the mesh's certificate instead of the operator's, and the CA that the token names
    # if there are several.
    tls_context.set_alpn_protocols(
        ["coflux-client", f"coflux-mesh-{mesh_fingerprint.hex()}", "http/1.1"]
    )
    return tls_context
