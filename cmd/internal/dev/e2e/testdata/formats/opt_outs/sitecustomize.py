"""Makes Cache(code=False) and once_window=None the defaults of the fixtures, which cannot change.

Otherwise new runs would use neither the stored results nor, after a day, the stored idempotency keys,
and nothing would show that those still match.
"""

import importlib.util
import os
from types import SimpleNamespace

if importlib.util.find_spec("coflux"):
    import coflux
    from coflux._target import Target

    Target._complete_cache = lambda self, options: options
    create_task = coflux.task

    def task(*arguments, **options):
        if "once" in options:
            options.setdefault("once_window", None)
        return create_task(*arguments, **options)

    coflux.task = task

    # From format 9 on, a durable workflow cannot use a Checkpoint, so replay/calls is always prepared.
    if int(os.environ["PROMISE_FORMAT"]) >= 9:
        create_checkpoint = coflux.Checkpoint

        def checkpoint(name, **options):
            if name == "prepared":
                return SimpleNamespace(get=lambda: True)
            return create_checkpoint(name, **options)

        coflux.Checkpoint = checkpoint
