"""Gives every cache Cache(code=False), as a user would who keeps cached results across the upgrade.

The fixtures cannot change, and without that option nothing would show that their keys still match.
"""

import importlib.util

if importlib.util.find_spec("coflux"):
    from coflux._target import Target

    Target._complete_cache = lambda self, options: options
