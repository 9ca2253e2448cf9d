"""The IMAP poller behind new_mail.

The position is the last UID. UIDs are valid only for one UIDVALIDITY of one folder (RFC 9051,
2.3.1.1), so the state also has a fingerprint of each email. When the UIDs become invalid, the
trigger reads the folder from the start, and each fingerprint suppresses the run of one email.

A failed download never loses an email. If the server is failing, the position stays where it is.
If the server delivers other emails but not this one, the email is reported and deferred: the
position moves past it, and later polls retry it.

While existing emails wait for a choice, their record has the fingerprints of the emails that have
started runs. To run the existing ones, the trigger reads the folder again with only those.
"""

from __future__ import annotations

import base64
import contextlib
import datetime
import hashlib
import imaplib
import os
import re
import ssl
import struct
import time
import unicodedata
from collections.abc import Iterator
from typing import Any, NamedTuple

from coflux._logs import log_warning
from coflux._mail import Mail
from coflux._skipped import Skipped
from coflux._sources import _mime
from coflux._sources._mail_account import Account

# A poll stops once it has this many files or bytes. The next poll resumes from there.
MAX_FILES, MAX_BYTES = 300, 200_000_000

# How many fingerprints the state keeps.
MAX_FINGERPRINTS = 50_000

# An email is deferred after this many polls have failed to download it.
MAX_ATTEMPTS = 3

# How many UIDs one SEARCH returns: imaplib rejects lines longer than 1 MB.
SEARCH_PAGE = 50_000

_FETCH_PAGE = 200
_SOCKET_TIMEOUT = 60
_HEADERS = "BODY.PEEK[HEADER.FIELDS (MESSAGE-ID DATE FROM SUBJECT)]<0.8192>"
_PACKED = struct.Struct(">8sq")  # an email's fingerprint and timestamp

# The response codes of RFC 5530 for temporary failures, and the texts of servers that use none.
_TEMPORARY = re.compile(
    r"\[(UNAVAILABLE|INUSE|LIMIT|OVERQUOTA)\]"
    r"|throttl|try again|temporar|rate limit|bandwidth|timed out",
    re.IGNORECASE,
)

_DOWNLOAD_ERRORS = (imaplib.IMAP4.error, OSError)


class _Summary(NamedTuple):
    """The metadata of an email, fetched before it is downloaded."""

    size: int
    received: datetime.datetime
    headers: bytes


def poll(
    account: Account, state: dict[str, Any], record: dict[str, Any], existing: bool | None
) -> list[Any]:
    """Returns the new emails. It changes the state and the record only if it succeeds."""
    if state and "mailbox" not in state and list(state) != ["uid"]:
        raise ValueError(
            "this trigger has the state of another function. Undo the change, or start over with"
            " 'coflux triggers forget', after which all emails count as existing"
        )
    deadline = time.monotonic() + account.timeout / 3  # storing the files takes time, too
    with _connect(account) as connection:
        folder = _Folder(connection, account.folder)
        progress = _Progress(account, folder, state, record, existing)
        found = _read(account, folder, progress, deadline)
    if progress.too_old:
        found.append(
            Skipped(
                f"the emails in {account.folder} have new UIDs, and {progress.too_old} of them,"
                f" dated {_utc(progress.cutoff):%Y-%m-%d %H:%M} UTC or earlier, are too old for"
                " the trigger to determine whether they were processed. They were skipped. To"
                " process one, forward it to this mailbox"
            )
        )
    if existing is not None:
        record.clear()
    elif record:
        _note_delivered(record, progress.delivered)
    elif not state and folder.count:
        record["count"] = folder.count
        _note_delivered(record, progress.delivered)
    state.clear()
    state.update(progress.to_state())
    return found


