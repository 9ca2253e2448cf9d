"""Labels: searchable key-value pairs on a run."""

from __future__ import annotations

from coflux._execution import _context


def label(**labels: object) -> None:
    """Adds searchable labels to the run: `label(customer=4711)`.

    In the web UI and with `coflux runs list`, the query `label:customer=4711` finds the run.
    Workflows that the run calls afterwards inherit the labels. Outside of a run, nothing happens.

    labels: names and values. Values are stored as strings; None removes the label.
    """
    if _context.active():
        _context.link().request("label", {"labels": encode_labels(labels)})
    elif _context.entered() is not None:
        raise RuntimeError(
            "labels can only be set in the execution's own process, not in a forked child"
        )
    else:
        encode_labels(labels)  # validate outside of a run, too


def encode_labels(labels: dict[str, object]) -> dict[str, str]:
    """Validates labels and converts them to strings. "" removes a label."""
    out = {}
    for name, value in labels.items():
        text = "" if value is None else str(value).strip()
        if value is not None and (
            not text or len(text.encode(errors="replace")) > 200 or not text.isprintable()
        ):
            raise ValueError(
                f"the label {name} cannot be {value!r}: it must be one line of at most 200 bytes."
                " Use None to remove it"
            )
        out[name] = text
    return out
