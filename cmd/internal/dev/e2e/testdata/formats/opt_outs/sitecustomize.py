"""Makes Cache(code=False) and once_window=None the defaults of the fixtures, which cannot change.

Otherwise new runs would use neither the stored results nor, after a day, the stored idempotency keys,
and nothing would show that those still match.
"""

import importlib.util

if importlib.util.find_spec("coflux"):
    from coflux import _decorators
    from coflux._target import Target

    Target._complete_cache = lambda self, options: options
    _decorators.task.__wrapped__.__kwdefaults__["once_window"] = None