def _note_delivered(record: dict[str, Any], delivered: list[tuple[bytes, int]]) -> None:
    """Adds fingerprints to the record. Its cutoff is the time of the newest that it has dropped."""
    entries = [*_PACKED.iter_unpack(record.get("delivered", b"")), *delivered]
    if len(entries) > MAX_FINGERPRINTS:
        entries.sort(key=lambda entry: entry[1])
        record["cutoff"] = max(record.get("cutoff", 0), entries[-MAX_FINGERPRINTS - 1][1])
    record["delivered"] = b"".join(_PACKED.pack(*entry) for entry in entries[-MAX_FINGERPRINTS:])


def _read(account: Account, folder: _Folder, progress: _Progress, deadline: float) -> list[Any]:
    found: list[Any] = []
    uids, files, size = folder.uids_after(progress.uid), 0, 0
    summaries: dict[int, _Summary] = {}
    page = 1 if progress.failed else _FETCH_PAGE  # one corrupt email can fail a whole page
    for index, uid in enumerate(uids):
        if index and (files >= MAX_FILES or size >= MAX_BYTES or time.monotonic() > deadline):
            return found
        try:
            if index % page == 0:
                summaries = folder.summaries(uids[index : index + page])
            if uid not in summaries:  # the server may limit the size of a page
                summaries[uid] = folder.summary(uid)
            mail = _read_one(account, folder, progress, uid, summaries[uid])
        except _DOWNLOAD_ERRORS as exc:
            problem = f"{_describe(account, uid, summaries.get(uid))} cannot be downloaded: {exc}"
            temporary = _TEMPORARY.search(str(exc))
            # The first failure ends the poll without an error, so that its progress is committed.
            if uid in progress.failed and (temporary or not _delivers_others(account, uid, uids)):
                raise ConnectionError(
                    f"{problem}. The trigger waits for the server, and skips nothing. If only this"
                    " email is affected, move it out of the folder"
                ) from None
            return found + _count_failure(progress, uid, problem)
        progress.uid, progress.failed = uid, {}
        if mail is not None:
            found.append(mail)
            files += 1
        if isinstance(mail, Mail):
            files += len(mail.attachments) + len(mail.inline_images)
            size += summaries[uid].size
    return found + _retry_deferred(account, folder, progress)


def _delivers_others(account: Account, failed_uid: int, waiting: list[int]) -> bool:
    """Reports whether the server delivers another email. A failure may end a connection."""
    others = [uid for uid in waiting if uid != failed_uid]
    # None stands for the newest email before the one that failed.
    for uid in dict.fromkeys([*others[-1:], *others[:1], None]):
        with contextlib.suppress(*_DOWNLOAD_ERRORS), _connect(account) as connection:
            folder = _Folder(connection, account.folder)
            other = uid or folder.uid_before(failed_uid)
            if other and (size := folder.summary(other).size) <= account.max_size:
                folder.download(other, size)
                return True
    return False


def _count_failure(progress: _Progress, uid: int, problem: str) -> list[Skipped]:
    """Records a failed download, and returns the report if the email is now deferred."""
    progress.failed = {uid: progress.failed.get(uid, 0) + 1}
    if progress.failed[uid] < MAX_ATTEMPTS:
        log_warning("{problem}. The next poll will retry", problem=problem)
        return []
    progress.uid, progress.failed = uid, {}
    if uid <= progress.skip_to:
        return []
    progress.deferred.append(uid)
    return [
        Skipped(
            f"{problem}. Later emails continue. This one still starts a run if the server delivers"
            " it, unless you move it out of the folder"
        )
    ]


def _retry_deferred(account: Account, folder: _Folder, progress: _Progress) -> list[Any]:
    """Retries one deferred email. This comes last, because a failure may end the connection."""
    if not progress.deferred:
        return []
    uid, mail = progress.deferred.pop(0), None
    try:
        if folder.has(uid):
            mail = _read_one(account, folder, progress, uid, folder.summary(uid))
    except _DOWNLOAD_ERRORS:
        progress.deferred.append(uid)
    return [] if mail is None else [mail]


