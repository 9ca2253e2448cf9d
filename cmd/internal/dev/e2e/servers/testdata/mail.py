"""Fills and tests the mailbox of a Dovecot server: mail.py DIRECTORY PORT PASSWORD COMMAND...

The commands are "send FOLDER KIND...", "renumber FOLDER" and "test".
"""

from __future__ import annotations

import email.message
import email.policy
import email.utils
import imaplib
import os
import pathlib
import ssl
import sys
import unittest
from typing import Any
from unittest import mock

from coflux import Skipped, new_mail
from coflux._sources import _imap

DIRECTORY, PORT, PASSWORD, COMMAND, *ARGUMENTS = sys.argv[1:]
CERTIFICATE = f"{DIRECTORY}/ca.pem"
PDF = b"%PDF-1.4 " + b"x" * 91


def login() -> imaplib.IMAP4:
    context = ssl.create_default_context(cafile=CERTIFICATE)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    connection = imaplib.IMAP4_SSL("localhost", int(PORT), ssl_context=context)
    connection.authenticate("PLAIN", lambda _: f"\0invoices\0{PASSWORD}".encode())
    return connection


def compose(kind: str) -> bytes:
    """Returns an email with the attachment KIND.pdf. Some kinds have a special layout."""
    mail, inner = (email.message.EmailMessage(email.policy.SMTP) for _ in range(2))
    pdf: Any = {"maintype": "application", "subtype": "pdf", "filename": f"{kind}.pdf"}
    inner.set_content("<p>Hello", subtype="html")
    inner.add_attachment(PDF, disposition="inline", **pdf)
    if kind == "bare":
        mail.set_content(PDF, **pdf)
    elif kind == "signed":
        mail["Content-Type"] = "multipart/signed"
        signature = email.message.EmailMessage()
        signature.set_content(
            b"sig", maintype="application", subtype="pkcs7-signature", filename="smime.p7s"
        )
        mail.set_payload([inner, signature])
    else:
        mail.set_content("Hello\n" * (50_000 if kind == "long" else 1))
        if kind == "apple":
            mail.make_alternative()
            mail.attach(inner)
        elif kind == "forwarded":
            mail.add_attachment(inner)
        else:
            mail.add_attachment(PDF * (20_000 if kind == "huge" else 1), **pdf)
    mail["From"], mail["Subject"] = "Jürgen <j@example.com>", kind
    if kind != "bare":
        mail["Message-ID"], mail["Date"] = (
            email.utils.make_msgid(domain="example.com"),
            email.utils.formatdate(),
        )
    return mail.as_bytes()[: -70 if kind == "broken" else None]


def send(folder: str, *kinds: str) -> None:
    with login() as connection:
        connection.create(folder)
        for kind in kinds:
            assert connection.append(folder, "", "", compose(kind))[0] == "OK"


def renumber(folder: str) -> None:
    """Removes the server's record of the UIDs, as a restore of only the mail files does."""
    directory = pathlib.Path(DIRECTORY, "mail/invoices", "" if folder == "INBOX" else f".{folder}")

    def validity() -> Any:
        with login() as connection:
            connection.select(folder, readonly=True)
            return connection.response("UIDVALIDITY")

    before = validity()
    for path in [*directory.glob("dovecot.index*"), *directory.glob("dovecot-uidlist")]:
        path.unlink()
    assert validity() != before


def poll(
    state: dict[str, Any], host: str = "localhost", user: str = "invoices", **options: Any
) -> list[str]:
    options = {
        "port": int(PORT),
        "ca_file": CERTIFICATE,
        "password_secret": "MAIL_PASSWORD",
        **options,
    }
    return [
        each.reason if isinstance(each, Skipped) else each.subject
        for each in new_mail(host, user, **options)(state)
    ]


