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


class Rekeyed(Base):
    """Its keys are not the names of its entries."""

    if STORE == "database":

        class Entry(Base.Entry):
            def __init__(self, model, app=None):
                super().__init__(model, app)
                self.name = f"{model.name}-renamed"
    else:

        class Entry(Base.Entry):
            def __init__(self, name, *args, **kwargs):
                super().__init__(name.removesuffix("-renamed") + "-renamed", *args, **kwargs)


class Forgetful(Base):
    """Never writes a run to its store."""

    if STORE == "database":

        class Entry(Base.Entry):
            def save(self):
                pass
    else:

        def reserve(self, entry):
            return entry


class Unlisted(Base):
    """Sends the rows of its database under names that it does not list."""

    def tick(self):
        for model in self.Model.objects.filter(name="hourly"):
            entry = self.Entry(model, app=self.app)
            entry.name = "unlisted"
            if entry.is_due()[0]:
                self.apply_async(entry)
        return 0.001
