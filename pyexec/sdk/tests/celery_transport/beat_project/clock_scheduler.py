from clock import STORE, hold

if STORE == "database":
    from django_celery_beat.schedulers import DatabaseScheduler as Base
elif STORE == "redis":
    from redbeat import RedBeatScheduler as Base
else:
    from celery.beat import PersistentScheduler as Base


class Scheduler(Base):
    def reserve(self, entry):
        hold(f"save-{entry.name}")
        return super().reserve(entry)


class Hidden(Base):
    """Keeps its entry outside of schedule."""

    entry = None

    def tick(self):
        self.entry = self.entry or self.Entry("hidden", "clock.ring", None, 0, 0.1, ["hidden"])
        if self.entry.is_due()[0]:
            self.apply_async(self.entry)
        return 0.001