def _read_one(
    account: Account, folder: _Folder, progress: _Progress, uid: int, summary: _Summary
) -> Mail | Skipped | None:
    """Returns the argument for the email's run, or None if it needs no run."""
    headers = _mime.raw_headers(summary.headers)
    within_limit = summary.size <= account.max_size
    raw = None
    if "message-id" in headers:
        identity = repr(sorted(headers.items())).encode()
    elif within_limit:
        identity = raw = folder.download(uid, summary.size)
    else:
        identity = b"%d %s" % (summary.size, summary.headers)
    fingerprint = hashlib.sha256(identity).digest()[:8]
    # A migration may reset the received time, and a sender may put anything in the Date header.
    sent_at = _mime.parse_date(headers.get("date", b"").decode("latin-1")) or summary.received
    mail_time = int(min(sent_at, summary.received).timestamp())

    result: Mail | Skipped | None
    if progress.claim(fingerprint) or uid <= progress.skip_to:
        result = None
    elif progress.cutoff is not None and mail_time <= progress.cutoff:
        progress.too_old += 1
        result = None
    elif not within_limit:
        result = Skipped(
            f"{_describe(account, uid, summary)} is {summary.size:,} bytes, but max_size is"
            f" {account.max_size:,}. Raise max_size=, then move the email out of the folder and"
            " back"
        )
    else:
        raw = folder.download(uid, summary.size) if raw is None else raw
        try:
            result = _mime.parse(raw, summary.received)
        except OSError as exc:  # a full disk is not a defect in the email
            raise RuntimeError(f"the attachments cannot be written: {exc}") from exc
        except Exception as exc:  # the email package raises many types for malformed input
            result = Skipped(
                f"{_describe(account, uid, summary)} cannot be read: {exc}. Open it in a mail"
                " client"
            )
    progress.current.append((fingerprint, mail_time))
    if result is not None:
        progress.delivered.append((fingerprint, mail_time))
    return result


def _describe(account: Account, uid: int, summary: _Summary | None) -> str:
    location = f"UID {uid} in {account.folder}"
    if summary is None:
        return f"the email with {location}"
    return (
        f"the email {_mime.describe(summary.headers)} (received"
        f" {summary.received:%Y-%m-%d %H:%M %z}, {location})"
    )


def _utc(seconds: int | None) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(max(seconds or 0, 0), datetime.timezone.utc)


