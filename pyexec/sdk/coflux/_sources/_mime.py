"""Parses a raw email into a Mail. Anyone can send an email, so its content is untrusted."""

from __future__ import annotations

import base64
import binascii
import datetime
import email.errors
import email.headerregistry
import email.message
import email.policy
import email.utils
import itertools
import math
import mimetypes
import os
import re
import shutil
import tempfile
import time
import unicodedata
import urllib.parse
import weakref
from typing import Any

from coflux._files import File
from coflux._mail import Mail
from coflux._sources import _charsets

MAX_PARTS, MAX_FILES = 2_000, 200

# The header parser takes quadratic time on some input. Longer headers are truncated, and an email
# is refused after this much CPU time. Otherwise it would make every poll time out.
_MAX_HEADER, MAX_SECONDS = 4_000, 15

_MAX_NAME_BYTES = 200

# Signatures, and the resource forks that macOS sends alongside a file.
_METADATA = (
    "application/pkcs7-signature",
    "application/x-pkcs7-signature",
    "application/applefile",
)
_ENCRYPTED = ("multipart/encrypted", "application/pkcs7-mime", "application/x-pkcs7-mime")

_DEFECT_MESSAGES = {
    email.errors.NoBoundaryInMultipartDefect: "a multipart section has no boundary",
    email.errors.StartBoundaryNotFoundDefect: "a multipart section has no parts",
    email.errors.InvalidBase64CharactersDefect: "an attachment is not valid base64",
    email.errors.InvalidBase64LengthDefect: "an attachment is not valid base64",
}

_UNSTRUCTURED = email.headerregistry.HeaderRegistry(use_default_map=False)

# Text with a charset label: an encoded word (RFC 2047), and a section of a parameter (RFC 2231).
_WORD = re.compile(r"=\?([^?*\s]+)(?:\*[^?\s]*)?\?([bq])\?([^?]*)\?=", re.IGNORECASE)
_SECTION = re.compile(
    r';\s*((?:file)?name)\*(?:(\d+)(\*?))?\s*=\s*(?:"([^"]*)"|([^;\s]*))', re.IGNORECASE
)


class _Policy(email.policy.EmailPolicy):  # type: ignore[type-arg,unused-ignore]
    deadline = math.inf

    def header_fetch_parse(self, name: str, value: str) -> Any:
        if time.process_time() > self.deadline:
            raise ValueError("its headers take too long to parse")
        value = re.sub(r"[\r\n]", "", value[:_MAX_HEADER])
        # The email package would take each label for the name of a Python codec.
        if name.lower() in ("content-type", "content-disposition"):
            value = _parameters_to_utf8(value)
        value = _WORD.sub(_word_to_utf8, value)
        for parse in (self.header_factory, _UNSTRUCTURED):
            try:
                return parse(name, value)
            except Exception:  # a malformed header must not cause attachments to be lost
                continue
        return _UNSTRUCTURED(name, value.replace("=?", "= ?"))


def _word_to_utf8(word: re.Match[str]) -> str:
    label, encoding, text = word.groups()
    if _charsets.codec_for(label) == "utf-8":  # a character may continue in the next word
        return f"=?utf-8?{encoding}?{text}?="
    encoded = text.encode("utf-8", "surrogateescape")
    try:
        content = (
            binascii.a2b_base64(encoded + b"==")
            if encoding in "bB"
            else binascii.a2b_qp(encoded, header=True)
        )
    except binascii.Error:
        return word[0]
    decoded = _clean(_charsets.decode(content, label))
    return f"=?utf-8?b?{base64.b64encode(decoded.encode()).decode()}?="


def _parameters_to_utf8(header: str) -> str:
    """Joins the sections of each file name that has a charset label, and converts it to UTF-8."""
    for name in ("filename", "name"):
        sections = [found for found in _SECTION.finditer(header) if found[1].lower() == name]
        label, content = None, b""
        for index, section in enumerate(sorted(sections, key=lambda found: int(found[2] or 0))):
            text = (section[4] or section[5] or "").encode("utf-8", "surrogateescape")
            if section[3] != "":  # percent-encoded
                if index == 0 and text.count(b"'") >= 2:
                    label, _, text = text.split(b"'", 2)
                text = urllib.parse.unquote_to_bytes(text)
            content += text
        if label and _charsets.codec_for(label.decode("latin-1")) != "utf-8":
            decoded = _clean(_charsets.decode(content, label.decode("latin-1")))
            joined = f"; {name}*=utf-8''{urllib.parse.quote(decoded, safe='')}"
            for section in reversed(sections):
                header = header[: section.start()] + joined + header[section.end() :]
                joined = ""
    return header


