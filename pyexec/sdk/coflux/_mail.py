"""Mail, the value that new_mail passes to a workflow."""

from __future__ import annotations

import datetime
from dataclasses import dataclass, field

from coflux._files import File


@dataclass(kw_only=True)
class Mail:
    """An email, as `new_mail` passes it to a workflow. Missing headers are empty.

    `attachments` includes files at any depth, such as those in forwarded and signed emails, but not
    signatures. Outlook's `winmail.dat` and archives are not unpacked. File names are made distinct
    and safe to use: a second `a.pdf` becomes `a (2).pdf`.

    To test a workflow without a server, call it directly:
    `book(Mail(subject="March", attachments=[File("march.pdf")]))`.

    sender: the address in From, such as "ada@example.com". It can be forged.
    sender_name: the name in From.
    to: the addresses in To.
    subject: the subject.
    date: the Date header, or else when the server received the email. It is timezone-aware.
    message_id: the Message-ID header.
    attachments: the attached files, including those of forwarded emails. Their names are distinct
        and safe to use as file names.
    inline_images: the images that the HTML body displays, such as logos and pasted photos.
    text: the plain text body.
    html: the HTML body.
    eml: the raw message as stored on the server, for other headers or for an archive.
    """

    sender: str = ""
    sender_name: str = field(default="", repr=False)
    to: list[str] = field(default_factory=list, repr=False)
    subject: str = ""
    date: datetime.datetime = field(
        default_factory=lambda: datetime.datetime.now(datetime.timezone.utc)
    )
    message_id: str = field(default="", repr=False)
    attachments: list[File] = field(default_factory=list)
    inline_images: list[File] = field(default_factory=list)
    text: str = field(default="", repr=False)
    html: str = field(default="", repr=False)
    eml: File | None = None