class _Progress:
    """The trigger's state during a poll."""

    def __init__(
        self,
        account: Account,
        folder: _Folder,
        state: dict[str, Any],
        record: dict[str, Any],
        existing: bool | None,
    ) -> None:
        self.mailbox = [account.user, account.folder, account.host, folder.validity]
        self.started: int = state.get("started", int(time.time()))
        self.uid: int = state.get("uid", 0)
        # Emails up to this UID predate the trigger, and are only fingerprinted.
        self.skip_to: int = state.get("skip_to", 0)
        self.failed: dict[int, int] = state.get("failed", {})  # attempts by UID
        self.deferred: list[int] = list(state.get("deferred", ()))
        # Fingerprints since the UIDs last changed, and older ones that no email has matched yet.
        self.current: list[tuple[bytes, int]] = list(_PACKED.iter_unpack(state.get("current", b"")))
        earlier = list(_PACKED.iter_unpack(state.get("earlier", b"")))
        # The time of the newest email whose fingerprint was dropped, and the value it had when the
        # UIDs last changed. An unknown email dated up to the cutoff may already have started a run.
        self.forgotten: int | None = state.get("forgotten")
        self.cutoff: int | None = state.get("cutoff")
        self.too_old = 0
        self.delivered: list[tuple[bytes, int]] = []  # by this poll

        if not state:
            self.skip_to = 0 if existing else folder.last_uid()
        elif record and existing:
            earlier = list(_PACKED.iter_unpack(record["delivered"]))
            self.uid = self.skip_to = 0
            self.forgotten = self.cutoff = record.get("cutoff")
            self.current = []
            self.failed = {}
            self.deferred = []
        elif "mailbox" not in state:  # a hand-written trigger that kept the last UID
            self.uid, self.skip_to = 0, min(self.uid, folder.last_uid())
        elif state["mailbox"] != self.mailbox:
            log_warning(
                "the folder or its UIDVALIDITY has changed: the folder is rescanned, and only unknown"
                " emails start runs"
            )
            folder_changed = state["mailbox"][:2] != self.mailbox[:2]
            skips_existing = existing is False or bool(record)
            if self.uid < self.skip_to or (folder_changed and skips_existing):
                self._record_eviction(self.started)
            earlier, self.current = earlier + self.current, []
            self.uid, self.skip_to, self.failed, self.cutoff = 0, 0, {}, self.forgotten
            self.deferred = []  # they have no fingerprints, so the rescan finds them
        self.earlier: dict[bytes, list[int]] = {}
        for fingerprint, mail_time in earlier:
            self.earlier.setdefault(fingerprint, []).append(mail_time)

    def claim(self, fingerprint: bytes) -> bool:
        """Reports whether the email was seen under an earlier UID, and consumes that entry."""
        if not self.earlier.get(fingerprint):
            return False
        self.earlier[fingerprint].pop()
        return True

    def _record_eviction(self, mail_time: int) -> None:
        self.forgotten = mail_time if self.forgotten is None else max(self.forgotten, mail_time)

    def to_state(self) -> dict[str, Any]:
        earlier = [
            (fingerprint, mail_time)
            for fingerprint, mail_times in self.earlier.items()
            for mail_time in mail_times
        ]
        for entries in (earlier, self.current):
            if len(entries) > MAX_FINGERPRINTS:
                entries.sort(key=lambda entry: entry[1])
                self._record_eviction(entries[-MAX_FINGERPRINTS - 1][1])
                del entries[:-MAX_FINGERPRINTS]
                if entries is earlier:
                    self.cutoff = self.forgotten
        state = {
            name: getattr(self, name)
            for name in ("mailbox", "started", "uid", "skip_to", "failed", "forgotten", "cutoff")
        }
        if self.deferred:
            state["deferred"] = self.deferred
        for name, entries in (("earlier", earlier), ("current", self.current)):
            state[name] = b"".join(_PACKED.pack(*entry) for entry in entries)
        return state


@contextlib.contextmanager
def _connect(account: Account) -> Iterator[imaplib.IMAP4]:
    """Opens a verified connection and logs in."""
    secret = (
        account.oauth_token()
        if account.oauth_token
        else os.environ.get(account.password_secret or "")
    )
    if not secret:
        raise ValueError(
            "oauth_token returned no token"
            if account.oauth_token
            else f"the secret {account.password_secret} is not set"
        )
    try:
        context = ssl.create_default_context(cafile=account.ca_file)
    except OSError as exc:
        raise ValueError(f"ca_file {account.ca_file} cannot be read: {exc}") from None
    if account.ca_file:
        # Since Python 3.13, this flag rejects a CA without the key usage extension, which is what
        # `openssl req -x509` creates. The chain, the dates and the host name are still verified.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    server, timeout = f"{account.host}:{account.port}", min(_SOCKET_TIMEOUT, account.timeout / 2)
    with contextlib.ExitStack() as stack:
        connection: imaplib.IMAP4
        try:
            if account.starttls:
                connection = imaplib.IMAP4(account.host, account.port, timeout=timeout)
            else:
                connection = imaplib.IMAP4_SSL(
                    account.host, account.port, ssl_context=context, timeout=timeout
                )
            stack.callback(_close, connection)
            if account.starttls:
                connection.starttls(ssl_context=context)
        except ssl.SSLCertVerificationError as exc:
            advice = (
                f"Check that it names {account.host}, and that its issuer is in {account.ca_file}"
                if account.ca_file
                else "For a private certificate authority, pass ca_file="
            )
            raise ConnectionError(
                f"the certificate of {server} is not trusted: {exc.verify_message}. {advice}"
            ) from None
        except (imaplib.IMAP4.error, OSError) as exc:
            raise ConnectionError(
                f"cannot open a TLS connection to {server}: {exc}. Check host, port and starttls"
            ) from None
        try:
            _login(connection, account, secret)
        except imaplib.IMAP4.error as exc:
            raise PermissionError(f"{server} refused the login for {account.user}: {exc}") from None
        yield connection
        with contextlib.suppress(imaplib.IMAP4.error, OSError):
            connection.logout()