def parse(raw: bytes, received: datetime.datetime) -> Mail:
    """Returns the email with its files on disk. Raises if content would be lost or garbled."""
    parts = _Parts()
    message = parts.parse(raw)
    parts.collect(message)
    if len(parts.files) > MAX_FILES:
        raise ValueError(f"it has more than {MAX_FILES} attachments")
    if parts.truncated and parts.files:
        raise ValueError("it is truncated, so an attachment may be incomplete")
    sender_name, sender = next(iter(_addresses(message, "From")), ("", ""))
    mail = Mail(
        sender=sender,
        sender_name=sender_name,
        to=[address for _, address in _addresses(message, "To")],
        subject=_clean(message.get("Subject", "")),
        date=parse_date(message.get("Date", "")) or received,
        message_id=_clean(message.get("Message-ID", "")).strip(),
        text="\n".join(parts.bodies["text/plain"]),
        html="\n".join(parts.bodies["text/html"]),
        eml=_write("mail.eml", raw),
    )
    attachment_names: set[str] = set()
    image_names: set[str] = set()
    for part, content in parts.files:
        displayed = (
            part.get_content_maintype() == "image"
            and part.get("Content-ID", "").strip(" <>") in parts.displayed
        )
        files, used_names = (
            (mail.inline_images, image_names) if displayed else (mail.attachments, attachment_names)
        )
        files.append(_write(_file_name(part, used_names), content))
    return mail


class _Parts:
    """Collects the bodies and files of an email."""

    def __init__(self) -> None:
        self.bodies: dict[str, list[str]] = {"text/plain": [], "text/html": []}
        self.files: list[tuple[Any, bytes]] = []
        self.displayed: set[str] = set()  # the Content-IDs that the HTML refers to
        self.truncated = False
        self._count = itertools.count(1)
        options: dict[str, Any] = {
            "message_factory": self._new_part,
            "deadline": time.process_time() + MAX_SECONDS,
        }
        self._policy = _Policy(**options)

    def parse(self, raw: bytes) -> Any:
        return email.message_from_bytes(raw, policy=self._policy)

    def _new_part(self, policy: Any) -> Any:
        if next(self._count) > MAX_PARTS:
            raise ValueError(f"it has more than {MAX_PARTS:,} parts")
        return email.message.EmailMessage(policy)

    def collect(self, part: Any, forwarded: bool = False) -> None:
        kind, name = part.get_content_type(), part.get_filename() or ""
        if kind in _METADATA or name.lower() == "smime.p7s":
            return
        # A .p7m file alongside a body is a signed document, such as an Italian e-invoice.
        if kind in _ENCRYPTED and name.lower() in ("", "smime.p7m"):
            raise ValueError("it is encrypted or has an opaque signature")
        if kind.startswith("multipart/"):
            _check(part)
            self.truncated |= any(
                isinstance(defect, email.errors.CloseBoundaryNotFoundDefect)
                for defect in part.defects
            )
            children = part.get_payload()
            for child in children[:1] if kind == "multipart/signed" else children:
                self.collect(child, forwarded)
        elif kind in ("message/rfc822", "message/global"):
            inner = part.get_payload(0)
            encoding = part.get("Content-Transfer-Encoding", "").strip().lower()
            if encoding == "base64":  # forbidden for message/rfc822, but some programs send it
                inner["Content-Transfer-Encoding"] = encoding
                # The parser has taken an indented first line for part of a header.
                indented = "".join(
                    getattr(defect, "line", "")
                    for defect in inner.defects
                    if isinstance(defect, email.errors.FirstHeaderLineIsContinuationDefect)
                )
                inner.set_payload(indented + inner.get_payload())
                content = _content(inner)
                _check(inner)
                inner = self.parse(content)
            self.collect(inner, forwarded=True)
        elif part.is_multipart():  # a delivery report, which has only headers
            return
        elif kind in self.bodies and not name and part.get_content_disposition() != "attachment":
            text = _decode(part)
            if kind == "text/html":
                self.displayed.update(
                    map(urllib.parse.unquote, re.findall(r"""(?i)\bcid:([^\s"'>)]+)""", text))
                )
            if not forwarded:
                self.bodies[kind].append(text)
        else:
            self.files.append((part, _content(part)))
            _check(part)


