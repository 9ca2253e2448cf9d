"""new_mail without a server. cmd/internal/dev/e2e tests the protocol against Dovecot."""

from __future__ import annotations

import base64
import contextlib
import copy
import datetime
import imaplib
import io
import os
import random
import re
import unittest
import urllib.parse
from collections.abc import Callable
from typing import Any
from unittest import mock

from coflux import File, Mail, Skipped, new_mail, workflow
from coflux._runtime._executing import _poll
from coflux._sources import _imap, _mime

PDF = b"%PDF-1.4 " + b"x" * 91
RECEIVED = datetime.datetime(2027, 1, 5, 9, 30, tzinfo=datetime.timezone.utc)
TEXT = "Content-Type: text/plain\n\nhi"


def file(
    params: str = '; filename="a.pdf"',
    content_type: str = "application/pdf",
    disposition: str = "attachment",
    extra: str = "",
) -> str:
    headers = f"Content-Type: {content_type}\nContent-Transfer-Encoding: base64\nContent-Disposition: {disposition}{params}\n{extra}"
    return f"{headers}\n{base64.encodebytes(PDF).decode()}"


def multipart(subtype: str, *parts: str) -> str:
    boundary = f"b{sum(map(len, parts))}x"
    body = "".join(f"--{boundary}\n{part}\n" for part in parts)
    return f"Content-Type: multipart/{subtype}; boundary={boundary}\n\n{body}--{boundary}--\n"


def wire(text: str) -> bytes:
    return text.replace("\n", "\r\n").encode("utf-8", "surrogateescape")


def parse(text: str) -> Mail:
    return _mime.parse(wire(text), RECEIVED)