@mock.patch.dict(os.environ, MAIL_PASSWORD=PASSWORD, OTHER_PASSWORD='pass"word')
class MailboxTest(unittest.TestCase):
    def test_logins(self) -> None:
        send("Logins", "one")
        self.assertEqual(poll({}, folder="Logins", port=int(PORT) + 1, starttls=True), ["one"])
        self.assertEqual(
            poll({}, folder="Logins", password_secret=None, oauth_token=lambda: PASSWORD), ["one"]
        )
        login_with = _imap._login

        def without_sasl(connection: Any, *arguments: Any) -> None:
            connection.capabilities = ()
            login_with(connection, *arguments)

        with mock.patch.object(_imap, "_login", without_sasl):
            self.assertEqual(poll({}, user="plain user", password_secret="OTHER_PASSWORD"), [])

    def test_a_private_ca_under_the_strict_default_of_python_3_13(self) -> None:
        strict = ssl.create_default_context(cafile=CERTIFICATE)
        strict.verify_flags |= ssl.VERIFY_X509_STRICT
        with self.assertRaisesRegex(ssl.SSLCertVerificationError, "key usage"):
            imaplib.IMAP4_SSL("localhost", int(PORT), ssl_context=strict)
        with mock.patch.object(ssl, "create_default_context", return_value=strict):
            self.assertEqual(poll({}), [])

    def test_errors(self) -> None:
        for options, pattern in [
            ({"ca_file": None}, "is not trusted: .*ca_file="),
            ({"ca_file": None, "port": int(PORT) + 1, "starttls": True}, "is not trusted"),
            ({"host": "127.0.0.1"}, "is not trusted: IP address mismatch.*Check that it names"),
            ({"ca_file": f"{DIRECTORY}/missing.pem"}, "missing.pem cannot be read"),
            ({"port": int(PORT) + 1}, "Check host, port and starttls"),
            ({"password_secret": "OTHER_PASSWORD"}, "refused the login for invoices"),
            (
                {"password_secret": None, "oauth_token": lambda: "expired"},
                "refused the login for invoices",
            ),
            ({"folder": "Missing"}, "the folder Missing cannot be opened"),
        ]:
            with self.subTest(options), self.assertRaisesRegex((OSError, ValueError), pattern):
                poll({}, **options)

    def test_folder_names_and_flags(self) -> None:
        folder = '"Entw&APw-rfe &- \\"mehr\\""'
        send(folder, "one", "deleted")
        with login() as connection:
            connection.select(folder)
            connection.store("2", "+FLAGS", "\\Deleted")
            self.assertEqual(poll({}, folder='Entwürfe & "mehr"'), ["one"])
            connection.noop()
            self.assertEqual(connection.search(None, "SEEN")[1], [b""])

    def test_existing_mails_and_new_uids(self) -> None:
        state: dict[str, Any] = {}
        send("Restored", "old", "bare")
        self.assertEqual(poll(state, folder="Restored", existing=False), [])
        send("Restored", "first")
        self.assertEqual(
            [poll(state, folder="Restored", existing=False) for _ in range(2)], [["first"], []]
        )
        send("Restored", "second")
        renumber("Restored")
        self.assertEqual(
            [poll(state, folder="Restored", existing=False) for _ in range(2)], [["second"], []]
        )

    def test_pages(self) -> None:
        state: dict[str, Any] = {}
        send("Backlog", *"abcde")
        with mock.patch.object(_imap, "SEARCH_PAGE", 2):
            self.assertEqual(
                [poll(state, folder="Backlog") for _ in range(4)],
                [["a", "b"], ["c", "d"], ["e"], []],
            )

    def test_a_mail_that_the_server_cannot_read(self) -> None:
        state: dict[str, Any] = {}
        send("Damaged", "before", "damaged", "after")
        for path in pathlib.Path(DIRECTORY, "mail/invoices/.Damaged").glob("*/*"):
            if b"Subject: damaged" in path.read_bytes():
                path.chmod(0)
        before, damaged, after = [each for _ in range(6) for each in poll(state, folder="Damaged")]
        self.assertEqual((before, after), ("before", "after"))
        self.assertRegex(damaged, "UID 2 in Damaged.* cannot be downloaded")
        for path in pathlib.Path(DIRECTORY, "mail/invoices/.Damaged").glob("*/*"):
            path.chmod(0o600)
        self.assertEqual([poll(state, folder="Damaged") for _ in range(2)], [["damaged"], []])

    def test_the_end_of_an_email_with_an_estimated_size(self) -> None:
        send("Estimated", "one")
        with login() as connection:
            folder = _imap._Folder(connection, "Estimated")
            size = folder.summary(1).size
            self.assertEqual(len(folder.download(1, size + 100)), size)


if COMMAND == "test":
    unittest.main(argv=sys.argv[:1])
else:
    {"send": send, "renumber": renumber}[COMMAND](*ARGUMENTS)
