"""A small PyTorch Lightning model that can stop and continue at any step."""

import itertools
from collections.abc import Callable, Iterator
from pathlib import Path

import lightning
import torch
from lightning.pytorch.utilities.exceptions import SIGTERMException

SAVE_INTERVAL = 2000  # steps; limits the loss if a machine fails without a signal

Batch = tuple[torch.Tensor, torch.Tensor]


class Model(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.layers = torch.nn.Sequential(
            torch.nn.Linear(4, 16), torch.nn.Tanh(), torch.nn.Dropout(0.1), torch.nn.Linear(16, 1)
        )

    # Lightning restores neither random state nor a DataLoader's position, so both follow from the
    # step. Otherwise the weights would depend on when the jobs end.
    def train_dataloader(self) -> Iterator[Batch]:
        for step in itertools.count(self.global_step):
            inputs = torch.randn(32, 4, generator=torch.Generator().manual_seed(step))
            yield inputs, inputs.sum(dim=1, keepdim=True).sin()

    def training_step(self, batch: Batch) -> torch.Tensor:
        torch.manual_seed(self.global_step)
        inputs, targets = batch
        return torch.nn.functional.mse_loss(self.layers(inputs), targets)

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.Adam(self.parameters())


class Saver(lightning.Callback):
    """Saves periodically, and when Lightning exits between two steps after SIGTERM."""

    def __init__(self, path: Path, on_save: Callable[[], None]) -> None:
        self.path, self.on_save = path, on_save

    def on_train_batch_end(self, trainer: lightning.Trainer, *_: object) -> None:
        if trainer.global_step % SAVE_INTERVAL == 0:
            self.save(trainer)

    def on_exception(self, trainer: lightning.Trainer, _: object, error: BaseException) -> None:
        if isinstance(error, SIGTERMException):
            self.save(trainer)

    def save(self, trainer: lightning.Trainer) -> None:
        trainer.save_checkpoint(self.path, weights_only=False)
        self.on_save()
        print(f"saved step {trainer.global_step}")


def fit(steps: int, path: Path, on_save: Callable[[], None]) -> dict[str, list[float]]:
    """Trains up to a step, from the checkpoint at path if it exists, and returns the weights."""
    torch.manual_seed(0)
    model = Model()
    trainer = lightning.Trainer(
        max_steps=steps,
        devices=1,
        callbacks=[Saver(path, on_save)],
        enable_checkpointing=False,
        enable_model_summary=False,
        enable_progress_bar=False,
        logger=False,
    )
    trainer.fit(model, ckpt_path=path if path.exists() else None)
    return {name: value.flatten().tolist() for name, value in model.state_dict().items()}