def _check(part: Any) -> None:
    for defect in part.defects:
        if type(defect) in _DEFECT_MESSAGES:
            raise ValueError(_DEFECT_MESSAGES[type(defect)])


def _content(part: Any) -> bytes:
    # The email package returns the encoded text if the header has trailing space or a comment.
    encoding = re.match(r"\s*([\w-]+)", part.get("Content-Transfer-Encoding", ""))
    del part["Content-Transfer-Encoding"]
    if encoding and encoding[1].lower() == "base64":
        # It also reports white space as a defect, which decoders must ignore (RFC 2045, 6.8).
        encoded = b"".join((part.get_payload(decode=True) or b"").split())
        part.set_payload(encoded.decode("ascii", "surrogateescape"))
    part["Content-Transfer-Encoding"] = encoding[1] if encoding else "8bit"
    return part.get_payload(decode=True) or b""


def _decode(part: Any) -> str:
    text = _charsets.decode(_content(part), part.get_content_charset())
    return _clean(text).replace("\r\n", "\n")


def _clean(text: str) -> str:
    """Decodes raw UTF-8 that the email package keeps as surrogates, replacing bad bytes."""
    return (
        re.sub("[\ud800-\udc7f\udd00-\udfff]", "\ufffd", text)
        .encode("utf-8", "surrogateescape")
        .decode("utf-8", "replace")
    )


def _addresses(message: Any, name: str) -> list[tuple[str, str]]:
    found = getattr(message.get(name), "addresses", ())
    return [(_clean(addr.display_name), _clean(addr.addr_spec)) for addr in found if addr.username]


def parse_date(text: str) -> datetime.datetime | None:
    try:
        date = email.utils.parsedate_to_datetime(str(text))
    except (ValueError, TypeError, IndexError, OverflowError):
        return None
    return date if date.tzinfo else date.replace(tzinfo=datetime.timezone.utc)


def raw_headers(block: bytes) -> dict[str, bytes]:
    """Returns the headers by lowercase name, with normalized whitespace."""
    lines = re.sub(rb"\r?\n[ \t]", b" ", block).splitlines()
    pairs = (line.partition(b":") for line in lines)
    return {
        name.decode("latin-1").lower(): b" ".join(value.split())
        for name, _, value in pairs
        if value.strip()
    }


def describe(headers: bytes) -> str:
    """Returns the subject and sender, to identify the email in an error message."""
    found = raw_headers(headers)
    subject, sender = (
        _clean(
            _Policy().header_fetch_parse(
                "Subject", found.get(name, b"").decode("ascii", "surrogateescape")
            )
        )[:100]
        for name in ("subject", "from")
    )
    return f"{subject!r} from {sender!r}"


def _file_name(part: Any, used_names: set[str]) -> str:
    """Returns an unused name that stays in its directory and is not an option or hidden file."""
    name = unicodedata.normalize("NFC", _clean(part.get_filename() or ""))
    name = re.split(r"[/\\]", name)[-1]
    name = "".join(
        char for char in name if unicodedata.category(char) not in ("Cc", "Cf", "Zl", "Zp")
    )
    stem, suffix = os.path.splitext(re.sub(r'[<>:"|?*]', "_", name).rstrip(". ").lstrip(". -"))
    if len(suffix.encode()) > 20:
        stem, suffix = stem + suffix, ""
    if not suffix and part.get_content_type() != "application/octet-stream":
        suffix = mimetypes.guess_extension(part.get_content_type()) or ""
    stem = stem.encode()[:_MAX_NAME_BYTES].decode(errors="ignore") or "attachment"
    name, number = stem + suffix, 1
    while name.casefold() in used_names:
        number += 1
        name = f"{stem} ({number}){suffix}"
    used_names.add(name.casefold())
    return name


def _write(name: str, content: bytes) -> File:
    """Writes a temporary file, which is removed when the result is garbage collected."""
    directory = tempfile.mkdtemp(prefix="coflux-mail-")
    file = File(directory, name)
    weakref.finalize(file, shutil.rmtree, directory, ignore_errors=True)
    file.write_bytes(content)
    return file