def _close(connection: imaplib.IMAP4) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown()


def _login(connection: imaplib.IMAP4, account: Account, secret: str) -> None:
    if account.oauth_token:
        # After a refusal, the server sends a challenge and expects an empty response.
        responses = iter([f"user={account.user}\1auth=Bearer {secret}\1\1".encode()])
        connection.authenticate("XOAUTH2", lambda _: next(responses, b""))
    elif "AUTH=PLAIN" in connection.capabilities:  # unlike LOGIN, it allows any characters
        connection.authenticate("PLAIN", lambda _: f"\0{account.user}\0{secret}".encode())
    elif (account.user + secret).isascii() and secret.isprintable():
        connection.login(_quote(account.user), secret)
    else:
        raise imaplib.IMAP4.error(
            "it does not offer AUTH=PLAIN, so the user and password must be printable ASCII"
        )


def _quote(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def encode_folder(name: str) -> str:
    """Returns a folder name in modified UTF-7 (RFC 3501, 5.1.3)."""

    def encode(run: re.Match[str]) -> str:
        return "&" + base64.b64encode(run[0].encode("utf-16-be"), b"+,").decode().rstrip("=") + "-"

    return re.sub(r"[^ -~]+", encode, unicodedata.normalize("NFC", name).replace("&", "&-"))


class _Folder:
    """A folder opened in read-only mode."""

    def __init__(self, connection: imaplib.IMAP4, name: str) -> None:
        self._connection = connection
        status, data = connection.select(_quote(encode_folder(name)), readonly=True)
        if status != "OK":
            raise ValueError(f"the folder {name} cannot be opened: {_text(data)}")
        if data[-1] is None:
            raise imaplib.IMAP4.error(f"the server did not report the number of emails in {name}")
        self.count = int(data[-1])
        validity = connection.response("UIDVALIDITY")[1][-1]
        if validity is None:
            raise ValueError(
                f"the server reports no UIDVALIDITY for {name}, so its emails cannot be tracked"
            )
        self.validity = int(validity)

    def last_uid(self) -> int:
        uids = self._search("UID *") if self.count else [0]
        if not uids:
            raise imaplib.IMAP4.error("the server did not report the newest email")
        return max(uids)

    def uid_before(self, uid: int) -> int | None:
        """Returns the UID of a recent email below uid, if there is one."""
        recent = self._search(f"{max(self.count - _FETCH_PAGE, 1)}:*") if self.count else []
        return max((other for other in recent if other < uid), default=None)

    def has(self, uid: int) -> bool:
        """Reports whether the email is still in the folder."""
        lines = self._command("SEARCH", f"UID {uid} UNDELETED")
        return lines == [None] or str(uid) in _text(lines).split()  # no reply is not an empty one

    def uids_after(self, last: int) -> list[int]:
        """Returns the lowest UIDs greater than last, in order."""
        for end in range(SEARCH_PAGE, self.count + SEARCH_PAGE, SEARCH_PAGE):
            # Each range starts at 1, because deletions renumber the messages between two commands.
            if uids := self._search_down(f"1:{end} " if end < self.count else "", last):
                return uids
        return []

    def _search_down(self, sequence_range: str, last: int) -> list[int]:
        """Returns all UIDs greater than last, even if the server limits each search.

        Such a server examines only the newest emails, and may report the lowest UID that it reached
        (RFC 9738). So the search is repeated below each reply.
        """
        uids: set[int] = set()
        highest = None
        while highest is None or highest > last:
            reply = self._search(f"{sequence_range}UID {last + 1}:{highest or '*'} UNDELETED")
            # n:* matches the newest email even if its UID is below n.
            found = [uid for uid in reply if last < uid <= (highest or uid)]
            limit = _text(self._connection.response("MESSAGELIMIT")[1]).split()
            if not found and not limit:
                break
            lowest = min([*found, *map(int, limit[1:2])], default=None)
            if lowest is None or highest is not None and lowest > highest:
                raise imaplib.IMAP4.error(
                    f"the server searches only {limit[0]} emails, and does not continue below them."
                    " Move older emails to another folder"
                )
            uids.update(found)
            highest = lowest - 1
        return sorted(uids)

    def summaries(self, uids: list[int]) -> dict[int, _Summary]:
        found = {}
        for uid, (attributes, headers) in self._fetch(
            uids, f"RFC822.SIZE INTERNALDATE {_HEADERS}"
        ).items():
            size, date = (
                re.search(r"RFC822\.SIZE (\d+)", attributes),
                re.search(r'INTERNALDATE "([^"]*)"', attributes),
            )
            if size and date and "BODY[" in attributes:
                received = _mime.parse_date(date[1].replace("-", " ", 2)) or _utc(int(time.time()))
                found[uid] = _Summary(int(size[1]), received, headers or b"")
        return found

    def summary(self, uid: int) -> _Summary:
        if found := self.summaries([uid]).get(uid):
            return found
        raise imaplib.IMAP4.error("the server did not return it")

    def download(self, uid: int, size: int) -> bytes:
        body = self._body(uid)
        if not body:
            raise imaplib.IMAP4.error("the server did not return it")
        # Exchange only estimates sizes. So a shorter email is complete if it ends as emails do, and
        # the server has nothing after that end.
        if len(body) < size and (
            not body.endswith((b"\n", b"--"))
            or self._body(uid, f"<{max(len(body) - 64, 0)}.1024>") not in (body[-64:], body)
        ):
            raise imaplib.IMAP4.error(f"the server returned only {len(body):,} of {size:,} bytes")
        return body

    def _body(self, uid: int, byte_range: str = "") -> bytes | None:
        return self._fetch([uid], f"BODY.PEEK[]{byte_range}").get(uid, ("", None))[1]

    def _search(self, criteria: str) -> list[int]:
        lines = self._command("SEARCH", criteria)
        return [int(uid) for line in lines for uid in (line or b"").split()]

    def _fetch(self, uids: list[int], items: str) -> dict[int, tuple[str, bytes | None]]:
        """Returns the attributes and the literal of each email."""
        found: dict[int, tuple[str, bytes | None]] = {}
        # A response with a literal arrives as (text before it, literal), then the text after it.
        parts = iter(self._command("FETCH", ",".join(map(str, uids)), f"(UID {items})"))
        for part in parts:
            text, literal = (
                (part[0] + next(parts, b""), part[1])
                if isinstance(part, tuple)
                else (part or b"", None)
            )
            attributes = text.decode("latin-1").upper()
            if uid := re.search(r"\bUID (\d+)", attributes):
                # Servers may split a response, and send flag changes at any time.
                earlier_attributes, earlier_literal = found.get(int(uid[1]), ("", None))
                found[int(uid[1])] = earlier_attributes + attributes, literal or earlier_literal
        return found

    def _command(self, name: str, *arguments: str) -> list[Any]:
        self._connection.response("MESSAGELIMIT")  # discards that of an earlier command
        status, data = self._connection.uid(name, *arguments)
        warnings = self._connection.untagged_responses.get("NO", [])
        if _TEMPORARY.search(_text(warnings)) and "[MESSAGELIMIT" not in _text(warnings):
            status, data = "NO", warnings  # the reply may be incomplete, even with OK
        if status != "OK":
            raise imaplib.IMAP4.error(f"{name} failed: {_text(data)}")
        return data


def _text(data: list[Any]) -> str:
    return " ".join(part.decode(errors="replace") for part in data if isinstance(part, bytes))