class ParsingTest(unittest.TestCase):
    def test_each_layout_yields_its_pdf(self) -> None:
        plain = multipart("mixed", TEXT, file())
        logo = file('; filename="logo.png"', "image/png", extra="Content-ID: <logo@x>\n")
        signature = multipart(
            "related", 'Content-Type: text/html\n\n<img src="cid:logo%40x">', logo
        )
        for layout, text in {
            "plain": plain,
            "Apple Mail": multipart(
                "alternative",
                TEXT,
                multipart("mixed", "Content-Type: text/html\n\n<p>", file(disposition="inline")),
            ),
            "bare PDF": file(),
            "forwarded": multipart("mixed", TEXT, "Content-Type: message/rfc822\n\n" + plain),
            "forwarded in base64": multipart(
                "mixed",
                TEXT,
                "Content-Type: message/rfc822\nContent-Transfer-Encoding: base64\n\n"
                + base64.encodebytes(wire(plain)).decode(),
            ),
            "S/MIME": multipart(
                "signed", plain, file('; filename="smime.p7s"', "application/pkcs7-signature")
            ),
            "PGP": multipart(
                "signed", plain, file('; filename="signature.asc"', "application/pgp-signature")
            ),
            "resource fork": multipart(
                "appledouble", file(content_type="application/applefile"), file()
            ),
            "logo": multipart("mixed", signature, file()),
            "forwarded logo": multipart(
                "mixed", "Content-Type: message/rfc822\n\n" + multipart("mixed", signature, file())
            ),
            "sloppy encoding header": file().replace(": base64", ": Base64 "),
            "white space in base64": file().replace("eHh4\n", "eH h4 \t\n ") + " \n",
            "forwarded in indented base64": "Content-Type: message/rfc822\n"
            "Content-Transfer-Encoding: base64\n\n "
            + base64.encodebytes(wire(plain)).decode().replace("\n", " \n "),
        }.items():
            with self.subTest(layout):
                mail = parse(text)
                self.assertEqual(
                    [(type(part), part.name, part.read_bytes()) for part in mail.attachments],
                    [(File, "a.pdf", PDF)],
                )
                self.assertEqual(
                    [image.name for image in mail.inline_images],
                    ["logo.png"] if "logo" in layout else [],
                )
                self.assertEqual(mail.eml and mail.eml.read_bytes(), wire(text))

    def test_photo_that_the_html_does_not_display_is_an_attachment(self) -> None:
        mail = parse(
            multipart(
                "mixed",
                TEXT,
                file('; filename="receipt.jpg"', "image/jpeg", "inline", "Content-ID: <1@x>\n"),
            )
        )
        self.assertEqual([part.name for part in mail.attachments], ["receipt.jpg"])

    def test_file_names(self) -> None:
        names = {
            "; filename*=utf-8''M%C3%A4rz.pdf": "März.pdf",
            "; filename*0*=utf-8''%E8%AB%8B;\n filename*1*=%E6%B1%82.pdf": "請求.pdf",
            '; filename="=?iso-8859-1?q?Gr=FC=DFe?=\n =?utf-8?b?LnBkZg==?="': "Grüße.pdf",
            '; filename="Łódź.pdf"': "Łódź.pdf",
            '; filename="caf\udce9.pdf"': "caf\ufffd.pdf",
            "": "attachment.pdf",
            '; filename=".."': "attachment (2).pdf",
            '; filename="a.pdf"': "a.pdf",
            '; filename="A.pdf"': "A (2).pdf",
            '; filename="../../up/a.pdf"': "a (3).pdf",
            r'; filename="C:\\Users\\b.pdf"': "b.pdf",
            '; filename="--force.pdf"': "force.pdf",
            '; filename=".profile"': "profile.pdf",
            "; filename*=utf-8''c%00%0A%E2%80%AE.pdf": "c.pdf",
            f'; filename="{"ä" * 300}.pdf"': "ä" * 100 + ".pdf",
        }
        mail = parse(multipart("mixed", *map(file, names)))
        self.assertEqual([part.name for part in mail.attachments], list(names.values()))

    def test_headers_and_bodies(self) -> None:
        headers = "From: =?utf-8?q?J=C3=BCrgen?= <j@example.com>\nTo: a@example.com, B <b@example.com>\nSubject: Größe\n =?utf-8?q?=E2=82=AC?=\n"
        body = multipart(
            "alternative",
            "Content-Type: text/plain; charset=iso-8859-1\n\n\udce4\nb",
            "Content-Type: text/html; charset=unknown\n\n<p>",
        )
        mail = parse(f"{headers}Date: Mon, 4 Jan 2027 08:00:00 +0100\nMessage-ID: <1@x>\n{body}")
        self.assertEqual(
            (mail.sender, mail.sender_name, mail.to),
            ("j@example.com", "Jürgen", ["a@example.com", "b@example.com"]),
        )
        self.assertEqual(
            (mail.subject, mail.date.isoformat(), mail.message_id),
            ("Größe €", "2027-01-04T08:00:00+01:00", "<1@x>"),
        )
        self.assertEqual((mail.text, mail.html, mail.attachments), ("ä\nb", "<p>", []))

    def test_charset_labels(self) -> None:
        for label, content, text in [
            ("ISO-8859-1", b"\x80 \x93\xe4\x94", "€ “ä”"),
            ("latin1", b"\x80", "€"),
            ("us-ascii", b"\x80", "€"),
            ("us-ascii", "Größe".encode(), "Größe"),
            ("iso-8859-9", b"\x80\xf0", "€ğ"),
            ("x-cp1251", b"\xc4\xe0", "Да"),
            ("koi8-ru", b"\xae\xa4", "ўє"),
            ("windows-874", b"\xe4\xb7\xc2", "ไทย"),
            ("tis-620", b"\x80\xe4", "€ไ"),
            ("iso-8859-8-i", b"\xf9\xec\xe5\xed", "שלום"),
            ("x-mac-roman", b"\x8a", "ä"),
            ("gb2312", b"\xd6\xec\xe9\x46\xbb\xf9\x80", "朱镕基€"),
            ("big5", b"\xa4\xa4\xa3\xe1\x9d\xef", "中€嘅"),
            ("ks_c_5601-1987", b"\x8c\x63\xb9\xe6", "똠방"),
            ("shift_jis", b"\x87\x40\xfb\xfc", "①髙"),
            ("euc-jp", b"\xad\xa1\xfc\xe2\xc6\xfc", "①髙日"),
            ("iso-2022-jp", b"\x1b$B-!F|\x1b(I1\x1b(B", "①日ｱ"),
            ("unicode", b"\xe4\x00", "ä"),
            ("utf-16", b"\xfe\xff\x00\xe4", "ä"),
            ("utf-8", b"a\xff", "a\ufffd"),
            # The standard lacks or refuses these.
            ("utf-7", b"+AOQ-", "ä"),
            ("utf-32", "ä".encode("utf-32"), "ä"),
            ("ibm850", b"\x84", "ä"),
            ("iso-2022-kr", b"\x1b$)C\x0eGQ\x0f", "한"),
            ("hz-gb-2312", b"~{VP~}", "中"),
            ("unknown-8bit", "ä".encode(), "ä"),
            ("hex", b"61", "61"),
        ]:
            encoded, quoted = base64.b64encode(content).decode(), content.hex("%")
            words = (
                f"=?{label}?B?{encoded}?=",
                f"=?{label}*en?q?={content.hex('=')}?=",
            )
            for word, parameter in (
                (words[0], f'filename="{words[0]}"'),
                (words[1], f"filename*={label}''{urllib.parse.quote(content)}"),
                (words[0], f"filename*1*={quoted[2:]};\n filename*0*={label}'en'%{quoted[:2]}"),
            ):
                with self.subTest(label, parameter=parameter):
                    body = (
                        f'Content-Type: text/plain; charset="{label}"\n'
                        f"Content-Transfer-Encoding: base64\n\n{encoded}"
                    )
                    mail = parse(
                        f"Subject: Re: {word}\n {word} !\nFrom: {word} <a@x>\n"
                        + multipart("mixed", body, file(f"; {parameter}; size=100"))
                    )
                    self.assertEqual(
                        (mail.subject, mail.sender_name, mail.text, mail.attachments[0].name),
                        (f"Re: {text}{text} !", text, text, f"{text}.pdf"),
                    )

    def test_malformed_headers_do_not_lose_the_attachment(self) -> None:
        for header in (
            'From: "',
            "From: a@",
            "To: :;@[",
            "Message-ID: <",
            "Message-ID: <[",
            "Date: never",
            "Date: 1 Jan 99999 0:0",
            "Subject: =?utf-7?q?+2AA-?=",
            "Subject: =?latin1?b?A?= =?\udce4?q?\udce4?= =?a\0?q?a?= =?idna?q?=ff?=",
        ):
            with self.subTest(header):
                mail = parse(f"{header}\n{file()}")
                self.assertEqual((len(mail.attachments), mail.date), (1, RECEIVED))
                (mail.subject + mail.sender + mail.message_id).encode()
                _mime.describe(wire(header))

    def test_malformed_emails_are_rejected(self) -> None:
        for text, pattern in [
            (multipart("mixed", TEXT, file())[:-40], "truncated"),
            (file() + "*", "not valid base64"),
            ("Content-Type: multipart/mixed\n\nx", "no boundary"),
            ("Content-Type: multipart/mixed; boundary=b\n\nx", "no parts"),
            (file('; filename="smime.p7m"', "application/pkcs7-mime"), "encrypted"),
            (multipart("encrypted", TEXT), "encrypted"),
            (multipart("mixed", *[file()] * 4), "more than 3 attachments"),
            (multipart("mixed", *[TEXT] * 10), "more than 9 parts"),
        ]:
            with (
                self.subTest(pattern),
                mock.patch.multiple(_mime, MAX_FILES=3, MAX_PARTS=9),
                self.assertRaisesRegex(ValueError, pattern),
            ):
                parse(text)
        with (
            mock.patch.object(_mime, "MAX_SECONDS", -1),
            self.assertRaisesRegex(ValueError, "too long to parse"),
        ):
            parse(TEXT)

    def test_files_are_removed_with_the_mail(self) -> None:
        mail = parse(file())
        path = str(mail.attachments[0].parent)
        del mail
        self.assertFalse(os.path.exists(path))


