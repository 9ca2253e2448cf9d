"""The new_mail trigger. It imports _imap (protocol) and _mime (parser) only when it polls."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from coflux._options import milliseconds, secret_names
from coflux._sources._existing import SourceTrigger
from coflux._sources._mail_account import Account
from coflux._triggers import Trigger, poll_settings

if TYPE_CHECKING:
    from coflux._options import Duration, Names, Tags


def new_mail(
    host: str,
    user: str,
    *,
    password_secret: str | None = None,
    oauth_token: Callable[[], str] | None = None,
    folder: str = "INBOX",
    port: int | None = None,
    starttls: bool = False,
    ca_file: str | os.PathLike[str] | None = None,
    max_size: int = 50_000_000,
    every: Duration = "1m",
    timeout: Duration = "5m",
    batch: bool | int = False,
    existing: bool | None = None,
    requires: Tags | None = None,
    secrets: Names = (),
    name: str | None = None,
    expect: str | None = None,
) -> Trigger:
    """Starts a workflow for each new email in an IMAP folder.

    The workflow's first parameter receives a `Mail`. The trigger verifies the server's certificate
    before it logs in, and changes nothing in the mailbox: emails stay unread. An email that is
    malformed or too large gets a failed run.

    host: the name of the IMAP server.
    user: the login name.
    password_secret: the name of the secret that contains the password.
    oauth_token: instead of a password, a function that returns an OAuth 2.0 access token.
    folder: the folder to watch.
    port: by default 993, or 143 with `starttls`.
    starttls: connect without TLS and upgrade the connection before logging in.
    ca_file: the absolute path of a PEM file with the certificate authorities to trust, instead of
        the system's.
    max_size: the maximum size of an email in bytes, as the server stores it.
    every: the polling interval.
    timeout: the time after which a poll fails.
    batch: True passes all emails of a poll to one run, as a list; a number limits the list's
        length.
    existing: whether emails that already exist at the first poll also start runs. By default they
        wait until you set this, or choose with `coflux triggers resume`. New emails do not wait.
    requires: tags of the nodes that can reach the server; by default, the workflow's tags.
    secrets: names of secrets to provide to `oauth_token` in os.environ.
    name: same as in `new_files`.
    expect: same as in `new_files`.
    """
    if not isinstance(host, str) or not host or "/" in host or host.count(":") == 1:
        raise ValueError(
            f'host must be a name such as "imap.example.com", not {host!r}. Pass the port as port='
        )
    for option, value in (("user", user), ("folder", folder)):
        if not isinstance(value, str) or not value or min(value) < " ":
            raise ValueError(f"{option} must be a string without control characters, not {value!r}")
    if (password_secret is None) == (oauth_token is None):
        raise TypeError('new_mail() needs either password_secret="MAIL_PASSWORD" or oauth_token=')
    if password_secret is not None and not (
        isinstance(password_secret, str) and password_secret.isidentifier()
    ):
        # The value may be the password itself, so the message does not repeat it.
        raise ValueError(
            'password_secret must be the name of a secret, such as "MAIL_PASSWORD", not the'
            " password"
        )
    if oauth_token is not None and not callable(oauth_token):
        raise TypeError(
            "oauth_token must be a function that returns a token, because tokens expire"
        )
    ca_path = None if ca_file is None else os.path.expanduser(ca_file)
    if ca_path is not None and not os.path.isabs(ca_path):
        raise ValueError(
            "ca_file must be an absolute path. For a file next to the module, use"
            f" Path(__file__).parent / {ca_path!r}"
        )
    if not isinstance(max_size, int) or max_size < 1:
        raise ValueError(
            f"max_size must be a number of bytes, such as 50_000_000, not {max_size!r}"
        )
    account = Account(
        host,
        port or (143 if starttls else 993),
        starttls,
        ca_path,
        user,
        password_secret,
        oauth_token,
        folder,
        max_size,
        milliseconds("timeout", timeout) / 1000,
    )

    def poll(state: dict[str, Any], record: dict[str, Any], choice: bool | None) -> list[Any]:
        from coflux._sources import _imap

        return _imap.poll(account, state, record, choice)

    required_secrets = list(
        dict.fromkeys(secret_names(secrets) + secret_names(password_secret or ()))
    )
    settings = poll_settings(every, timeout, batch, requires, required_secrets, name, expect)
    return SourceTrigger(f"new_mail({user}, {folder})", poll, existing, **settings)
