"""A module that the application does not import, although one of its tasks is named after it."""

import coflux


@coflux.workflow
def count():
    return 7