class Server:
    """An IMAP server in memory."""

    def __init__(self) -> None:
        self.validity, self.next_uid = 1, 1
        self.mails: dict[int, bytes] = {}
        self.damaged: set[int] = set()
        self.limit = 1000  # a command processes only this many emails, from the newest
        self.reports_limit = True
        # Receives each command and its reply, in which TAG stands for the tag.
        self.fault: Callable[[str, bytes], bytes] = lambda command, reply: reply

    def add(self, subject: str, day: int = 1, body: str = TEXT, message_id: bool = True) -> None:
        headers = f"Subject: {subject}\nDate: {day} Jan 2020 10:00 +0000\n" + (
            f"Message-ID: <{subject}@x>\n" if message_id else ""
        )
        self.mails[self.next_uid] = wire(headers + body)
        self.next_uid += 1

    def renumber(self) -> None:
        self.validity += 1
        self.mails = dict(enumerate(reversed(self.mails.values()), 1))
        self.next_uid = len(self.mails) + 1

    def reply(self, command: str) -> bytes:
        words = command.split()
        if words[0] == "CAPABILITY":
            return b"* CAPABILITY IMAP4rev1\r\nTAG OK done\r\n"
        if words[0] == "EXAMINE":
            status = b"* %d EXISTS\r\n* OK [UIDVALIDITY %d] ok\r\n"
            return status % (len(self.mails), self.validity) + b"TAG OK done\r\n"
        uids = sorted(self.mails)
        if words[1] == "FETCH":
            uids = [uid for uid in uids if str(uid) in words[2].split(",")]
        else:
            if words[2] != "UID":
                uids = [
                    uids[number - 1] for number in self.among(words[2], range(1, len(uids) + 1))
                ]
            if wanted := re.search(r"SEARCH.* UID (\S+)", command):
                uids = sorted(set(uids).intersection(self.among(wanted[1], self.mails)))
        code = b""
        if len(uids) > self.limit:
            uids = uids[-self.limit :]
            code = b"[MESSAGELIMIT %d %d] " % (self.limit, uids[0]) * self.reports_limit
        if words[1] == "SEARCH":
            data = b"* SEARCH%s\r\n" % b"".join(b" %d" % uid for uid in uids)
        elif self.damaged.intersection(uids):
            return b"TAG NO read error\r\n"
        else:
            data = b"* 1 FETCH (FLAGS (\\Seen))\r\n"
            data += b"".join(self.fetch(uid, command) for uid in uids)
        return data + b"TAG OK %sdone\r\n" % code

    def among(self, span: str, numbers: Any) -> list[int]:
        ends = [int(end.replace("*", str(max(numbers, default=0)))) for end in span.split(":")]
        return [number for number in numbers if min(ends) <= number <= max(ends)]

    def fetch(self, uid: int, command: str) -> bytes:
        raw = self.mails[uid]
        literal = raw.partition(b"Content-Type")[0] if "HEADER" in command else raw
        if part := re.search(r"<(\d+)\.(\d+)>", command):
            literal = literal[int(part[1]) :][: int(part[2])]
        return (
            b"* 1 FETCH (RFC822.SIZE %d BODY[] {%d}\r\n%s" % (len(raw), len(literal), literal)
            + b' UID %d INTERNALDATE " 5-Jan-2027 09:30:00 +0000")\r\n' % uid
        )


