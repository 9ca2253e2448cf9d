"""Whom a client trusts: the mesh that its token names, and the logins that `coflux login` has saved."""

from __future__ import annotations

import base64
import hashlib
import ipaddress
import os
from collections.abc import Callable, Mapping
from http.client import HTTPConnection
from typing import TYPE_CHECKING, Any

from coflux import _json

if TYPE_CHECKING:
    import ssl  # takes long to import, and few need it

PREFIX = "cflx_"


def logins() -> Mapping[str, Any]:
    """The file of `coflux login`."""
    home = os.environ.get("HOME") or os.environ.get("USERPROFILE") or os.sep  # Windows sets the second one
    directory = os.environ.get("XDG_CONFIG_HOME") or os.path.join(home, ".config")
    try:
        with open(os.path.join(directory, "coflux", "contexts.json"), "rb") as file:
            found = _json.loads(file.read())
    except (OSError, ValueError):
        return {}
    return found if isinstance(found, dict) else {}


def nodes_of(login: Mapping[str, Any]) -> list[str]:
    """Where the mesh of a login may answer; the node that has answered last comes first."""
    return list(dict.fromkeys([*(login.get("nodes") or []), *([login["url"]] if login.get("url") else [])]))


def login_at(found: Mapping[str, Any], node: str, scheme_given: bool) -> Mapping[str, Any]:
    """The login at the mesh that has a node at this URL; empty if there is none.

    Without a given scheme, only the address is compared, and an address of this machine needs a login of its own: a mesh for development may
    run there.
    """
    saved, address = found.get("contexts") or {}, node.partition("://")[2]
    if address in saved:
        return saved[address]  # type: ignore[no-any-return]
    local = is_loopback(address.rpartition(":")[0].strip("[]"))
    for name in [found.get("current"), *sorted(saved)]:
        login = saved.get(name) or {}
        for other in login.get("nodes") or []:
            if other == node or not scheme_given and not local and other.partition("://")[2] == address:
                return login
    return {}


def workspace_of(found: Mapping[str, Any], token: str | None) -> str:
    """The only workspace that a saved token is for; empty if it is for several."""
    saved = (found.get("contexts") or {}).values()
    return next((login.get("workspace") or "" for login in saved if token and login.get("token") == token), "")


def mesh_of(token: str) -> bytes:
    """What the SHA-256 of the certificate of the mesh's authority begins with; empty if the token names no mesh."""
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


def context(mesh: bytes, connect: Callable[[str, ssl.SSLContext], tuple[HTTPConnection, str, dict[str, str]]]) -> tuple[ssl.SSLContext, bool]:
    """How to speak HTTPS with a server, and whether it belongs to the mesh.

    connect makes a connection that is not open yet, and says what to ask for on it and with which headers. Nothing secret is sent before the
    certificate of the authority has been compared with the token. A proxy before the mesh has a certificate that this machine has to trust.
    """
    import ssl

    unchecked = _context(ssl.CERT_NONE, mesh)
    connection, path, headers = connect(f"/ca.pem?mesh={mesh.hex()}", unchecked)
    try:
        connection.request("GET", path, headers=headers)
        authority = connection.getresponse().read(1 << 16).decode("ascii", "replace")
    finally:
        connection.close()
    try:
        found = hashlib.sha256(ssl.PEM_cert_to_DER_cert(authority)).digest()[: len(mesh)]
    except ValueError:
        found = b""
    if found == mesh:
        pinned = _context(ssl.CERT_REQUIRED, mesh)
        pinned.load_verify_locations(cadata=authority)
        connection, _, _ = connect("/ca.pem", pinned)
        try:
            connection.connect()
            return pinned, True
        except ssl.SSLCertVerificationError:
            pass  # a proxy has passed the question on
        finally:
            connection.close()
    return ssl.create_default_context(), False


def _context(verify: ssl.VerifyMode, mesh: bytes) -> ssl.SSLContext:
    """Trusts no node yet. Names are not compared, because only nodes have certificates of their mesh, and any of them may answer."""
    import ssl

    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.check_hostname = False
    made.verify_mode = verify
    # This asks for the certificate of the mesh, not that of its operator, and for the one that the token names if there were several.
    made.set_alpn_protocols(["coflux-client", f"coflux-mesh-{mesh.hex()}", "http/1.1"])
    return made
