"""Parses share=: the groups that may start a workflow at the desk (self-service forms)."""

from __future__ import annotations


def groups(share: object) -> list[str]:
    """Returns the names in share="office", share="office, sales" or share=("office", "sales").

    A name keeps its suffix :latest.
    """
    entries = share.split(",") if isinstance(share, str) else share
    if not isinstance(entries, (list, tuple, set, frozenset)) or not all(
        isinstance(name, str) for name in entries
    ):
        raise TypeError(f'share must name user groups, as in share="office", not {share!r}')
    names = sorted({name.strip() for name in entries})
    for entry in names:
        name = entry.removesuffix(":latest")
        if (
            not 0 < len(name) <= 50
            or not name.isascii()
            or not all(char.isalnum() or char in "_.-" for char in name)
        ):
            raise ValueError(
                f"share: {entry!r} is not a valid group name. Use 1 to 50 characters: a-z, A-Z,"
                " digits, _, - and dots, followed by :latest to share the latest scheduled result"
            )
    return names
