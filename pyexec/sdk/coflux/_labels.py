"""Labels, by which people find a run."""

from __future__ import annotations

from coflux import _context


def label(**labels: object) -> None:
    """Gives the run labels, by which it is found later: `label(customer=4711)`.

    On the page and with `coflux runs list`, the words `label:customer=4711` find the run. Workflows that it calls from then on have the same labels.
    Outside of a run, nothing happens.

    labels: a name and a value each. The value is kept as text; None takes the label away.
    """
    if _context.active():
        _context.current().ask("label", {"labels": encode_labels(labels)})
    elif _context.entered() is not None:
        raise RuntimeError("labels can only be given in the process of the execution, not in one that it has forked")
    else:
        encode_labels(labels)  # what is wrong is said here, too


def encode_labels(labels: dict[str, object]) -> dict[str, str]:
    """The labels as the mesh takes them: "" takes one away."""
    out = {}
    for name, value in labels.items():
        text = "" if value is None else str(value).strip()
        if value is not None and (not text or len(text.encode(errors="replace")) > 200 or not text.isprintable()):
            raise ValueError(f"the label {name} cannot be {value!r}: it is one line of at most 200 bytes. None takes it away")
        out[name] = text
    return out
