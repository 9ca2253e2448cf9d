"""Trains a model through any number of Slurm jobs. See README.md."""

import tempfile
from pathlib import Path

from coflux import Checkpoint, task, workflow

saved = Checkpoint[bytes]("trainer")


@task(requires={"cluster": True})
def fit(steps: int) -> dict[str, list[float]]:
    import model  # here, because the nodes have no PyTorch

    path = Path(tempfile.mkdtemp(), "last.ckpt")
    if saved.is_set():
        path.write_bytes(saved.get())
    return model.fit(steps, path, on_save=lambda: saved.set(path.read_bytes()))


@workflow(durable=True)
def train(steps: int = 10_000) -> dict[str, list[float]]:
    return fit(steps)