class Connection(imaplib.IMAP4):
    """The real client, connected to a Server. The connection drops at the end of a reply."""

    def __init__(self, server: Server) -> None:
        self.server, self.received = server, io.BytesIO(b"* PREAUTH ready\r\n")
        super().__init__()

    def open(self, *args: Any, **kwargs: Any) -> None:
        pass

    def send(self, data: Any) -> None:
        tag, _, command = data.decode().strip().partition(" ")
        reply = self.server.fault(command, self.server.reply(command))
        self.received = io.BytesIO(reply.replace(b"TAG ", f"{tag} ".encode()))

    def read(self, size: int) -> bytes:
        return self.received.read(size)

    def readline(self) -> bytes:
        return self.received.readline()


def time_out(reply: bytes) -> bytes:
    raise TimeoutError("timed out")


def shorten(reply: bytes) -> bytes:
    """Drops the last line of a body, and keeps the reply well-formed."""
    if b"last\r\n" not in reply:
        return reply
    reply = re.sub(rb"\{(\d+)\}", lambda size: b"{%d}" % (int(size[1]) - 6), reply)
    return reply.replace(b"last\r\n", b"")


# Replies that say that the failure is temporary, and those that could also mean a broken email.
TEMPORARY: dict[str, Callable[[bytes], bytes]] = {
    "throttled": lambda _: b"TAG NO Request is throttled. Suggested Backoff Time: 299910 ms\r\n",
    "throttled with BAD": lambda _: b"TAG BAD Request is throttled.\r\n",
    "unavailable": lambda _: b"TAG NO [UNAVAILABLE] Server error\r\n",
    "warning with OK": lambda _: b"* NO [UNAVAILABLE] Server error\r\nTAG OK done\r\n",
    "timeout": time_out,
}
AMBIGUOUS: dict[str, Callable[[bytes], bytes]] = {
    "unknown error": lambda _: b"TAG NO Serverfehler\r\n",
    "goodbye": lambda _: b"* BYE Internal error\r\n",
    "dropped": lambda reply: reply[: len(reply) // 2],
    "no data": lambda _: b"TAG OK done\r\n",
    "no literal": lambda reply: re.sub(rb"(?s)BODY\[\].*? UID", b"UID", reply),
}


class PollingTest(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Server()
        self.state: dict[str, Any] = {}
        self.warning = mock.Mock()
        self.patch(
            _connect=lambda account: contextlib.nullcontext(Connection(self.server)),
            log_warning=self.warning,
        )

    def patch(self, **values: Any) -> None:
        patcher = mock.patch.multiple(_imap, **values)
        patcher.start()
        self.addCleanup(patcher.stop)

    def poll(self, **options: Any) -> list[str]:
        found = new_mail("localhost", "invoices", password_secret="MAIL_PASSWORD", **options)(
            self.state
        )
        return [item.reason if isinstance(item, Skipped) else item.subject for item in found]

    def test_new_uids_neither_lose_nor_repeat_emails(self) -> None:
        for existing in (True, False):
            self.server, self.state = Server(), {}
            self.server.add("old")
            self.assertEqual(self.poll(existing=existing), ["old"] if existing else [])
            self.server.add("scan", body=file(), message_id=False)
            self.assertEqual(self.poll(existing=existing), ["scan"])
            self.server.add("scan", body=file().replace("a.pdf", "b.pdf"), message_id=False)
            self.server.add("new")
            self.server.renumber()
            self.assertEqual(
                [self.poll(existing=existing), self.poll(existing=existing)], [["new", "scan"], []]
            )

    def poll_on_node(self, status: int | bool, **options: Any) -> tuple[list[str], int | bool]:
        inbox = new_mail("localhost", "invoices", password_secret="MAIL_PASSWORD", **options)
        found, status = inbox.poll(self.state, status)
        return [
            item.reason if isinstance(item, Skipped) else item.subject for item in found
        ], status

    def test_existing_emails_wait_for_a_choice(self) -> None:
        self.patch(MAX_FINGERPRINTS=5)
        for run in (True, False):
            for renumbered in (True, False):
                self.server = Server()
                self.state = {}
                self.server.add("a")
                self.server.add("b")
                self.assertEqual(self.poll_on_node(0), ([], 2))
                self.server.add("c")
                self.assertEqual(self.poll_on_node(2), (["c"], 2))
                if renumbered:
                    self.server.renumber()
                self.server.add("d")
                self.assertEqual(self.poll_on_node(2), (["d"], 2))
                self.server.add("e")
                found, status = self.poll_on_node(2, existing=run)
                self.assertEqual(sorted(found), ["a", "b", "e"] if run else ["e"])
                self.assertIs(status, run)
                self.server.renumber()
                self.assertEqual(self.poll_on_node(status), ([], run))

    def test_more_existing_emails_than_fingerprints_all_run(self) -> None:
        self.patch(MAX_FINGERPRINTS=2)
        for day in range(1, 6):
            self.server.add(f"m{day}", day)
        self.assertEqual(self.poll_on_node(0), ([], 5))
        self.server.add("new", 6)
        self.assertEqual(self.poll_on_node(5), (["new"], 5))
        self.assertEqual(self.poll_on_node(True), (["m1", "m2", "m3", "m4", "m5"], True))

    def test_nothing_waits_in_an_empty_folder(self) -> None:
        self.assertEqual(self.poll_on_node(0), ([], 0))
        self.server.add("new")
        self.assertEqual(self.poll_on_node(0), (["new"], 0))

    def test_mail_that_is_moved_back_triggers_another_run(self) -> None:
        self.server.add("a")
        self.poll()
        self.server.mails = {2: self.server.mails[1]}
        self.assertEqual(self.poll(), ["a"])

    def test_emails_older_than_the_fingerprints_are_reported(self) -> None:
        self.patch(MAX_FINGERPRINTS=2)
        for day in range(1, 6):
            self.server.add(f"m{day}", day)
        self.poll()
        self.server.add("m6", 6)
        self.server.renumber()
        new, report = self.poll()
        self.assertEqual(new, "m6")
        self.assertIn("3 of them, dated 2020-01-03 10:00 UTC or earlier", report)

    def test_changing_the_folder_does_not_replay_excluded_emails(self) -> None:
        self.poll(existing=False)
        self.server.add("old")
        self.assertIn("1 of them", self.poll(existing=False, folder="Archive")[0])

    def test_bad_emails_are_reported_and_do_not_block_others(self) -> None:
        self.server.add("huge", body=TEXT * 100)
        self.server.add("broken", body=file() + "*")
        self.server.add("damaged")
        self.server.add("good")
        self.server.damaged = {3}
        huge, broken, damaged, good = [item for _ in range(6) for item in self.poll(max_size=1000)]
        self.assertRegex(huge, "'huge' .*UID 1 in INBOX.* max_size is 1,000")
        self.assertRegex(broken, "'broken' .* not valid base64")
        self.assertRegex(damaged, "UID 3 in INBOX cannot be downloaded: .*read error")
        self.assertEqual(good, "good")
        self.assertEqual(list(_poll._batches([1, Skipped("x"), 2], -1)), [[1, 2], Skipped("x")])

    def polls(self, count: int, **options: Any) -> list[str]:
        """Returns the results of several polls, with "failed" for each one that fails."""
        found = []
        for _ in range(count):
            try:
                found += self.poll(**options)
            except (OSError, imaplib.IMAP4.error):
                found.append("failed")
        return found

    def start(self, trigger: str, fault: Callable[[bytes], bytes]) -> None:
        """Starts over with three emails, and a fault in the commands that match a pattern."""
        self.server, self.state = Server(), {}
        for subject in "abc":
            self.server.add(subject, body=TEXT + "\nlast\n")
        self.server.fault = lambda command, reply: (
            fault(reply) if re.search(trigger, command) else reply
        )

    def recover(self) -> None:
        self.server.fault = lambda command, reply: reply

    def test_a_failing_server_fails_the_polls_and_skips_nothing(self) -> None:
        cases = [
            (name, fault, trigger)
            for name, fault in (TEMPORARY | AMBIGUOUS).items()
            for trigger in ("HEADER", r"PEEK\[\]")
        ]
        for name, fault, trigger in [*cases, ("short", shorten, r"PEEK\[\]\)")]:
            with self.subTest(name, trigger=trigger):
                self.start(trigger, fault)
                self.assertEqual(self.polls(6), ["failed"] * 5)
                self.recover()
                self.assertEqual(self.polls(2), ["a", "b", "c"])

    def test_a_temporary_error_for_one_email_never_skips_it(self) -> None:
        for name, fault in TEMPORARY.items():
            with self.subTest(name):
                self.start(r"FETCH 2 .*PEEK\[\]", fault)
                self.assertEqual(self.polls(5), ["a"] + ["failed"] * 4)
                with self.assertRaisesRegex(ConnectionError, "'b' .*UID 2.*move it out"):
                    self.poll()
                self.recover()
                self.assertEqual(self.polls(2), ["b", "c"])

    def test_a_broken_email_is_reported_once_and_retried(self) -> None:
        for name, fault in {**AMBIGUOUS, "short": shorten}.items():
            for uid, subject in enumerate("abc", 1):
                with self.subTest(name, uid=uid):
                    self.start(rf"FETCH {uid} .*PEEK\[\]\)", fault)
                    found = self.polls(8)
                    self.assertRegex(found.pop(uid - 1), f"'{subject}' .* cannot be downloaded")
                    self.assertEqual(found, [other for other in "abc" if other != subject])
                    self.recover()
                    self.assertEqual(self.polls(3), [subject])

    def test_a_deferred_email_that_is_moved_or_renumbered_starts_one_run(self) -> None:
        for renumber in (False, True):
            self.start("", lambda reply: reply)
            self.server.damaged = {2}
            self.assertEqual(len(self.polls(6)), 3)
            self.server.damaged = set()
            if renumber:
                self.server.renumber()
            else:
                self.server.mails[4] = self.server.mails.pop(2)
            self.assertEqual(self.polls(3), ["b"])
            self.assertNotIn("deferred", self.state)

    def test_attempts_that_version_0_2_0_counted_skip_nothing(self) -> None:
        self.start("FETCH", TEMPORARY["throttled"])
        self.poll()
        self.state["failed"] = {1: 2}
        self.assertEqual(self.polls(1), ["failed"])
        self.recover()
        self.assertEqual(self.poll(), ["a", "b", "c"])

    def test_estimated_sizes_are_not_taken_for_truncation(self) -> None:
        self.start("HEADER", lambda reply: reply.replace(b"SIZE ", b"SIZE 1"))
        self.assertEqual(self.poll(), ["a", "b", "c"])

    def test_a_failed_search_does_not_replay_existing_emails(self) -> None:
        for name, fault in (TEMPORARY | AMBIGUOUS).items():
            for trigger in ("SEARCH", "EXAMINE") if name == "no data" else ("SEARCH",):
                with self.subTest(name, trigger=trigger):
                    self.start(trigger, fault)
                    self.assertIn(self.polls(1, existing=False), ([], ["failed"]))
                    self.recover()
                    self.assertEqual(self.polls(2, existing=False), [])

    def test_a_server_that_limits_each_command(self) -> None:
        for reports_limit in (True, False):
            self.server, self.state = Server(), {}
            self.server.limit, self.server.reports_limit = 3, reports_limit
            for number in range(11):
                self.server.next_uid += number % 3 * 10
                self.server.add(f"m{number}")
            self.assertEqual(self.poll(), [f"m{number}" for number in range(11)])

    def test_a_limited_search_that_matches_nothing_continues(self) -> None:
        empty = b"* SEARCH\r\n* NO [MESSAGELIMIT 1000 %s] try again\r\nTAG OK done\r\n"
        self.start(r"SEARCH UID 1:\*", lambda _: empty % b"4")  # the newest are flagged as deleted
        self.assertEqual(self.poll(), ["a", "b", "c"])
        self.start("SEARCH", lambda _: empty % b"4")
        with self.assertRaisesRegex(imaplib.IMAP4.error, "searches only 1000 emails"):
            self.poll()

    def test_full_disk_fails_the_poll_without_skipping_the_email(self) -> None:
        self.server.add("a")
        with (
            mock.patch.object(_mime, "_write", side_effect=OSError("no space")),
            self.assertRaisesRegex(RuntimeError, "no space"),
        ):
            self.poll()
        self.assertEqual(self.poll(), ["a"])

    def test_backlog_is_paginated(self) -> None:
        for limit in ({"MAX_FILES": 2}, {"MAX_BYTES": 150}, {"SEARCH_PAGE": 2}):
            self.server, self.state = Server(), {}
            for subject in "abcde":
                self.server.add(subject)
            with self.subTest(limit), mock.patch.multiple(_imap, **limit):
                self.assertEqual(
                    [self.poll() for _ in range(4)], [["a", "b"], ["c", "d"], ["e"], []]
                )

    def test_resumes_from_the_state_of_a_custom_trigger(self) -> None:
        self.server.add("a")
        self.server.add("b")
        self.state = {"uid": 1}
        self.assertEqual(self.poll(), ["b"])

    def test_random_histories(self) -> None:
        """Each email triggers one run despite crashes, errors, deletions and slow migrations."""
        self.patch(MAX_FILES=3, SEARCH_PAGE=4, _FETCH_PAGE=3)
        parser = mock.patch.object(
            _mime, "parse", lambda raw, received: Mail(subject=raw.split()[1].decode())
        )
        for seed in range(20):
            with self.subTest(seed=seed), parser:
                self.check_history(random.Random(seed))

    def check_history(self, rng: random.Random) -> None:
        server = self.server = Server()
        self.state = {}
        sent, found = [], []
        migrating: list[bytes] = []
        for step in range(80):
            action = rng.random() if step < 40 else 1
            if action < 0.5:
                sent.append(f"m{step}")
                server.add(sent[-1], message_id=rng.random() < 0.7)
            elif action < 0.6:
                migrating += server.mails.values()
                server.mails = {}
                server.renumber()
            elif action < 0.7:
                server.mails = {
                    uid: raw
                    for uid, raw in server.mails.items()
                    if raw.split()[1].decode() not in found[-2:]
                }
            for _ in range(min(len(migrating), 2)):
                server.mails[server.next_uid] = migrating.pop(rng.randrange(len(migrating)))
                server.next_uid += 1
            server.damaged = (
                set(server.mails) if step % 3 == 0 and not self.state.get("failed") else set()
            )
            saved_state = copy.deepcopy(self.state)
            result = self.poll()
            if rng.random() < 0.1 and step < 40:  # the node dies before the poll is committed
                self.state = saved_state
            else:
                found += result
        self.assertEqual(sorted(found), sorted(sent))


class DeclarationTest(unittest.TestCase):
    def test_options_reach_the_node(self) -> None:
        def book(mail: Mail) -> None: ...

        source = new_mail(
            "localhost",
            "invoices",
            password_secret="MAIL_PASSWORD",
            name="inbox",
            expect="0 8 * * *",
        )
        declared = workflow(on=source)(book).definition["trigger"]
        self.assertEqual((declared["name"], declared["expect"]), ("inbox", "0 8 * * *"))
        self.assertEqual(
            (declared["what"], declared["secrets"]),
            (["new_mail(invoices, INBOX)"], ["MAIL_PASSWORD"]),
        )

    def test_folder_names(self) -> None:
        self.assertEqual(
            _imap.encode_folder("Entwu\u0308rfe/R&D/日本語"), "Entw&APw-rfe/R&-D/&ZeVnLIqe-"
        )

    def test_invalid_arguments_have_helpful_errors(self) -> None:
        for host, options, pattern in [
            ("localhost:993", {}, "port="),
            ("localhost", {"password_secret": None}, "either password_secret"),
            ("localhost", {"password_secret": "hunter 2"}, "not the password$"),
            ("localhost", {"ca_file": "ca.pem"}, r"Path\(__file__\)"),
            ("localhost", {"folder": "a\r\nb"}, "control characters"),
            ("localhost", {"max_size": "50M"}, "number of bytes"),
        ]:
            with self.subTest(pattern), self.assertRaisesRegex((TypeError, ValueError), pattern):
                new_mail(host, "invoices", **{"password_secret": "MAIL_PASSWORD", **options})
        with self.assertRaisesRegex(ValueError, "the secret NO_SUCH_SECRET is not set"):
            new_mail("localhost", "invoices", password_secret="NO_SUCH_SECRET")({})
