from mysite.settings import *  # noqa: F403
from mysite.settings import TASKS

for alias in ("outbox-default", "outbox-lite"):
    TASKS[alias]["OPTIONS"]["relay_every"] = 2
